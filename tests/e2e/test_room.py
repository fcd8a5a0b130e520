"""What a node does by itself to files: it is in nobody's way, and gives back
the room that is not needed any more. Memory neither."""

import os

import marmot
from case import Case

MB = 1 << 20
WAL_MAX = 24 * MB  # what a WAL of 4 KiB pages may keep
COUNT = "SELECT count(*) FROM rows"


def wal_size(node):
    return os.path.getsize(f"{node.path()}-wal")


def peak_memory(node):
    with open(f"/proc/{node.process.pid}/status") as status:
        return int(status.read().split("VmHWM:")[1].split()[0]) << 10


class Room(Case):
    def assertSmall(self, nodes, size_of, limit):
        """Their files come to be smaller than that."""
        sizes = {}

        def check():
            sizes.update({node.id: size_of(node) for node in nodes})
            return max(sizes.values()) < limit

        if not marmot.eventually(check):
            self.fail(f"files stay large: {sizes}")

    def write_after_reading(self, session, count):
        """Transactions that read, and then write 40 KB; what was refused."""
        refused = []
        for i in range(count):
            try:
                session.sql("BEGIN")
                session.sql("SELECT max(rowid) FROM rows")
                session.sql("INSERT INTO rows VALUES(randomblob(40000), ?)", i)
                session.sql("COMMIT")
            except marmot.SqlError as error:
                refused.append((i, error.name))
                session.sql("ROLLBACK")
        return refused

    def test_a_lone_writer_that_reads_first_is_never_refused(self):
        """Meanwhile its WAL is written back and starts over some times."""
        cluster = self.rows_cluster()
        session = cluster.session(1)
        self.writes(session, "INSERT INTO rows VALUES(0, 0)")
        self.assertEqual(self.write_after_reading(session, 1500), [])
        self.assertLess(wal_size(cluster[1]), 40 * MB)
        self.assertSees(cluster[2], [(1501,)], COUNT)
        self.assertSamePages(cluster)

    def test_a_wal_shrinks_when_a_long_reader_has_gone(self):
        cluster = self.rows_cluster()
        writer = cluster.session(2)
        self.writes(writer, "INSERT INTO rows VALUES(0, 0)")
        self.assertSees(cluster[1], [(1,)], COUNT)
        reader = cluster.session(1, preload=False)
        reader.sql("BEGIN")
        self.assertEqual(reader.value(COUNT), 1)
        for _ in range(40):
            writer.sql("UPDATE rows SET tag = randomblob(1000000)")
        self.assertSees(cluster[1], [(1000000,)],
                        "SELECT length(tag) FROM rows")
        self.assertGreater(wal_size(cluster[1]), WAL_MAX)
        self.assertEqual(reader.value(COUNT), 1)
        reader.sql("COMMIT")
        self.assertSmall(cluster.nodes, wal_size, WAL_MAX)
        self.assertSamePages(cluster)

    def test_a_vacuum_gives_room_back_on_all_nodes(self):
        cluster = self.rows_cluster()
        session = cluster.session(2)
        self.writes(session, "INSERT INTO rows VALUES(randomblob(40000000), 0)")
        session.sql("DELETE FROM rows")
        session.sql("VACUUM")
        self.assertSmall(cluster.nodes,
                         lambda node: os.path.getsize(node.path()), MB)
        self.assertSmall(cluster.nodes, wal_size, WAL_MAX)
        self.assertSamePages(cluster)

    @marmot.expensive
    def test_a_large_transaction_does_not_fill_the_memory(self):
        """Its pages are in the log of each node, and wait for the file: far more
        than the page cache, one packet or the log's bound."""
        cluster = self.rows_cluster()
        session = cluster.session(2, busy_ms=30000)
        self.writes(session, "INSERT INTO rows VALUES(0, 0)")
        session.sql("""INSERT INTO rows
            WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 250)
            SELECT randomblob(1000000), i FROM n""")
        session.sql("INSERT INTO rows VALUES('after', 0)")
        for node in cluster.nodes:
            self.assertSees(node, [(252, 250 * 1000000 + 6)],
                            "SELECT count(*), sum(length(tag)) FROM rows",
                            timeout=60)
            self.assertLess(peak_memory(node), 160 * MB)
        self.assertSameFiles(cluster)
