"""Node ids of 19 digits, which a double cannot represent."""

import re
import unittest

import browser
import marmot
from case import ROWS
from members import MemberCase

import pane

# The first two round to the same double, and the last is the highest id.
IDS = 4817265930174628391, 4817265930174628393, 2**63 - 1
REPLICA = 1938475610293847561


class LargeIds(MemberCase):
    def setUp(self):
        self.hosts = self.cluster(3, start=False, flags=["-shards", "1"])
        for node, number in zip(self.hosts.nodes, IDS, strict=True):
            node.id = number
        self.first = self.hosts.nodes[0]
        marmot.make_database(self.first.path(), ROWS)
        self.hosts.start()
        pane.placed_leaders(self.first)

    def ask(self, *words):
        """Returns the output of a command that succeeds and names only members."""
        done = pane.command(*words, node=self.first)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertOnlyMembers(done.stdout)
        return done.stdout

    def assertOnlyMembers(self, text):
        self.assertLessEqual({int(n) for n in re.findall(r"\b\d{18,}\b", text)},
                             {*IDS, REPLICA}, text)

    def test_status_and_metrics_name_the_leader_that_move_has_chosen(self):
        for leader in reversed(IDS):
            self.ask("move", 0, leader)
            self.assertBecomes(lambda: pane.leaders(self.first)[0], leader)
            self.assertRegex(self.ask("status", "-all"), rf"SHARD +LEADER.*\n *0 +{leader} ")
            self.assertIn(f'"leader": {leader},', self.ask("status", "-json"))
            metrics = pane.ask(self.first, "/metrics").body.decode()
            self.assertRegex(metrics, rf"marmot_group_leader\{{.*\}} {leader}\n")
            self.assertOnlyMembers(metrics)
        self.ask("verify")

    def test_commands_change_the_member_that_they_name(self):
        self.join(self.hosts, REPLICA, role="replica").wait_ready()
        voters = dict.fromkeys(IDS, "voter")
        self.ask("promote", REPLICA)
        self.assertMembers(self.first, {**voters, REPLICA: "voter"})
        self.ask("demote", IDS[1])
        self.assertMembers(self.first, {**voters, IDS[1]: "replica", REPLICA: "voter"})
        self.ask("remove", "-yes", self.hosts[IDS[1]].address())
        self.assertEqual(set(self.members(self.first)), {IDS[0], IDS[2], REPLICA})

    @unittest.skipUnless(browser.program(), "chromium is not installed")
    def test_the_dashboard_shows_and_moves_the_leader(self):
        page = browser.Browser()
        self.addCleanup(page.close)
        page.open(pane.link(self.first))
        for leader in reversed(IDS):
            button = f"[data-key='move-0-{leader}']"
            self.assertTrue(page.wait(f'!!document.querySelector("{button}")'))
            page.click(button)
            self.assertBecomes(lambda: pane.leaders(self.first)[0], leader)
            self.assertTrue(page.wait(f'!!document.querySelector("{button}.leads")'))
        self.assertEqual(page.value("document.querySelectorAll('.leads').length"), 1)
        self.assertIn(f"node {IDS[0]},", page.value("document.title"))
        page.value("void verify('main')")
        self.assertTrue(page.wait("/intact on (node \\d{16,}(, | and |.$)){3}/m.test(at('results').innerText)"))
