"""Transactions above 8 MiB, whose pages travel in parts files and not in the Raft log."""

import signal
import time

import lines
import marmot
from failpoints import FailCase, is_stopped
from followers import FollowerCase
from marmot import eventually
from small_disk import SmallDisk

import pane
from archive import ArchiveCase

MB = 1 << 20
COUNT = "SELECT count(*) FROM rows"
SMALL = "INSERT INTO rows VALUES('small', 0)"


def fill(megabytes):
    """One row for each megabyte, with bytes that do not compress."""
    return f"""WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < {megabytes})
INSERT INTO rows SELECT randomblob({MB}), i FROM n"""


def parts_files(*nodes):
    return [file for node in nodes for file in node.raft.glob("*.parts*")]


class Commits(FollowerCase, ArchiveCase, lines.LinesCase):
    def assertNoParts(self, cluster):
        self.assertBecomes(lambda: parts_files(*cluster.nodes), [])

    def test_it_bypasses_the_log_and_reaches_every_copy(self):
        cluster = self.sources(3)
        follower = self.following(cluster)
        self.writes(cluster.session(2), fill(40))
        self.assertEqual(len(parts_files(cluster[2])), 1)
        self.assertSamePages(cluster)
        self.assertCopies(follower, cluster[1])
        self.assertNoParts(cluster)
        for node in cluster.nodes:
            self.assertLess(
                sum(f.stat().st_size for f in node.raft.glob("store.db*")), 20 * MB
            )
            self.assertNotRegex(
                node.log(), r"\b(behind|single_copy|log_grows|parts_failed)\b"
            )

    def test_a_program_may_pause_in_its_commit(self):
        cluster = self.rows_cluster(1)
        writer = cluster.session(1)
        writer.sql("BEGIN")
        writer.sql(fill(100))
        writer.send("sql", sql="COMMIT", parameters=[])
        self.assertTrue(eventually(lambda: parts_files(cluster[1]), every=0.001))
        writer.process.send_signal(signal.SIGSTOP)
        self.assertTrue(eventually(lambda: is_stopped(writer.process)))
        self.assertIn(
            "a large commit is being stored",
            pane.command("status", node=cluster[1]).stdout,
        )
        time.sleep(12)  # This is longer than the deadline of a small commit.
        writer.process.send_signal(signal.SIGCONT)
        writer.receive()
        self.assertSees(cluster[1], [(100,)], COUNT)

    def test_a_node_that_was_down_fetches_the_pages(self):
        cluster = self.rows_cluster(3)
        self.writes(cluster.session(1), SMALL)
        self.assertSamePages(cluster)
        cluster[3].kill()
        self.writes(cluster.session(1), fill(12))
        self.assertNoParts(cluster)
        cluster[3].start()
        self.assertSees(cluster[3], [(13,)], COUNT)
        self.assertSamePages(cluster)
        self.assertEqual(list(cluster[3].folder.glob("*before-marmot*")), [])

    def test_the_archive_gets_only_its_pages(self):
        cluster = self.archiving(1)
        marmot.make_database(
            cluster[1].path(), f"CREATE TABLE rows(tag, n); {fill(40)}"
        )
        self.archived(cluster.start()[1])
        before = set(self.folder.rglob("*.ltx"))
        self.writes(
            cluster.session(1),
            f"UPDATE rows SET tag = randomblob({MB}) WHERE n % 4 = 0",
        )
        self.assertEqual(len(parts_files(cluster[1])), 1)
        self.archived(cluster[1])
        added = sum(
            file.stat().st_size for file in set(self.folder.rglob("*.ltx")) - before
        )
        self.assertTrue(10 * MB < added < 20 * MB, added)
        content = "SELECT hex(substr(tag, -8)) FROM rows"
        self.assertEqual(
            self.restored(content), marmot.read_plain(cluster[1].path(), content)
        )

    def test_every_node_writes_its_change_events(self):
        cluster = self.cluster(3, start=False)
        for node in cluster.nodes:
            self.start(node)
        for node in cluster.nodes:
            node.wait_ready()
        session = cluster.session(1)
        self.writes(session, "CREATE TABLE rows(tag, n)")
        self.writes(session, fill(10))
        self.writes(session, SMALL)
        for node in cluster.nodes:
            self.assertSees(node, [(11,)], COUNT)
            self.assertEqual([line["op"] for line in lines.read(node)].count("c"), 11)

    def test_recover_from_replaces_the_content_under_open_connections(self):
        cluster = self.rows_cluster(3)
        reader = cluster.session(3)
        self.writes(reader, SMALL)
        source = cluster.folder / "source.db"
        marmot.make_database(source, f"CREATE TABLE rows(tag, n); {fill(12)}")
        cluster[1].stop()
        self.command("recover", "-yes", "-from", source, "-raft-path", cluster[1].raft)
        cluster[1].start().wait_log("order_done")
        self.assertEqual(len(parts_files(cluster[1])), 1)
        self.assertBecomes(lambda: reader.value(COUNT), 12)
        self.assertSamePages(cluster)
        self.assertNoParts(cluster)

    def test_it_fails_and_leaves_nothing_if_a_majority_lacks_the_space(self):
        cluster = self.cluster(3, start=False)
        disks = [SmallDisk(node.folder) for node in (cluster[2], cluster[3])]
        for disk in disks:
            self.addCleanup(disk.close)
        marmot.make_database(cluster[1].path(), "CREATE TABLE rows(tag, n)")
        session = cluster.start().session(1)
        self.writes(session, SMALL)
        self.assertSamePages(cluster)
        # First the parts do not fit, and then only the database does not.
        for free in 30 * MB, 75 * MB:
            for disk in disks:
                disk.fill(leave=free)
            with self.assertRaisesRegex(marmot.SqlError, "SQLITE_FULL"):
                session.sql(fill(30))
            self.assertNoParts(cluster)
            self.writes(cluster.session(2), SMALL)
            for disk in disks:
                disk.free()
        disks[0].fill(leave=30 * MB)
        session.sql(fill(20))
        self.assertSees(cluster[3], [(23,)], COUNT)
        disks[0].free()
        self.assertSamePages(cluster)


