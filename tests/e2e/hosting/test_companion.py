"""The reports and commands around marmot companion, with a stand-in for systemctl.
tests/hosts checks what happens to the units, under a real systemd."""

import http.client
import os
import re
import signal
import time
import unittest

import browser
import marmot
from case import ROWS, Case
from companion import WEB, Application, start_nodes
from marmot import eventually
from ports import free_port
from singleton import Supervisor, role

import pane

GENERATIONS = "SELECT DISTINCT generation, node FROM log ORDER BY rowid"
SOME_WORK = """
WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) SELECT max(i) FROM n
"""
BOTH = ["web", "worker"]
# Listens late, and records how long the first client waits for an answer.
LOSES_FIRST_CONNECTION = "import time; time.sleep(3)" + WEB.replace(
    "while True:",
    """
lost, began = listener.accept()[0], time.monotonic()
while lost.recv(4096):
    pass
with open(sys.argv[2] + ".lost", "w") as record:
    record.write(str(time.monotonic() - began))
while True:""",
)


def health(node, query=""):
    answer = pane.ask(node, "/health" + query)
    return answer.status, answer.json()["verdict"]


def conditions(node):
    return {c["name"]: c["text"] for c in pane.ask(node, "/health").json()["conditions"]}


class Companions(Case):
    def nodes(self, count=3, **options):
        cluster = self.cluster(count, start=False, **options)
        marmot.make_database(cluster[1].path(), ROWS)
        return start_nodes(cluster)

    def application(self, node, **options):
        application = Application(node, **options)
        self.addCleanup(application.kill)
        return application

    def singleton(self, cluster, **options):
        """Returns the application on each host. The first host is active."""
        hosts = [self.application(node, **options) for node in cluster.nodes]
        self.assertBecomes(hosts[0].start().state, "running")
        for host in hosts[1:]:
            host.start()
        for host in hosts[1:]:
            self.assertBecomes(host.state, "standby")
        return hosts

    def succeeds(self, node, *words):
        done = pane.command(*words, node=node)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def assertCondition(self, node, name, pattern):
        eventually(lambda: re.search(pattern, conditions(node).get(name, "")))
        self.assertRegex(conditions(node).get(name, str(conditions(node))), pattern)


