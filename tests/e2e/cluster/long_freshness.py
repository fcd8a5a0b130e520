"""Readiness of a new voter, and a replica that has lost its majority."""

import json
import re
import signal

from case import Case
from marmot import eventually

import pane
from pane import command


def verified(node):
    return pane.ask(node, "/verify/main", "POST").json()


def lags(node):
    """Returns the lag in seconds and in transactions, as /metrics has them."""
    text = pane.ask(node, "/metrics").body.decode()
    return [re.search(rf"(?m)^marmot_database_lag_{unit}{{.*}} (.*)", text)[1]
            for unit in ("seconds", "transactions")]


class Freshness(Case):
    def test_a_replica_without_a_majority_says_that_it_may_be_old(self):
        cluster = self.cluster(1, replicas=1)
        replica = cluster[2]
        self.writes(cluster.session(1), "CREATE TABLE t(a)")
        self.assertSees(replica, [(0,)], "SELECT count(*) FROM t")
        reader = cluster.session(replica.id)
        self.assertTrue(eventually(lambda: lags(replica) == ["0.000", "0"]))
        self.assertIs(verified(cluster[1])["freshness_unknown"], False)
        cluster[1].process.send_signal(signal.SIGSTOP)
        self.addCleanup(cluster[1].process.send_signal, signal.SIGCONT)

        def database():
            return pane.status(replica)["databases"][0]

        self.assertTrue(eventually(
            lambda: database()["health"]["status"] == "lagging"))
        self.assertIsNone(database()["lag_seconds"])
        self.assertIn("lag=unknown", reader.value("PRAGMA marmot_status"))
        why = pane.status(replica)["health"]["why"]
        self.assertIn("may be out of date", why)
        self.assertNotIn("marmot recover", why)
        done = command("backup", "-accept-stale", "-json", "main",
                       str(cluster.folder / "copy.db"), node=replica)
        self.assertIn("may be out of date", done.stdout)
        said = json.loads(done.stdout[done.stdout.index("{"):])
        self.assertTrue(said["freshness_unknown"])
        self.assertIn("may be out of date",
                      command("verify", "main", node=replica).stdout)
        self.assertIs(verified(replica)["freshness_unknown"], True)
        self.assertEqual(lags(replica), ["NaN", "NaN"])

    def test_a_new_node_is_ready_only_when_it_votes(self):
        cluster = self.cluster(3)
        self.writes(cluster.session(1), "CREATE TABLE t(a)")
        node = cluster.add(4, [cluster[1]])
        node.start()

        def ready():
            try:
                status = pane.status(node)
            except OSError:
                return None
            healthy = status["health"]["status"] in ("ok", "leader")
            return status if healthy else None

        status = eventually(ready, timeout=60, every=0.002)
        self.assertEqual({g["role"] for g in status["groups"]}, {"voter"})
        self.assertEqual([d["copy"]["state"] for d in status["databases"]],
                         ["ready"])
