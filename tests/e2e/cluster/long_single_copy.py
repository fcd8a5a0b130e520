"""Two voters host a database, a third only votes, and one host is down."""

import marmot
from case import Case
from marmot import eventually

import pane
from pane import command

BOUNDS = ("-shards", "1", "-max-log-bytes", "1048576",
          "-absent-log-bytes", "2097152")
INSERT = "INSERT INTO t VALUES(randomblob(60000))"
LARGE = "INSERT INTO t VALUES(randomblob(8000000))"
METRIC = 'marmot_database_single_copy{db="main"} '


def metrics(node):
    return pane.ask(node, "/metrics").body.decode()


def warned(node):
    warnings = pane.status(node)["health"]["warnings"]
    return any("on one disk at most" in warning for warning in warnings)


def is_locked(session):
    return "-single-copy refuse" in session.value("PRAGMA marmot_status")


class SingleCopy(Case):
    def without_node_2(self, *flags):
        cluster = self.cluster(3, flags=BOUNDS + flags)
        self.writes(cluster.session(1), "CREATE TABLE t(a)")
        self.assertSees(cluster[2], [(0,)], "SELECT count(*) FROM t")
        done = command("detach", "main", node=cluster[3])
        self.assertEqual(done.returncode, 0, done.stdout)
        cluster[2].stop()
        return cluster, cluster.session(1, busy_ms=3000)

    def test_beyond_the_bound_it_is_reported_and_removal_needs_yes(self):
        cluster, session = self.without_node_2("-single-copy", "warn")
        for _ in range(100):
            self.writes(session, INSERT)
        self.assertTrue(eventually(
            lambda: warned(cluster[1]) and warned(cluster[3])))
        cluster[1].wait_log("single_copy db=main")
        self.assertIn(METRIC + "1", metrics(cluster[1]))
        refused = command("remove", "1", node=cluster[3])
        self.assertEqual(refused.returncode, 1)
        self.assertRegex(refused.stdout, r"transactions \d+ to 101 of main")
        cluster[2].start().wait_ready()
        self.assertTrue(eventually(
            lambda: METRIC + "0" in metrics(cluster[1])
            and not warned(cluster[3])))

    def test_removal_with_yes_accepts_the_loss(self):
        cluster, session = self.without_node_2("-single-copy", "warn")
        for _ in range(100):
            self.writes(session, INSERT)
        self.assertTrue(eventually(lambda: warned(cluster[3])))
        cluster[1].kill()
        cluster[2].start()
        self.assertTrue(eventually(
            lambda: pane.status(cluster[3])["overview"]["majority"]))
        self.assertEqual(
            pane.ask(cluster[3], "/remove/node/1", "POST").status, 409)
        done = command("remove", "1", "-yes", node=cluster[3])
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_the_default_locks_the_database_and_loses_nothing(self):
        cluster, session = self.without_node_2()
        self.writes(session, INSERT)
        written = 1
        with self.assertRaisesRegex(marmot.SqlError, "locked"):
            while written < 200:
                session.sql(INSERT)
                written += 1
        self.assertIn("-single-copy refuse",
                      session.value("PRAGMA marmot_status"))
        self.assertIn("-single-copy refuse",
                      str(pane.status(cluster[1])["health"]["warnings"]))
        self.assertFalse(warned(cluster[1]) or warned(cluster[3]))
        cluster[1].kill()
        cluster[2].start()
        self.assertSees(cluster[2], [(written,)], "SELECT count(*) FROM t")

    def test_a_large_transaction_keeps_its_second_copy(self):
        cluster, session = self.without_node_2()
        self.writes(session, LARGE)
        self.assertBecomes(lambda: is_locked(session), True)
        self.assertSurvivesNode1(cluster, 8_000_000)

    def test_another_database_of_the_shard_cannot_fill_the_log(self):
        cluster = self.cluster(3, flags=BOUNDS, databases=["main", "other"])
        main, other = (cluster.session(1, name, busy_ms=3000) for name in ("main", "other"))
        for session in main, other:
            self.writes(session, "CREATE TABLE t(a)")
        self.assertSees(cluster[2], [(0,)], "SELECT count(*) FROM t")
        done = command("detach", "main", node=cluster[3])
        self.assertEqual(done.returncode, 0, done.stdout)
        cluster[2].stop()
        self.writes(main, INSERT)
        with self.assertRaisesRegex(marmot.SqlError, "locked"):
            for _ in range(200):
                other.sql(INSERT)
        self.assertIn("another in its shard", other.value("PRAGMA marmot_status"))
        self.assertSurvivesNode1(cluster, 60000)
        self.writes(cluster.session(3, "other"), INSERT)

    def assertSurvivesNode1(self, cluster, size):
        self.assertFalse(warned(cluster[1]) or warned(cluster[3]))
        cluster[1].kill()
        cluster[2].start()
        self.assertSees(cluster[2], [(size,)], "SELECT max(length(a)) FROM t")
