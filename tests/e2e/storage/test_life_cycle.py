"""Programs write through restarts and crashes, and the backups have their rows.

scripts/smoke-test runs this on each supported system.
"""

import marmot
from case import ROWS

from archive import ArchiveCase

ALL = "SELECT tag, n FROM rows ORDER BY tag, n"


class LifeCycle(ArchiveCase):
    slow = True

    def assertAllWrite(self, cluster):
        """On each node, Python's open connection and a new sqlite3 shell commit."""
        for node in cluster.nodes:
            count = f"SELECT count(*) FROM rows WHERE tag = 'python{node.id}'"
            row = "shell", len(self.acknowledged)
            insert = f"INSERT INTO rows VALUES{row}"
            done = marmot.cli(node.path(), insert, timeout_ms=30000)
            self.assertEqual(done.returncode, 0, done.stdout)
            self.acknowledged.add(row)
            ((before,),) = marmot.read_plain(node.path(), count)
            self.assertSees(node, [(1,)], f"SELECT ({count}) > {before}")

    def restart(self, cluster, nodes, end):
        for node in nodes:
            end(node)
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_log(r"\bready db=main\b")
            self.assertEqual(list(node.raft.glob("corrupt*")), [])
        self.assertAllWrite(cluster)

    def collect(self, cluster, writers):
        """Returns all rows, after checking them against the writers' results."""
        unknown = set()
        for tag, writer in writers.items():
            outcome = writer.receive()
            self.acknowledged |= {(tag, n) for n in outcome["acknowledged"]}
            unknown |= {(tag, n) for n, _ in outcome["unknown"]}
        self.assertSamePages(cluster)
        rows = marmot.read_plain(cluster[1].path(), ALL)
        self.assertEqual([r for r in rows if r not in unknown], sorted(self.acknowledged))
        return rows

    def test_restart_crash_backup_and_archive_restore(self):
        cluster = self.archiving()
        marmot.make_database(cluster[1].path(), ROWS)
        cluster.start()
        self.acknowledged, finish = set(), self.folder / "finish"
        writers = {f"python{n}": cluster.session(n, busy_ms=30000) for n in (1, 2, 3)}
        for tag, writer in writers.items():
            writer.send("rows_until", tag=tag, seconds=600, rate=100, ends_with=str(finish))
        self.assertAllWrite(cluster)
        for end in marmot.Node.stop, marmot.Node.kill:
            for node in cluster.nodes:
                self.restart(cluster, [node], end)
            self.restart(cluster, cluster.nodes, end)

        before = set(marmot.read_plain(cluster[2].path(), ALL))
        backup = self.folder / "backup.db"
        self.command("backup", "main", backup, node=cluster[2])
        finish.touch()
        rows = self.collect(cluster, writers)
        self.assertTrue(before <= set(marmot.read_plain(backup, ALL)) <= set(rows))

        self.archived(cluster[1])
        self.assertEqual(self.restored(ALL), rows)
        self.command("restore", "main", backup, node=cluster[1])
        for node in cluster.nodes:
            self.assertSees(node, marmot.read_plain(backup, ALL), ALL)
        self.assertSameFiles(cluster)
