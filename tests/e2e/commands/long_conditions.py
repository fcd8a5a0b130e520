"""Conditions that take a while to appear, and the alert rules in a real Prometheus."""

import json
import re

import manual
import marmot
import prometheus
import tenants
from case import Case
from marmot import eventually
from small_disk import SmallDisk

import pane


def health(node):
    """Returns the HTTP status, the verdict, and the conditions that decide it."""
    answer = pane.ask(node, "/health")
    return answer.status, answer.json()["verdict"], [
        c["name"] for c in answer.json()["conditions"]
        if c["severity"] in ("unhealthy", "degraded")]


HEALTHY = 200, "healthy", []


class Conditions(Case):
    def test_a_stalled_publisher_degrades_every_node_until_it_delivers(self):
        cluster = self.cluster(3, start=False)
        works = cluster.folder / "works"
        receiver = rf"""exec:test -e {works} && sed -u 's/.*"txid":\([0-9]*\).*/\1/'"""
        for node in cluster.nodes:
            node.start("-changes", node.folder / "changes", "-publish", receiver)
        for node in cluster.nodes:
            node.wait_ready()
        self.writes(cluster.session(1), "CREATE TABLE t(a)")
        for node in cluster.nodes:
            self.assertBecomes(lambda n=node: health(n), (200, "degraded", ["publisher-stalled"]))
        works.touch()
        self.assertTrue(eventually(lambda: all(health(n) == HEALTHY for n in cluster.nodes), 60))

    def test_a_long_transaction_is_reported_where_it_runs_and_where_it_blocks(self):
        cluster = self.rows_cluster(3)
        holder, waiter = cluster.session(1), cluster.session(2, busy_ms=90000)
        holder.sql("BEGIN IMMEDIATE")
        waiter.send("sql", sql="INSERT INTO rows VALUES('late', 1)", parameters=())

        def is_reported():
            holder.sql("SELECT length(randomblob(1000000))")
            return all(health(cluster[i]) == (200, "degraded", ["writers-blocked"]) for i in (1, 2))

        self.assertTrue(eventually(is_reported, 60, every=0.2))
        self.assertIn(f"pid {holder.process.pid} ",
                      pane.status(cluster[1])["overview"]["verdict"]["text"])
        holder.sql("COMMIT")
        waiter.receive()
        for node in cluster.nodes:
            self.assertBecomes(lambda n=node: health(n), HEALTHY)


