"""Nobody takes a file that is still waiting for its content for an empty
database."""

import os
import subprocess

import marmot
from case import Case

import pane

TABLES = "SELECT count(*) FROM sqlite_master"
SMALL = """
    CREATE TABLE settings(k, v);
    INSERT INTO settings VALUES('site', 'ours');
"""
WIDE = SMALL + """
    CREATE TABLE wide(b);
    INSERT INTO wide WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL
        SELECT i + 1 FROM n WHERE i < 80) SELECT randomblob(100000) FROM n;
"""
SLOW = ["-image-rate", "2000000"]  # bytes a second: WIDE takes 4 s


class Empty(Case):
    def wide_cluster(self, n):
        cluster = self.cluster(n, start=False, flags=SLOW)
        marmot.make_database(cluster[1].path(), WIDE)
        return cluster.start()

    def assertWaits(self, session, reason):
        """Reading is refused as busy, and the status says why."""
        self.assertRefused(session, TABLES)
        self.assertRegex(session.value("PRAGMA marmot_status"),
                         f"last refused here: .*{reason}")

    def test_a_copy_on_its_way_is_waited_for(self):
        """By the busy handler; the connection that waited sees the content."""
        cluster = self.wide_cluster(2)
        node = cluster.add(3, via=cluster.nodes)
        node.start().wait_log("image_fetching db=main")
        hasty = cluster.session(3, busy_ms=200)
        self.assertWaits(hasty, "being fetched .*% of .* MiB")
        patient = cluster.session(3, busy_ms=30000)
        self.assertEqual(patient.value(TABLES), 2)
        self.assertEqual(hasty.value("SELECT v FROM settings"), "ours")
        self.writes(patient, "INSERT INTO settings VALUES('made on', 3)")
        self.assertSamePages(cluster)

    def test_a_node_that_dies_with_half_a_copy(self):
        """Nobody is there to say that it is only half."""
        cluster = self.wide_cluster(3)
        cluster[3].stop()
        for file in cluster[3].folder.glob("main.db*"):
            file.unlink()
        cluster[3].start().wait_log("image_progress db=main")
        session = cluster.session(3, busy_ms=200)
        self.assertRefused(session, TABLES)
        cluster[3].kill()
        self.assertWaits(session, "no node is running")
        cluster[3].start().wait_log("ready db=main")
        self.assertEqual(session.value(TABLES), 2)

    def test_content_comes_to_a_name_that_was_empty(self):
        """A connection that was told so is told otherwise."""
        cluster = self.cluster(2, flags=SLOW)
        session = cluster.session(2, busy_ms=200)
        self.assertEqual(session.value(TABLES), 0)
        cluster[1].stop()
        marmot.make_database(cluster[1].path(), WIDE)
        cluster[1].start()
        cluster[2].wait_log("image_fetching db=main")
        self.assertWaits(session, "being fetched")
        cluster[2].wait_log("ready db=main")
        self.assertEqual(session.value(TABLES), 2)

    def test_a_path_where_no_node_has_anything(self):
        """The files were not moved to what the flags name now: each node says
        where its own is, and one that is moved is enough."""
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), SMALL)
        cluster.start()
        self.assertSamePages(cluster)
        cluster.stop()
        commands = {n.id: [str(word).replace("/main.db", "/moved.db")
                           for word in n.command()] for n in cluster.nodes}
        for node in cluster.nodes:
            node.start_command(commands[node.id])
        for node in cluster.nodes:
            node.wait_log(f"E nobody_has_it .* had it at {node.path()}: .* "
                          f"to {node.path('moved')}, ")
        self.assertWaits(cluster.session(2, "moved", busy_ms=200), "had it at")
        self.assertTrue(marmot.eventually(
            lambda: "had it at" in (pane.status(cluster[3])["health"]["why"]
                                    or "")))
        cluster.close_sessions()
        self.assertEqual(cluster[1].stop(), 0)
        os.replace(cluster[1].path(), cluster[1].path("moved"))
        cluster[1].start_command(commands[1])
        self.assertSees(cluster[3], [("ours",)], "SELECT v FROM settings",
                        "moved")
        self.writes(cluster.session(2, "moved"),
                    "INSERT INTO settings VALUES('made on', 2)")

    def test_the_only_file_is_gone(self):
        cluster = self.cluster(1, start=False)
        marmot.make_database(cluster[1].path(), SMALL)
        cluster.start()
        cluster[1].wait_log("ready db=main")
        cluster.stop()
        os.unlink(cluster[1].path())
        cluster[1].start().wait_log("E nobody_has_it .*no other node: mount .* import a "
                                    "copy with marmot recover -from")

    def test_without_a_majority_nobody_knows(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), WIDE)
        cluster[3].start()
        self.assertTrue(marmot.eventually(
            lambda: os.path.exists(cluster[3].path() + "-marmot")))
        session = cluster.session(3, busy_ms=200)
        self.assertWaits(session, "no quorum")
        cluster[1].start()
        cluster[2].start()
        cluster[3].wait_log("ready db=main")
        self.assertEqual(session.value(TABLES), 2)

    def test_what_nobody_has_is_empty_at_once(self):
        """The first writer creates it. A read-only replica waits for that."""
        cluster = self.cluster(2, replicas=1)
        sessions = [cluster.session(i, busy_ms=0) for i in (1, 2, 3)]
        for session in sessions[:2]:
            self.assertEqual(session.value(TABLES), 0)
        self.assertWaits(sessions[2], "replica has no content")
        self.writes(sessions[1], "CREATE TABLE t(a)")
        for node in cluster.nodes:
            self.assertSees(node, [(1,)], TABLES)
        for session in sessions:
            self.assertEqual(session.value(TABLES), 1)