class Role(Companions):
    def test_a_standby_and_a_stopped_companion_are_reported(self):
        cluster = self.nodes(2)
        first, _ = self.singleton(cluster)
        self.assertBecomes(lambda: health(cluster[2]), (503, "healthy"))
        self.assertEqual(pane.ask(cluster[2], "/health").json()["status"], "standby")
        self.assertRegex(
            self.succeeds(cluster[2], "status"),
            r" 1 +voter +connected .* shop +running +now\n.* this node .* shop +standby ",
        )

        first.process.terminate()
        self.assertEqual(first.process.wait(marmot.DEADLINE), 0)
        self.assertCondition(cluster[1], "application-unwatched", "companion-shop")
        self.assertEqual(health(cluster[1]), (503, "degraded"))

    def test_only_a_host_that_others_can_replace_delays_its_stop(self):
        cluster = self.nodes(flags=["-stop-delay", "1m"])
        self.singleton(cluster)
        self.assertBecomes(lambda: health(cluster[1])[0], 200)
        self.assertEqual(cluster[1].stop(), 0)
        self.assertNotIn("stop_delayed", cluster[1].log())

        cluster = self.nodes(2, flags=["-stop-delay", "1m"])
        for node in cluster.nodes:
            self.application(node, singletons=()).start().systemctl("start", *BOTH)

        def others_serve():
            applications = pane.status(cluster[1])["applications"]
            return [other["serves"] for a in applications for other in a["others"]]

        self.assertBecomes(others_serve, [True])
        self.assertBecomes(lambda: health(cluster[1])[0], 200)
        cluster[1].process.terminate()
        cluster[1].wait_log("stop_delayed")

    @marmot.expensive
    def test_a_switchover_and_a_restore_stop_the_units_first(self):
        cluster = self.nodes()
        first, second, _ = self.singleton(cluster)
        self.assertSees(cluster[3], [(1, 1)], GENERATIONS)
        backup = cluster.folder / "backup.db"
        self.succeeds(cluster[1], "backup", "main", backup)
        self.succeeds(cluster[3], "switchover", "shop", "2")
        self.assertEqual((first.running(), second.running()), ([], BOTH))
        self.assertSees(cluster[3], [(1, 1), (2, 2)], GENERATIONS)
        self.succeeds(cluster[3], "restore", "-yes", "main", backup)
        self.assertSees(cluster[3], [(1, 1), (4, 2)], GENERATIONS)

    @marmot.expensive
    def test_the_units_of_a_paused_supervisor_die_before_a_takeover(self):
        cluster = self.nodes()
        first, second, third = self.singleton(cluster)
        supervisor = first.supervisor()
        os.kill(supervisor, signal.SIGSTOP)
        self.assertTrue(eventually(lambda: second.running() or third.running()))
        self.assertEqual(first.running(), [])
        os.kill(supervisor, signal.SIGCONT)
        self.assertBecomes(first.state, "standby")

    def test_a_companion_and_a_wrapped_program_share_a_role(self):
        cluster = self.nodes()
        wrapped = Supervisor(cluster[1])
        self.addCleanup(wrapped.kill)
        self.assertSees(cluster[3], [(1, 1)], GENERATIONS)
        second = self.application(cluster[2]).start()
        self.assertBecomes(second.state, "standby")
        wrapped.process.terminate()
        self.assertSees(cluster[3], [(1, 1), (2, 2)], GENERATIONS)
        self.assertEqual(health(cluster[3])[0], 200)  # It has no application.

    def test_the_next_host_starts_with_the_mirrored_files(self):
        cluster = self.nodes(2, databases=("main", "files"))
        hosts = []
        for node in cluster.nodes:
            (node.folder / "uploads").mkdir()
            lines = f"files {node.folder}/uploads", f"files-db {node.path('files')}"
            hosts.append(self.application(node, lines=lines))
        self.succeeds(None, "files", "import", cluster[1].folder / "uploads")
        for host, state in zip(hosts, ("running", "standby")):
            self.assertBecomes(host.start().state, state)
        (cluster[1].folder / "uploads/last").write_text("content")
        hosts[0].process.terminate()
        self.assertEqual(hosts[0].process.wait(marmot.DEADLINE), 0, hosts[0].log())
        self.assertTrue(eventually(hosts[1].running), hosts[1].log())
        self.assertEqual((cluster[2].folder / "uploads/last").read_text(), "content")

    def test_a_standby_with_forward_takes_requests(self):
        cluster = self.nodes()
        hosts = [self.application(node) for node in cluster.nodes[:2]]
        ports = free_port(), free_port()
        for host, port, state in zip(hosts, ports, ("running", "standby")):
            with open(host.description, "a") as description:
                description.write(f"\nforward {port}:{host.port}\n")
            self.assertBecomes(host.start().state, state)
        self.assertBecomes(lambda: health(cluster[2])[0], 200)
        client = http.client.HTTPConnection("127.0.0.1", ports[1], timeout=20)
        self.addCleanup(client.close)
        client.request("GET", "/")
        self.assertEqual(client.getresponse().read(), hosts[0].ip.encode())

    def test_a_description_that_others_could_change_is_refused(self):
        only = self.application(self.cluster(1, start=False)[1])
        for path, mode in (only.description, 0o664), (only.description.parent, 0o777):
            before = path.stat().st_mode
            path.chmod(mode)
            self.assertEqual(only.start().process.wait(marmot.DEADLINE), 1)
            path.chmod(before)
        self.assertEqual(only.log().count("another user could change"), 2)


