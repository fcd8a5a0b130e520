"""What load balancers, Prometheus and `marmot status` get to see."""

import re
import subprocess
import types

import marmot
import tenants
from case import Case
from followers import FollowerCase
from marmot import eventually
from singleton import Supervisor, role

from pane import ask, command, status


def monitored(node, *flags):
    """Starts the node, and returns its -bind-monitor address for ask()."""
    monitor = types.SimpleNamespace(pane=marmot.free_port())
    node.start("-bind-monitor", f"127.0.0.1:{monitor.pane}", *flags)
    return monitor


class Monitoring(FollowerCase):
    def test_the_monitor_needs_no_key_and_serves_nothing_else(self):
        node = self.cluster(1, start=False)[1]
        node.env = {"AUTH_KEY": "admin:secret"}
        monitor = monitored(node)
        node.wait_ready()
        self.assertTrue(eventually(lambda: ask(monitor, "/health").status == 200))
        self.assertIn(b"marmot_health{", ask(monitor, "/metrics").body)
        self.assertEqual(ask(node, "/health").status, 401)
        key = {"X-Marmot-Key": "admin:secret"}
        for path in "/", "/status", "/events", "/backup/main", "/nothing":
            self.assertEqual(ask(monitor, path, headers=key).status, 403, path)
        self.assertEqual(ask(monitor, "/drop/main", "POST", key).status, 403)
        self.assertEqual(ask(monitor, "/health", "POST").status, 405)
        self.assertEqual(ask(monitor, "/health?check=writes").status, 400)

    def test_the_monitor_names_conditions_but_no_files(self):
        cluster = self.rows_cluster(3)
        node = tenants.use_folder(cluster[2])
        node.stop()
        (tenants.folder(node) / "payslip.pdf").write_text("private" * 100)
        for one, content in (cluster[1], "a"), (node, "b"):
            marmot.make_database(one.path("extra"), f"CREATE TABLE t AS SELECT '{content}'")
        command("attach", f"extra={cluster[1].path('extra')}", node=cluster[1])
        cluster[1].wait_log(r"\bready db=extra\b")
        events = "-changes", node.folder / "changes", "-publish", f"exec:cat >{node.folder}/events"
        monitor = monitored(node, "-db-path", f"extra={node.path('extra')}", *events)
        node.wait_log(r"\bmonitor url")
        for path, private in ("/health", b"payslip"), ("/metrics", b"extra.db"):
            self.assertBecomes(lambda path=path, private=private: private in ask(node, path).body, True)
        self.addCleanup(Supervisor(node, "sleep", "infinity").kill)
        self.assertBecomes(lambda: bool(role(node).get("unfit")), True)
        self.assertNotIn(b"extra", ask(monitor, "/health?singleton=main").body)
        queries = "", "?check=reads", "?check=node", "?age=0", "?singleton=main"
        for path in "/metrics", *(f"/health{query}" for query in queries):
            self.assertNotRegex(ask(monitor, path).body.decode(), f"payslip|{node.folder}", path)
        self.assertIn("other-files", [one["name"] for one in ask(monitor, "/health").json()["conditions"]])

    def test_the_verdict_and_the_reads_check_as_nodes_fail(self):
        cluster = self.rows_cluster(3)
        node = cluster[1]

        def verdict_is(pattern):
            def first_line():
                return command("status", node=node).stdout.splitlines()[0]

            eventually(lambda: re.fullmatch(pattern, first_line()))
            self.assertRegex(first_line(), pattern)

        verdict_is("healthy: 3 nodes, 1 database")
        self.assertTrue(eventually(lambda: status(node)["peers"][2]["lag"] == 0))
        cluster[3].kill()
        verdict_is(r"degraded: node 3 \(127.0.0.1\) is not connected")
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('a', 1)")
        peers = status(node)["peers"]
        self.assertEqual(peers[0]["lag"], 0)
        self.assertGreater(peers[2]["lag"], 0)
        cluster[2].kill()
        verdict_is("unhealthy: no majority.*")
        self.assertTrue(eventually(lambda: ask(node, "/health").status == 503))
        self.assertEqual(ask(node, "/health?check=reads").status, 200)

        node.stop()
        node.start().wait_log(r"\bpane http")
        self.assertTrue(
            eventually(lambda: ask(node, "/health?check=reads").status == 200)
        )
        self.assertNotIn("versions:", command("status", node=node).stdout)

    def test_many_databases_are_summarized_with_problems_first(self):
        names = [f"t{n:02}" for n in range(25)]
        cluster = self.cluster(1, databases=names, start=False)
        node = cluster[1]
        marmot.make_database(node.path("t24"), "CREATE TABLE t(a)")
        node.start("-database-metrics", 2).wait_log(r"\bready db=t24\b")
        self.assertTrue(eventually(lambda: ask(node, "/health").status == 200))
        said = command("status", node=node).stdout
        self.assertIn("20 of 25 databases shown", said)
        self.assertNotIn("t24 ", said.split("COPIES")[1])
        self.assertIn("t24 ", command("status", "-all", node=node).stdout)
        listed = command("list", "T2", node=node).stdout
        self.assertEqual(re.findall(r"(?m)^t\d\d", listed), names[20:])
        self.assertEqual(len(status(node)["databases"]), 25)
        self.assertEqual(ask(node, "/status?limit=many").status, 400)

        (node.folder / "t24.db").unlink()
        self.assertTrue(eventually(lambda: ask(node, "/health").status == 503))
        first = ask(node, "/status?limit=1").json()["databases"]
        metrics = ask(node, "/metrics").body.decode()
        reads = ask(node, "/health?check=reads")
        self.assertEqual([d["name"] for d in first], ["t24"])
        self.assertEqual(
            re.findall(r'marmot_database_healthy\{db="(\w+)"', metrics), ["t24", "t00"]
        )
        self.assertIn('marmot_databases{state="healthy"} 24\n', metrics)
        self.assertEqual(reads.status, 503)
        self.assertIn("t24", reads.json()["why"])

    def test_the_alert_rules_name_real_metrics_and_conditions(self):
        rules = (marmot.ROOT / "container/chart/prometheus-alerts.yaml").read_text()
        manual = (marmot.ROOT / "docs/guides/MONITORING.md").read_text()
        cluster = self.sources()
        metrics = ask(cluster[1], "/metrics").body.decode()
        metrics += self.following(cluster).get("/metrics")[1]
        names = set(re.findall(r"\bmarmot_\w+", rules)) - set(re.findall(r"\w+", metrics))
        self.assertEqual(names, {"marmot_tls_expires_seconds"})  # It needs a certificate.
        for name in "|".join(re.findall(r'condition[=!]~"(.*?)"', rules)).split("|"):
            self.assertIn(f'condition="{name}"', metrics)
        self.assertCountEqual(
            re.findall(r"alert: (\w+)", rules), re.findall(r"(?m)^\| `(Marmot\w+)", manual)
        )


