"""The text of marmot status, and the same rows on the dashboard."""

import json
import re
import signal
import unittest

import manual
import marmot
from case import ROWS
from dashboard import DashboardCase
from marmot import eventually
from mirrored_files import FilesCase, start_node
from singleton import role

import pane

ROWS_OF_PAGE = """[...at('hosts').tBodies[0].rows].map(row => [...row.cells]
    .filter(cell => !cell.querySelector('button')).map(cell => cell.textContent).filter(text => text))"""


def status(node, *words):
    return pane.command("status", *words, node=node).stdout


def host_rows(node):
    table = status(node).split("\n\n")[1]
    return [re.split("  +", line.strip()) for line in table.splitlines()[1:]]


class Text(FilesCase):
    def assertStatus(self, node, pattern, *words):
        eventually(lambda: re.search(pattern, status(node, *words)))
        self.assertRegex(status(node, *words), pattern)

    def singleton_with_files(self):
        """The first host is active. Each host has an address of its own."""
        cluster = self.cluster(3, databases=(), start=False)
        for node in cluster.nodes:
            node.address = lambda node=node: f"127.0.0.{node.id}:{node.port}"
        for node in [start_node(node) for node in cluster.nodes]:
            node.wait_ready()
        app = self.running(cluster, name="shop")
        with marmot.Session(str(app.database(cluster[1]))) as session:
            self.writes(session, ROWS)
        return cluster, app

    def test_a_healthy_singleton_fits_on_12_lines_and_all_has_the_rest(self):
        node = self.singleton_with_files()[0][2]
        self.assertStatus(node, r"^healthy: 3 nodes, 1 database\n(?s:.*); 2 standbys\n")
        brief = status(node)
        self.assertLessEqual(len(brief.splitlines()), 12, brief)
        self.assertLessEqual(max(map(len, brief.splitlines())), 100, brief)
        self.assertRegex(brief, r"(?m)^shop\.db +ready .* 3 of 3$")
        self.assertRegex(brief, r"(?m)^127\.0\.0\.1 +1 +voter +connected .* shop\.db +running$")
        self.assertRegex(brief, r"(?m)^127\.0\.0\.2 +2 +voter +this node .* shop\.db +standby$")
        whole = status(node, "-all")
        for part in "shop.db.files (internal)", "1, and 1 internal", "SHARD", "EVENT", "VERSION":
            self.assertNotIn(part, brief)
            self.assertIn(part, whole)
        document = json.loads(status(node, "-json"))
        self.assertEqual(document["overview"]["databases"]["total"], 2)
        self.assertEqual({d["name"]: d["internal"] for d in document["databases"]}, {"shop.db": False, "shop.db.files": True})

    def test_a_lost_host_as_in_the_manual_and_then_no_majority(self):
        cluster, app = self.singleton_with_files()
        app.supervisors[cluster[3]].kill()
        cluster[3].kill()
        (shown,) = manual.blocks("text")["TROUBLESHOOTING.md#read-the-status"]
        # Only an application that marmot connect has set up has the last column.
        shown = re.sub(r"(?m)  +(LAST-WORKED|now|3 days ago|unknown)$", "", shown)
        shown = re.sub(r"\(db1\)|\d+ (s\b|commits|days ago)|[\d.]+ KiB", "...", shown)
        shown = re.sub(r"\bdb(\d)", r"127.0.0.\1", re.sub(r"(srv-shop-)?shop(\.db)?", "shop.db", shown))
        eventually(lambda: manual.shows(shown, status(cluster[1])))
        self.assertTrue(manual.shows(shown, status(cluster[1])), status(cluster[1]))

        cluster[2].kill()
        self.assertStatus(cluster[1], r"^unhealthy: no majority(?s:.*)marmot recover")
        self.assertEqual([row[4] for row in host_rows(cluster[1])], ["unknown"] * 3)
        self.assertRegex(status(cluster[1]), r"(?m)^shop\.db +read-only .* 1 of 3")

    def test_without_an_application_no_database_is_internal(self):
        cluster = self.rows_cluster(1, replicas=1, databases=("main", "my.files"))
        self.assertStatus(cluster[1], r"^healthy: 2 nodes, 2 databases\n")
        self.assertStatus(cluster[1], r"\nHOST +NODE +ROLE +LINK +LAG\n.* voter .*\n.* replica +connected ")
        self.assertRegex(status(cluster[1]), r"(?m)^my\.files +(ready|empty)")
        selected = status(cluster[1], "MAI")
        self.assertRegex(selected, r"POSITION.*\nmain ")
        self.assertNotIn("my.files", selected.split("POSITION")[1])
        self.assertIn("No database on this host has nothing in its name", status(cluster[1], "nothing"))

    @unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
    def test_a_released_node_has_a_row_and_can_be_asked(self):
        cluster = self.cluster(2, start=False)
        cluster[2].program = marmot.RELEASE / "marmot"
        cluster.start()
        self.assertStatus(cluster[1], r"\nversions: .* on 1, .* on 2\n")
        self.assertStatus(cluster[1], r" 1 +voter +this node .*\n.* 2 +voter +connected ")
        self.assertStatus(cluster[2], r" 1 +voter +connected .*\n.* 2 +voter +this node ")


class Dashboard(DashboardCase):
    def setUp(self):
        self.hosts, self.supervisors = self.singleton_cluster()
        self.page = self.open(self.hosts[1])
        self.assertTrue(self.page.wait("!!document.querySelector('[data-key=switch-main-3]')"), self.page.events)

    def switch_to(self, number, answer="button.bad"):
        self.page.click(f"[data-key=switch-main-{number}]")
        self.assertIn("main stops on node ", self.page.value("at('question').textContent"))
        self.page.click(f"#choices {answer}")
        self.assertTrue(self.page.wait("!at('dialog').open"))

    def test_it_has_the_rows_of_status_and_moves_the_role_after_a_question(self):
        self.assertBecomes(lambda: self.page.value(ROWS_OF_PAGE) == host_rows(self.hosts[1]), True)
        self.switch_to(2, ".choices button")
        self.assertEqual(self.page.value("at('results').textContent"), "")
        self.switch_to(3)
        self.assertResult(self.page, "good", "^main runs on node 3")
        self.assertEqual([role(self.hosts[1])[key] for key in ("node", "generation")], [3, 2])
        self.assertEqual([row[6] for row in self.page.value(ROWS_OF_PAGE)], ["standby", "standby", "running"])

        self.hosts[2].kill()
        self.assertTrue(self.page.wait("!document.querySelector('[data-key=switch-main-2]')"))
        self.assertRegex(self.page.value(ROWS_OF_PAGE)[1][3], "^down")

    def test_a_refused_switchover_is_explained(self):
        self.page.click("[data-key=switch-main-2]")
        self.assertEqual(pane.command("stop", "main", node=self.hosts[1]).returncode, 0)
        self.page.click("#choices button.bad")
        self.assertResult(self.page, "bad", "^Cannot switch main over to .*: main is stopped for maintenance. Run marmot resume")

    def test_a_standby_that_does_not_accept_the_role_is_reported(self):
        self.page.click("[data-key=switch-main-2]")
        self.supervisors[2].process.send_signal(signal.SIGSTOP)
        self.page.click("#choices button.bad")
        self.assertResult(self.page, "bad", "^Cannot switch .*did not accept the role, which stays on node 1")
        self.assertEqual(role(self.hosts[1])["generation"], 1)