class Maintenance(Companions):
    def test_a_singleton_stays_stopped_through_a_restore_and_restarts(self):
        cluster = self.nodes()
        hosts = self.singleton(cluster)
        self.assertSees(cluster[3], [(1, 1)], GENERATIONS)
        self.assertIn("shop is stopped", self.succeeds(cluster[2], "stop", "shop"))
        self.assertEqual([host.running() for host in hosts], [[]] * 3)
        backup = cluster.folder / "backup.db"
        self.succeeds(cluster[1], "backup", "main", backup)
        self.succeeds(cluster[3], "restore", "-yes", "main", backup)
        for host in hosts:
            host.kill()
            (host.env["RUNTIME_DIRECTORY"] / "state").unlink()
        cluster.stop()
        start_nodes(cluster)
        for host in hosts:
            self.assertBecomes(host.start().state, "stopped")
        self.assertCondition(cluster[3], "application-stopped", "marmot resume shop")
        self.assertBecomes(lambda: health(cluster[1]), (503, "degraded"))
        self.assertIn(
            "stopped for maintenance",
            pane.command("switchover", "shop", node=cluster[1]).stdout,
        )
        self.assertEqual([host.running() for host in hosts], [[]] * 3)
        self.succeeds(cluster[3], "resume", "shop")
        self.assertEqual(sorted(host.running() for host in hosts), [[], [], BOTH])

    def test_units_on_all_hosts_stop_too_and_a_late_host_follows(self):
        cluster = self.nodes(2, replicas=1)
        hosts = [self.application(node, singletons=()) for node in cluster.nodes]
        for host in hosts:
            host.systemctl("start", *BOTH)
        for host in hosts[0], hosts[2]:
            self.assertBecomes(host.start().state, "running")
        self.assertEqual(pane.status(cluster[1])["singletons"], [])
        said = self.succeeds(cluster[1], "stop", "shop")
        self.assertEqual(said.count("warning: no companion of shop"), 1, said)
        self.assertEqual([host.running() for host in hosts], [[], BOTH, []])
        self.assertBecomes(hosts[1].start().state, "stopped")
        hosts[0].systemctl("start", *BOTH)
        self.assertEqual([host.running() for host in hosts], [[]] * 3)
        self.succeeds(cluster[2], "resume", "shop")
        self.assertEqual([host.running() for host in hosts], [BOTH] * 3)
        self.assertEqual(pane.status(cluster[1])["singletons"], [])

    def test_only_an_application_can_be_stopped(self):
        node = self.nodes(1)[1]
        for name, saying in ("main", "neither an application"), ("x", "no database"):
            done = pane.command("stop", name, node=node)
            self.assertEqual(done.returncode, 1)
            self.assertIn(saying, done.stdout)