def conditions(node):
    answer = ask(node, "/health")
    return answer.status, [c["name"] for c in answer.json()["conditions"]]


class Conditions(Case):
    def test_a_saved_copy_or_a_stray_file_leaves_the_cluster_healthy(self):
        node = tenants.use_folder(self.cluster(1, databases=(), start=False)[1])
        for file in "a.db", ".hidden.db":
            marmot.make_database(tenants.folder(node) / file, "CREATE TABLE t(a)")
        node.start().wait_log(r"\bready db=a.db")
        command("drop", "-yes", "a.db", node=node)
        self.assertBecomes(
            lambda: conditions(node), (200, ["not-replicated", "few-voters", "saved-copies"])
        )
        self.assertEqual(ask(node, "/health").json()["verdict"], "healthy")

    def test_missing_members_degrade_and_removed_ones_know_it(self):
        cluster = self.rows_cluster(3, replicas=1)
        node, voter, replica = cluster[1], cluster[3], cluster[4]
        self.assertBecomes(lambda: conditions(node), (200, []))
        replica.stop()
        self.assertBecomes(lambda: conditions(node), (200, ["replica-down"]))
        self.assertIn(b'marmot_verdict{state="degraded"} 1', ask(node, "/metrics").body)
        replica.start().wait_ready()
        self.assertBecomes(lambda: conditions(node), (200, []))

        done = command("remove", "-yes", voter.id, node=node)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertBecomes(lambda: conditions(node), (200, ["voter-missing"]))
        self.assertEqual(conditions(voter), (503, ["removed"]))
        self.assertEqual(ask(voter, "/health?check=reads").status, 503)
        shown = command("status", node=voter).stdout
        self.assertRegex(shown, "^unhealthy: this node was removed")
        self.assertNotRegex(shown, "marmot recover|majority|down|voter")
        command("promote", replica.id, node=node)
        self.assertBecomes(lambda: conditions(node), (200, []))

    @marmot.expensive
    def test_a_node_learns_that_it_was_removed_in_its_absence(self):
        cluster = self.rows_cluster(3)
        cluster[3].stop()
        command("remove", "-yes", 3, node=cluster[1])
        cluster[3].start().wait_log(r"\bpane http")
        self.assertBecomes(lambda: conditions(cluster[3]), (503, ["removed"]))


class Starting(Case):
    def test_a_command_waits_for_the_node(self):
        cluster = self.rows_cluster(3)
        cluster.stop()
        node, file = cluster[1], cluster.folder / "backup.db"
        node.start().wait_log(r"\bpane http")
        with marmot.spawn(
            [marmot.MARMOT, "backup", "-pane", f"127.0.0.1:{node.pane}", "main", file],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        ) as backup:
            self.assertIn("Waiting for the node", backup.stdout.readline())
            cluster[2].start()
            self.assertIn("verified", backup.stdout.read())
        self.assertEqual(marmot.read_plain(file, "SELECT count(*) FROM rows"), [(0,)])

    def test_a_file_that_awaits_its_import_is_not_empty(self):
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), "CREATE TABLE t(a)", journal="delete")
        with marmot.Session(node.path(), preload=False) as reader:
            reader.script("BEGIN; SELECT * FROM t")
            node.start().wait_log(r"\bpane http")
            self.assertBecomes(lambda: status(node)["databases"][0]["copy"]["state"], "enrolling")
            done = command("backup", "-timeout", 1, "main", node.folder / "copy", node=node)
        self.assertEqual(done.returncode, 1)
        self.assertNotIn("empty", done.stdout)
