"""Programs that have an SQLite of their own and call libc for its files.

The one under test is the system's, past the VFS (marmot.alone). What programs
of other projects do is in tests/suites."""

import unittest

import marmot
from case import ROWS, Case
from failpoints import BUILD, INSERT, FailCase

FORKS = """
import os, sqlite3, sys
def connect():
    return sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
def insert(connection, count):
    for n in range(count):
        connection.execute("INSERT INTO rows VALUES(?, ?)", (sys.argv[2], n))
first = connect()
first.execute("SELECT * FROM rows").fetchall()
children = []
for _ in range(3):
    children.append(os.fork())
    if children[-1] == 0:
        insert(connect(), 10)
        os._exit(0)
print([os.waitpid(child, 0)[1] for child in children])
insert(first, 1)
"""


class OwnSqlite(Case):
    def own_session(self, cluster, node_id, name="main", **options):
        library = marmot.alone(marmot.PRELOAD, cluster.folder)
        return cluster.session(node_id, name, env={"LD_PRELOAD": library}, **options)

    def test_three_writers_at_once(self):
        """Beside one that has the VFS."""
        cluster = self.rows_cluster(3)
        writers = [
            self.own_session(cluster, node.id, busy_ms=20000) for node in cluster.nodes
        ]
        writers.append(cluster.session(1, busy_ms=20000))
        for number, writer in enumerate(writers):
            writer.send("rows_until", tag=str(number), seconds=1.0)
        rows = []
        for number, writer in enumerate(writers):
            said = writer.receive()
            self.assertEqual((said["unknown"], said["refused"]), ([], 0))
            self.assertGreater(len(said["acknowledged"]), 0)
            rows += [(str(number), n) for n in said["acknowledged"]]
        for node in cluster.nodes:
            self.assertSees(
                node, sorted(rows), "SELECT tag, n FROM rows ORDER BY tag, n"
            )
        self.assertSameFiles(cluster)

    def test_a_server_that_forks(self):
        """Its children open the database beside the connection that they have
        from it."""
        cluster = self.rows_cluster(3)
        library = marmot.alone(marmot.PRELOAD, cluster.folder)
        for tag, via in (
            ("a", []),
            ("b", [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"]),
        ):
            done = marmot.run(
                [*via, marmot.PYTHON, "-c", FORKS, cluster[1].path(), tag],
                env={"LD_PRELOAD": None if via else library},
            )
            self.assertEqual((done.returncode, done.stdout), (0, "[0, 0, 0]\n"))
        for node in cluster.nodes:
            self.assertSees(
                node,
                [("a", 31), ("b", 31)],
                "SELECT tag, count(*) FROM rows GROUP BY tag ORDER BY tag",
            )

    def test_a_new_database_is_as_the_program_wants_it(self):
        cluster = self.cluster(3)
        session = self.own_session(cluster, 1, busy_ms=20000)
        session.script(
            "PRAGMA page_size=16384; PRAGMA auto_vacuum=FULL;PRAGMA encoding='UTF-16le'"
        )
        session.sql(ROWS)
        session.sql("INSERT INTO rows VALUES('new', 1)")
        for node in cluster.nodes:
            self.assertSees(node, [("new", 1)], "SELECT * FROM rows")
            for pragma, value in (
                ("page_size", 16384),
                ("auto_vacuum", 1),
                ("encoding", "UTF-16le"),
            ):
                self.assertSees(node, [(value,)], f"PRAGMA {pragma}")
        self.assertSameFiles(cluster)

    def test_a_new_database_that_is_never_unlocked(self):
        """What is committed is replicated, and nothing more is."""
        cluster = self.cluster(3)
        session = self.own_session(cluster, 1, busy_ms=20000)
        session.sql("PRAGMA locking_mode=EXCLUSIVE")
        session.sql(ROWS)
        self.assertRefused(
            session, "INSERT INTO rows VALUES('x', 1)", "SQLITE_IOERR_WRITE"
        )
        session.close()
        self.writes(cluster.session(2), "INSERT INTO rows VALUES('y', 1)")
        for node in cluster.nodes:
            self.assertSees(node, [("y", 1)], "SELECT * FROM rows")


class Dying(FailCase):
    """At each step of a commit; test_crash_rows has more of them."""

    def test_the_program_dies_with_a_new_database(self):
        """The journal is still there, and must not be played back."""
        cluster = self.cluster(3, start=False)
        for node in cluster.nodes:
            node.program = BUILD / "marmot"
        cluster.start()
        armed = self.armed(cluster[1], "guest.created:1:kill")
        armed.on()
        victim = cluster.session(
            1,
            busy_ms=20000,
            env={
                "LD_PRELOAD": marmot.alone(
                    BUILD / "libmarmot-preload.so", cluster.folder
                ),
                **armed.environment(),
            },
        )
        with self.assertRaises(marmot.SqlError):
            victim.sql(ROWS)
        self.assertDies(victim.process, "guest.created")
        for node in cluster.nodes:
            if node.id != 1:
                self.assertSees(node, [], "SELECT * FROM rows LIMIT 0")
            self.writes(
                cluster.session(node.id, busy_ms=20000),
                f"INSERT INTO rows VALUES('after', {node.id})",
            )
        self.assertWhole(cluster, {("after", i) for i in (1, 2, 3)})

    def test_the_program_dies(self):
        cluster = self.fail_cluster()
        library = marmot.alone(BUILD / "libmarmot-preload.so", cluster.folder)
        expected = set()
        for point, survives in (
            ("guest.propose", False),
            ("guest.wait", True),
            ("guest.committed", True),
            ("guest.shown", True),
            ("guest.published", True),
        ):
            armed = self.armed(cluster[1], f"{point}:1:kill")
            victim = cluster.session(
                1, busy_ms=20000, env={"LD_PRELOAD": library, **armed.environment()}
            )
            victim.sql(INSERT, f"before {point}", 1)
            armed.on()
            with self.assertRaises(marmot.SqlError):
                victim.sql(INSERT, point, 1)
            self.assertDies(victim.process, point)
            expected.add((f"before {point}", 1))
            if survives:
                expected.add((point, 1))
            for node in cluster.nodes:
                self.writes(
                    cluster.session(node.id),
                    f"INSERT INTO rows VALUES('{point}', {-node.id})",
                )
                expected.add((point, -node.id))
        self.assertWhole(cluster, expected)
        self.assertSameFiles(cluster)


if __name__ == "__main__":
    unittest.main()