class Health(Companions):
    def test_the_check_decides_about_requests_and_a_worker_does_not(self):
        cluster = self.nodes()
        hosts = [
            self.application(node, singletons=("worker",)) for node in cluster.nodes[:2]
        ]
        self.assertBecomes(hosts[0].start().state, "failed")
        self.assertCondition(cluster[1], "application-down", "web.service is not run")
        said = pane.command("status", node=cluster[1]).stdout
        self.assertRegex(said, "health: not-serving: .*web.service is not running")
        for host in hosts:
            host.systemctl("start", *BOTH)
        self.assertBecomes(hosts[1].start().state, "running")
        self.assertBecomes(lambda: health(cluster[1]), (200, "healthy"))
        self.assertEqual([host.running() for host in hosts], [BOTH, ["web"]])

        hosts[1].answer.write_text("500")
        self.assertBecomes(lambda: health(cluster[2]), (503, "unhealthy"))
        self.assertCondition(cluster[1], "application-fault", "has the status 500")
        self.assertEqual(health(cluster[1]), (200, "degraded"))
        hosts[1].answer.unlink()
        self.assertBecomes(lambda: health(cluster[2]), (200, "healthy"))

        os.kill(hosts[0].pid("worker"), signal.SIGKILL)
        self.assertCondition(cluster[3], "application-fault", "worker.service has fail")
        self.assertEqual(health(cluster[1]), (200, "degraded"))

    @marmot.expensive
    def test_a_hung_singleton_is_restarted_and_then_moved(self):
        cluster = self.nodes()
        first, second, third = self.singleton(cluster)
        hung, began = first.pid("web"), time.monotonic()
        os.kill(hung, signal.SIGSTOP)
        self.assertCondition(cluster[2], "application-fault", "no answer within 5 s")

        def serves_again():
            verdict = health(cluster[2])[1]
            if first.pid("web") in (None, hung):
                self.assertNotEqual(verdict, "healthy")
                return False
            return health(cluster[1]) == (200, "healthy")

        self.assertTrue(eventually(serves_again, 60))
        self.assertTrue(30 < time.monotonic() - began < 60)
        first.answer.write_text("500")
        self.assertTrue(eventually(lambda: second.running() or third.running(), 50))
        self.assertEqual(first.running(), [])
        self.assertCondition(cluster[2], "singleton-host-unfit", "has not worked here")

    @marmot.expensive
    def test_a_check_that_fails_during_a_long_migration_restarts_nothing(self):
        cluster = self.nodes(1)
        only = self.application(cluster[1])
        only.unit("worker", "import signal; signal.pause()")
        self.assertBecomes(only.start().state, "running")
        web, migration = only.pid("web"), cluster.session(1)
        migration.sql("BEGIN IMMEDIATE")
        migration.sql("CREATE TABLE migrated(a)")
        only.answer.write_text("500")
        end = time.monotonic() + 40
        while time.monotonic() < end:
            migration.sql(SOME_WORK)
            time.sleep(0.3)
        migration.sql("COMMIT")
        self.assertEqual((only.state(), only.pid("web")), ("failed", web))

    @marmot.expensive
    @unittest.skipUnless(browser.program(), "chromium is not installed")
    def test_the_dashboard_and_the_metrics_show_the_application(self):
        node = self.singleton(self.nodes(2))[0].node
        metric = 'marmot_application_state{application="shop",state="running"} 1'
        self.assertIn(metric, pane.ask(node, "/metrics").body.decode())
        page = browser.Browser()
        self.addCleanup(page.close)
        page.open(f"http://127.0.0.1:{node.pane}/")
        table = "document.getElementById('hosts')?.innerText"
        self.assertTrue(page.wait(rf"/this node.*shop\s+running\s[^]*connected.*shop\s+standby/.test({table})"))

    def test_hosts_that_disagree_on_the_singleton_units_are_reported(self):
        cluster = self.nodes(3, databases=("main", "other"))
        first = self.application(cluster[1], singletons=("worker",))
        second = self.application(cluster[2], singletons=())
        third = self.application(cluster[3], singletons=("worker",))
        with open(third.description, "a") as description:
            description.write(f"\nrole {cluster[3].path('other')}\n")
        for host in first, second:
            host.systemctl("start", *BOTH)
            self.assertBecomes(host.start().state, "running")
        self.assertCondition(cluster[1], "application-differs", "on node 2")
        self.assertCondition(cluster[2], "application-differs", "on node 1")
        self.assertEqual(role(cluster[1])["standbys"], 0)
        second.kill()
        self.assertBecomes(lambda: "application-differs" in conditions(cluster[1]), False)
        third.start()
        self.assertCondition(cluster[3], "application-differs", "on node 1")

    def test_a_start_does_not_wait_for_a_connection_that_the_engine_has_lost(self):
        host = self.application(self.nodes(1)[1])
        host.unit("web", LOSES_FIRST_CONNECTION, host.port, host.answer, host.ip)
        self.assertBecomes(host.start().state, "running")
        waited = host.answer.with_suffix(".lost")
        self.assertBecomes(lambda: waited.exists() and waited.read_text() != "", True)
        self.assertLess(float(waited.read_text()), 4)

    def test_a_stopped_application_that_no_host_has_can_be_retired(self):
        for singletons in BOTH, ():
            node = self.nodes(1)[1]
            host = self.application(node, singletons=singletons).start()
            self.assertBecomes(lambda n=node: len(pane.status(n)["applications"]), 1)
            self.assertBecomes(lambda h=host: h.state() in ("running", "failed"), True)
            self.succeeds(node, "stop", "shop")
            refused = pane.command("retire", "main", node=node)
            self.assertRegex(refused.stdout, "this would start it|has the role")
            host.kill()
            host.description.unlink()
            self.assertCondition(node, "application-stopped", "marmot retire main")
            self.succeeds(node, "retire", "main")
            self.assertBecomes(lambda n=node: health(n), (200, "healthy"))

    def test_a_host_that_was_never_connected_takes_no_requests(self):
        """Node 2 has a database at an application's path, as after connect of 1.0.0."""
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), ROWS)
        for node in cluster.nodes:
            parked = node.folder if node is cluster[3] else node.folder / "parked"
            (node.folder / "marmot.conf").write_text(f"unconnected-dir {parked}\n")
        start_nodes(cluster)
        self.assertBecomes(lambda: health(cluster[3]), (200, "healthy"))
        self.application(cluster[1], singletons=()).start()
        self.assertBecomes(lambda: health(cluster[3])[0], 503)
        self.assertEqual(health(cluster[3], "?check=node")[0], 200)
        self.assertBecomes(lambda: len(pane.status(cluster[2])["applications_elsewhere"]), 1)
        self.assertEqual(health(cluster[2])[0], 200)

    def test_a_host_without_the_application_knows_its_name(self):
        cluster = self.nodes()
        hosts = [self.application(node).start() for node in cluster.nodes[:2]]
        self.assertBecomes(lambda: {host.state() for host in hosts}, {"running", "standby"})
        self.assertBecomes(lambda: role(cluster[3]).get("standbys"), 1)
        standby = next(host for host in hosts if host.state() == "standby")
        self.succeeds(cluster[3], "switchover", "shop")
        self.assertBecomes(standby.state, "running")

    def test_another_check_or_another_name_for_the_same_units_is_reported(self):
        cluster = self.nodes(3, databases=("main", "other"))
        first, second, third = (self.application(n, singletons=()) for n in cluster.nodes)
        first.start()
        self.assertBecomes(
            lambda: [a["name"] for a in pane.status(cluster[3])["applications_elsewhere"]], ["shop"]
        )
        self.assertBecomes(lambda: health(cluster[3], "?check=node")[0], 200)
        text = third.description.read_text().replace("main.db", "other.db")
        third.description = third.description.rename(third.description.with_name("web"))
        third.description.write_text(text)
        third.start()
        self.assertCondition(cluster[1], "application-differs", "on node 3")
        with open(second.description, "a") as description:
            description.write(f"\ncheck {free_port()}\n")
        second.start()
        self.assertCondition(cluster[2], "application-differs", "on node 1")

    def test_marmot_run_accepts_a_check(self):
        node = self.nodes(1)[1]
        port, answer = free_port(), node.folder / "answer"
        answer.write_text("503")
        program = marmot.PYTHON, "-S", "-c", WEB, port, answer, "127.0.0.1"
        flags = "-check", f"http://shop.example:{port}/up"
        supervisor = Supervisor(node, *program, flags=flags)
        self.addCleanup(supervisor.kill)
        self.assertCondition(node, "application-starting", "has not passed yet")
        self.assertEqual(health(node), (503, "degraded"))
        self.assertTrue(role(node)["starting"])
        answer.unlink()
        self.assertBecomes(lambda: health(node), (200, "healthy"))
        self.succeeds(node, "stop", "main")
        self.assertEqual(supervisor.pids(), [supervisor.process.pid])

    def test_a_switchover_waits_for_a_slow_start(self):
        """The start exceeds the 15 s that the command allows a program which is down."""
        cluster = self.nodes(2)
        for node, seconds in zip(cluster.nodes, (0, 16), strict=True):
            port = free_port()
            web = marmot.PYTHON, "-S", "-c", WEB, port, node.folder / "answer", "127.0.0.1"
            program = "sh", "-c", f'sleep {seconds}; exec "$@"', "-", *web
            self.addCleanup(Supervisor(node, *program, flags=("-check", str(port))).kill)
            self.assertBecomes(lambda: role(cluster[1]) and role(cluster[1])["running"], True)
        self.assertBecomes(lambda: role(cluster[1])["standbys"], 1)
        self.assertIn("generation 2", self.succeeds(cluster[1], "switchover", "-timeout", 60, "main"))

    def test_a_wrong_check_is_refused(self):
        for flags, saying in (
            (("-singleton", "/a", "-grace", "1m"), "-grace needs -check"),
            (("-singleton", "/a", "-check", "80", "-grace", "soon"), "a duration from 1s"),
            (("-check", "80"), "-check needs -singleton"),
            (("-singleton", "/a", "-check", "https://a/"), "For HTTPS, give the port"),
        ):
            done = pane.command("run", *flags, "--", "true")
            self.assertEqual(done.returncode, 2)
            self.assertIn(saying, done.stdout)