class Crashes(FailCase):
    def test_a_program_that_dies_leaves_no_parts(self):
        cluster = self.fail_cluster()
        victim, armed = self.fail_session(cluster, cluster[2], "guest.part:20:kill")
        self.writes(victim, SMALL)
        armed.on()
        with self.assertRaisesRegex(marmot.SqlError, "DIED"):
            victim.sql(fill(30))
        self.assertBecomes(lambda: parts_files(*cluster.nodes), [])
        self.writes(cluster.session(1), SMALL)
        self.assertSees(cluster[2], [(2,)], COUNT)

    def commit_without_a_file(self):
        """Nodes 1 and 2 have the parts and the entry, and both die before they apply it."""
        cluster = self.fail_cluster()
        self.writes(cluster.session(1), SMALL)
        self.assertSamePages(cluster)
        cluster.close_sessions()
        switches = [
            self.restart_with(cluster[1], "node.committed:1:kill"),
            self.restart_with(cluster[2], "apply.frames:1:kill"),
        ]
        writer = cluster.session(1, busy_ms=20000)
        writer.sql("BEGIN IMMEDIATE")
        writer.sql(fill(12))
        self.assertSamePages(cluster)
        cluster[3].kill()
        for switch in switches:
            switch.on()
        writer.send("sql", sql="COMMIT", parameters=[])
        self.assertDies(cluster[1].process, "node.committed")
        writer.kill()
        cluster[2].kill()
        cluster[2].env = {}
        return cluster

    def test_it_survives_the_loss_of_the_writers_host(self):
        cluster = self.commit_without_a_file()
        for node in cluster[2], cluster[3]:
            node.start()
        for node in cluster[2], cluster[3]:
            self.assertSees(node, [(13,)], COUNT)

    def test_a_corrupt_parts_file_is_not_applied(self):
        cluster = self.commit_without_a_file()
        with open(parts_files(cluster[2])[0], "r+b") as file:
            file.seek(5 * MB)
            file.write(b"corrupt")
        cluster[1].env = {}
        for node in cluster.nodes:
            node.start()
        cluster[2].wait_log("parts_failed")
        for node in cluster.nodes:
            self.assertSees(node, [(13,)], COUNT)
        self.assertSamePages(cluster)

    def test_recover_reports_a_commit_whose_parts_are_missing(self):
        cluster = self.commit_without_a_file()
        recover = [marmot.MARMOT, "recover", "-yes", "-raft-path", cluster[2].raft]
        self.assertNotIn("lacks commits", marmot.run(recover).stdout)
        parts_files(cluster[2])[0].unlink()
        self.assertIn("lacks commits", marmot.run(recover).stdout)