class Moved(Case):
    """The file itself says that a node has it."""

    def moved(self):
        """A database that is alone in a new folder; its node is stopped."""
        cluster = self.cluster(1)
        session = cluster.session(1)
        session.script("CREATE TABLE rows(tag, n);"
                       "INSERT INTO rows VALUES('kept', 1)")
        cluster.close_sessions()
        cluster[1].stop()
        new = cluster.folder / "new"
        new.mkdir()
        path = new / "app.db"
        os.rename(cluster[1].path(), path)
        return cluster, str(path)

    def open(self, cluster, path):
        session = marmot.Session(path)
        cluster.sessions.append(session)
        return session

    def test_it_is_not_written_without_a_node(self):
        """But read, and a copy of another name is an ordinary file."""
        cluster, path = self.moved()
        refused = self.assertRefused(self.open(cluster, path),
                                     "SELECT * FROM rows", "SQLITE_CANTOPEN")
        self.assertRegex(str(refused), "-db-path.* -cleanup")
        reader = self.open(cluster, f"file:{path}?mode=ro")
        self.assertEqual(reader.sql("SELECT * FROM rows"), [["kept", 1]])
        subprocess.run(["cp", "-a", path, path + ".copy"], check=True)
        copy = self.open(cluster, path + ".copy")
        copy.sql("INSERT INTO rows VALUES('copy', 1)")
        volume = cluster.folder / "volume"
        volume.mkdir()
        subprocess.run(["cp", "-a", path, volume / "main.db"], check=True)
        self.assertRefused(self.open(cluster, volume / "main.db"),
                           "SELECT * FROM rows", "SQLITE_CANTOPEN")

    def test_cleanup_makes_it_an_ordinary_file(self):
        cluster, path = self.moved()
        done = marmot.run([marmot.MARMOT, "-cleanup", "-db-path", path,
                           "-raft-path", cluster[1].raft])
        self.assertEqual(done.returncode, 0, done.stdout)
        session = self.open(cluster, path)
        session.sql("INSERT INTO rows VALUES('plain', 1)")
        self.assertEqual(session.value("SELECT count(*) FROM rows"), 2)
