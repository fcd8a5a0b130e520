"""A program with Marmot commits before any node has claimed its directory."""

import time

import marmot
import tenants
from file_calls import DirectoryCase, count, plain_file
from methods import METHODS, session_with


class EarlyWriters(DirectoryCase):
    def test_their_commits_are_imported_or_kept_and_reported(self):
        self.nodes = self.cluster(3, databases=(), flags=["-shards", 1], start=False)
        for node in self.nodes.nodes:
            tenants.use_folder(node)
            self.path("", node.id).mkdir(exist_ok=True)
        plain_file(self.path("taken", 2), 5)
        sessions = {}
        for name, mode in ("wal", "wal"), ("delete", "delete"), ("taken", "wal"):
            sessions[name] = marmot.Session(str(self.path(name)), busy_ms=30000)
            self.addCleanup(sessions[name].close)
            sessions[name].script(
                f"PRAGMA journal_mode={mode}; CREATE TABLE t AS SELECT 1 AS a"
            )
        self.nodes[2].start()
        self.nodes[3].start().wait_log(r"\bready db=taken ")
        self.nodes[1].start()
        for name in "wal", "delete":
            self.assertRows(name, 1)
            sessions[name].sql("INSERT INTO t VALUES(2)")
            self.assertRows(name, 2)
        self.assertBecomes(lambda: "taken holds another" in str(self.health()), True)
        self.assertEqual(count(self.path("taken")), 1)

    def test_a_connection_that_keeps_its_lock_cannot_commit_after_the_claim(self):
        self.nodes = self.cluster(1, databases=(), flags=["-shards", 1], start=False)
        tenants.use_folder(self.nodes[1])
        self.path("").mkdir(exist_ok=True)
        # Without the VFS beside it, the library treats SQLite as compiled in.
        libraries = marmot.PRELOAD, marmot.alone(marmot.PRELOAD, self.nodes.folder)
        sessions = {}
        for i, library in enumerate(libraries):
            for mode in "wal", "delete", "memory":
                name = f"{mode}{i}"
                sessions[name] = marmot.Session(
                    str(self.path(name)), env={"LD_PRELOAD": str(library)}
                )
                self.addCleanup(sessions[name].close)
                sessions[name].script(
                    f"PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode={mode};"
                    "CREATE TABLE t(a); INSERT INTO t VALUES(1)"
                )
        self.nodes[1].start().wait_log(r"\bleader shard=")
        time.sleep(0.1)  # The library reuses its last check for this long.
        for name, session in sessions.items():
            for _ in range(2):
                with self.assertRaisesRegex(Exception, "disk I/O error", msg=name):
                    session.sql("INSERT INTO t VALUES(zeroblob(20000))")
            session.close()
        for name in sessions:
            self.nodes[1].wait_log(rf"\bready db={name} ")
            self.assertRows(name, 1)

    def check_late_claim(self, paths_of):
        """The claim comes after the open, and no node has locked the files yet."""
        self.nodes = self.cluster(1, databases=(), flags=["-shards", 1], start=False)
        node = self.nodes[1]
        self.path("").mkdir(exist_ok=True)
        sessions = {}
        for method in METHODS:
            for mode in "wal", "delete":
                name = f"{method}.{mode}"
                sessions[name] = session_with(self, method, str(self.path(name)), busy_ms=0)
                sessions[name].sql(f"PRAGMA journal_mode={mode}")
                sessions[name].sql("CREATE TABLE t(a)")
        flags = paths_of(sessions)
        self.assertEqual(marmot.run(node.command("-claim", *flags)).returncode, 0)

        def commits(session):
            try:
                session.sql("INSERT INTO t VALUES(1)")
            except marmot.SqlError:
                return False
            return True

        self.assertBecomes(lambda: [n for n, s in sessions.items() if commits(s)], [])
        node.start(*flags)
        for name in sessions:
            node.wait_log(rf"\bready db={name} ")
        # The supervisor sees no call of this connection.
        self.assertFalse(commits(sessions.pop("supervised.wal")))
        for name, session in sessions.items():
            self.writes(session, "INSERT INTO t VALUES(2)")
            with marmot.Session(str(self.path(name))) as new:
                self.assertRegex(new.value("PRAGMA marmot_position"), "^1:", name)

    def test_commits_stop_when_the_directory_is_claimed(self):
        self.check_late_claim(lambda _: ["-db-dir", self.path("")])

    def test_commits_stop_when_the_path_is_claimed(self):
        self.check_late_claim(
            lambda names: [w for n in names for w in ("-db-path", f"{n}={self.path(n)}")]
        )