class Alerts(Case):
    def watch(self, cluster):
        server = prometheus.Prometheus(cluster, job="shop")
        self.addCleanup(server.close)
        self.assertBecomes(server.alerts, set())
        return server

    def test_alerts_follow_the_nodes_down_and_up_again(self):
        cluster = self.rows_cluster(3)
        server = self.watch(cluster)
        one_down = {"MarmotNodeDown", "MarmotDegraded:voter-down"}
        cluster[3].kill()
        self.assertBecomes(server.alerts, one_down)
        cluster[2].kill()
        self.assertBecomes(server.alerts, one_down | {
            "MarmotNoMajority", "MarmotNodeNotReady", "MarmotNodeUnhealthy:no-quorum"})
        cluster[1].kill()
        self.assertTrue(eventually(lambda: "MarmotClusterDown" in server.alerts(["firing"]), 60))
        cluster.start()
        self.assertBecomes(server.alerts, set())

    def test_a_full_disk_alerts_while_its_copy_lags(self):
        cluster = tenants.cluster(3)
        self.addCleanup(cluster.close)
        disk = SmallDisk(tenants.folder(cluster[3]), "8m")
        self.addCleanup(disk.close)
        tenants.make_files(cluster[1], 1)
        cluster.start()
        server = self.watch(cluster)
        disk.fill()
        with marmot.Session(tenants.path(cluster[1], "t0")) as session:
            for _ in range(2):
                self.writes(session, "INSERT INTO t VALUES(randomblob(500000))")
        self.assertBecomes(lambda: {
            "MarmotNodeUnhealthy:disk-full", "MarmotNodeUnhealthy:lagging",
            "MarmotDegraded:copy-lagging"} - server.alerts(), set())
        self.assertEqual(pane.ask(cluster[3], "/health").json()["status"], "disk-full")
        disk.free()
        self.assertBecomes(server.alerts, set())

    def test_the_configuration_of_the_manual_is_valid(self):
        (text,) = manual.blocks("yaml")["MONITORING.md#set-up-alerts"]
        config = self.cluster(0).folder / "prometheus.yml"
        config.write_text(text)
        config.with_name("marmot-alerts.yaml").write_text(prometheus.RULES.read_text())
        done = marmot.run([prometheus.program("promtool"), "check", "config", config])
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_every_rule_fires_for_its_series_and_only_then(self):
        """promtool simulates 20 minutes, beside a healthy cluster and healthy followers."""
        starting = 'marmot_health{job="a",instance="1",state="starting"}'
        cases = {
            "ClusterDown": {starting: "0 0 stale"},
            "NodeDown": {'up{job="a",instance="1"}': "1 0x20", starting: "0 stale",
                         starting.replace("1", "2"): "0x20"},
            "NoMajority": {'marmot_group_quorum{job="a",shard="0"}': "0x20"},
            "NodeUnhealthy": {'marmot_condition{severity="unhealthy",condition="split"}': "1x20"},
            "ApplicationDown": {'marmot_application_up{job="a",application="shop"}': "0x20"},
            "SingletonDown": {'marmot_condition{condition="singleton-crashing"}': "1x20"},
            "NodeNotReady": {'marmot_health{job="a",state="ok"}': "0x20"},
            "Degraded": {'marmot_condition{severity="degraded"}': "1x20"},
            "Warning": {'marmot_condition{severity="warning",condition="hard-link"}': "1x20"},
            "CertificateExpires": {"marmot_tls_expires_seconds": "86400x20"},
            "FollowerDown": {'up{job="marmot-edge",instance="1"}': "1 0x20",
                             'marmot_follower_info{job="marmot-edge",instance="1"}': "1 stale"},
            "FollowerStale": {'marmot_follower_age_seconds{instance="1"}': "0+60x20"},
            "NodeRestarts": {"marmot_uptime_seconds": "70 10 " * 10},
            "SingletonRestarts": {"marmot_singleton_generation": "1+1x20"},
            "EventsLost": {"marmot_sink_lost_total": "0x10 3x10"},
            "CommitsConflict": {"marmot_database_conflicts_total": "0+120x20"},
            "CommitsSlow": {"marmot_commit_seconds_sum": "0+2x20",
                            "marmot_commit_seconds_count": "0+10x20"},
        }
        others = {'marmot_health{job="b",state="ok"}': "1x20", 'up{job="mail"}': "0x20",
                  'marmot_group_quorum{job="b",shard="0"}': "1x20"}
        for job in "marmot-followers", "marmot-web":
            others |= {f'{metric}{{job="{job}",instance="2"}}': "1x20" for metric in (
                "up", "marmot_follower_info", "marmot_follower_age_seconds")}
        cases = {name: own | others for name, own in cases.items()} | {"MetricsMissing": {}}
        self.assertCountEqual(cases, re.findall(r"alert: Marmot(\w+)", prometheus.RULES.read_text()))
        # A target that has never answered is known only by the name of its job.
        unseen = [("FollowerDown", {'up{job="marmot-followers",instance="3"}': "0x20"} | others),
                  ("NodeDown", {'up{job="marmot",instance="3"}': "0x20",
                                'marmot_health{job="marmot",state="ok"}': "1x20"} | others)]
        file = self.cluster(0).folder / "rules-test.yaml"
        file.write_text(json.dumps({"rule_files": [str(prometheus.RULES)], "tests": [{
            "interval": "1m",
            "input_series": [{"series": s, "values": v.strip()} for s, v in series.items()],
            "promql_expr_test": [{
                "expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "20m",
                "exp_samples": [{"labels": f'{{alertname="Marmot{name}"}}', "value": 1}]}],
        } for name, series in [*cases.items(), *unseen]]}))
        done = marmot.run([prometheus.program("promtool"), "test", "rules", file])
        self.assertEqual(done.returncode, 0, done.stdout)
