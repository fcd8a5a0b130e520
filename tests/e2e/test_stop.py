"""The orderly stop, and what it waits for."""

import hashlib
import re
import time

import marmot
import pane
import tenants
from case import ROWS, Case


class Stop(Case):
    def files(self, cluster):
        digests = set()
        for node in cluster.nodes:
            with open(node.path(), "rb") as file:
                digests.add(hashlib.sha256(file.read()).hexdigest())
        return digests

    def test_nodes_that_stop_together_stop_soon(self):
        """All are told at the same moment: nobody hands leadership to a node
        that is leaving too, back and forth, or waits 3 s for that."""
        times = []
        for count in 2, 3:
            with self.subTest(nodes=count):
                cluster = self.rows_cluster(count)
                started = time.monotonic()
                self.assertEqual(cluster.stop(), [0] * count)
                took = time.monotonic() - started
                terms = [int(term) for node in cluster.nodes
                         for term in re.findall(r"term=(\d+)", node.log())]
                self.assertLess(max(terms), 50, "elections while stopping")
                self.assertLess(took, 5)
                times.append(took)
        self.assertLess(min(times), 2.5)

    def test_databases_that_arrive_during_the_stop_do_not_prevent_the_exit(self):
        cluster = tenants.cluster(3)
        self.addCleanup(cluster.close)
        source, *others = cluster.start().nodes
        for node in others:
            names = [f"{node.id}-{i}.db" for i in range(40)]
            with marmot.Session(tenants.folder(source) / "main.db") as session:
                session.send("script", sql="".join(
                    f"ATTACH '{tenants.folder(source) / name}' AS new;"
                    "CREATE TABLE new.t(a); DETACH new;" for name in names))
                node.wait_log(f"attached db={names[0]}")
                self.assertEqual(node.stop(), 0)
                session.receive()
            node.start()
            for name in names:
                node.wait_log(rf"ready db={name} .*pages=2")

    def test_health_fails_during_the_stop_delay_and_writes_go_on(self):
        cluster = self.rows_cluster(1, flags=["-stop-delay", "1m"])
        node = cluster[1]
        node.process.terminate()
        node.wait_log("stop_delayed")
        for path in "/health", "/health?check=reads", "/health?age=1000":
            self.assertEqual(pane.ask(node, path).status, 503, path)
        cluster.session(1).sql("INSERT INTO rows VALUES('late', 1)")
        self.assertEqual(node.stop(), 0)
        self.assertEqual(node.start("-stop-delay", "100ms").wait_ready().stop(), 0)
        self.assertRegex(node.log(), r"(?s)stop_delayed ms=100 .* stopping ")

    def test_an_idle_program_does_not_keep_the_rows_in_the_wal(self):
        """A connection that stays open through the stop: the database file is
        complete all the same."""
        cluster = self.rows_cluster(3)
        session = cluster.session(1)
        session.call("repeat", sql=["INSERT INTO rows VALUES(?, ?)"],
                     count=300, tag="idle")
        idle = [cluster.session(node.id) for node in cluster.nodes]
        for node, program in zip(cluster.nodes, idle):
            self.assertSees(node, [(300,)], "SELECT count(*) FROM rows")
            program.sql("SELECT count(*) FROM rows")
        self.assertEqual(cluster.stop(), [0] * 3)
        self.assertEqual(len(self.files(cluster)), 1)

    def test_an_open_transaction_does_not_keep_the_node(self):
        """SIGTERM while a program is inside BEGIN IMMEDIATE: the node ends,
        the transaction is refused, nothing of it stays."""
        cluster = self.rows_cluster(2)
        session = cluster.session(1, busy_ms=500)
        session.sql("BEGIN IMMEDIATE")
        session.sql("INSERT INTO rows VALUES('open', 1)")
        cluster[1].process.terminate()
        self.assertEqual(cluster[1].wait_exit(15), 0)
        self.assertIn("transaction_aborted db=main", cluster[1].log())
        self.assertRefused(session, "COMMIT", "SQLITE_ABORT_ROLLBACK")
        session.close()
        cluster[1].start().wait_ready()
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('next', 1)")
        for node in cluster.nodes:
            self.assertSees(node, [("next",)], "SELECT tag FROM rows")

    def test_an_open_transaction_finishes_and_no_new_one_begins(self):
        """The transaction outlasts a refused writer, and locks an attached
        database only after the stop has begun."""
        cluster = self.cluster(1, databases=("main", "other"), start=False)
        node = cluster[1]
        for name in cluster.databases:
            marmot.make_database(node.path(name), ROWS)
        cluster.start()
        late = cluster.session(1, "other", busy_ms=1200)
        self.writes(late, "INSERT INTO rows VALUES('before', 1)")
        both = cluster.session(1, busy_ms=20000,
                               setup=f"ATTACH '{node.path('other')}' AS other")
        both.script("BEGIN; INSERT INTO main.rows VALUES('open', 1)")
        node.process.terminate()
        node.wait_log(r"\bstopping node=")
        self.assertRefused(late, "INSERT INTO rows VALUES('late', 1)")
        both.sql("INSERT INTO other.rows VALUES('open', 1)")
        both.sql("COMMIT")
        self.assertEqual(node.wait_exit(15), 0)
        self.assertNotIn("transaction_aborted", node.log())
        self.assertEqual(marmot.read_plain(node.path("other"), "SELECT tag FROM rows"),
                         [("before",), ("open",)])

    def test_writes_go_on_while_one_node_stops(self):
        """An orderly stop of the leader costs the others no error."""
        cluster = self.rows_cluster(3)
        writer = cluster.session(2, busy_ms=20000)
        writer.send("rows_until", tag="w", seconds=4)
        time.sleep(1)
        self.assertEqual(cluster[1].stop(), 0)
        outcome = writer.receive()
        self.assertEqual((outcome["unknown"], outcome["refused"]), ([], 0))
        self.assertLess(outcome["longest"], 5)
        self.assertSees(cluster[3], [(len(outcome["acknowledged"]),)],
                        "SELECT count(*) FROM rows")
