"""People see the hosts of the members, and programs still see their ids."""

import json
import unittest

import browser
import marmot
from case import ROWS, Case

import pane

HOST = r"127\.0\.0\.[123]"


class HostNames(Case):
    def setUp(self):
        self.hosts = marmot.Cluster(3)
        self.addCleanup(self.hosts.close)
        for node in self.hosts.nodes:
            node.address = lambda node=node: f"127.0.0.{node.id}:{node.port}"
        self.hosts.start()
        self.writes(self.hosts.session(1), ROWS)
        self.assertBecomes(lambda: pane.status(self.hosts[2])["databases"][0]["may_lose"], 1)

    def printed(self, *words):
        return pane.command(*words, node=self.hosts[2]).stdout

    def test_commands_name_hosts(self):
        self.assertRegex(self.printed("shuffle"), r"(?m)^127\.0\.0\.3 +\d+$")
        self.assertRegex(self.printed("verify"), r"(?m)^main +127\.0\.0\.3 ")
        self.hosts[3].stop()
        self.assertBecomes(lambda: "127.0.0.3 (down)" in self.printed("status", "-all"), True)
        self.assertBecomes(lambda: pane.status(self.hosts[2])["overview"]["majority"], True)
        status = self.printed("status", "-all")
        self.assertRegex(status, r"(?m)^node 2 \(127\.0\.0\.2:\d+\), voter")
        self.assertRegex(status, rf"(?m)^main .* {HOST}, {HOST}, {HOST} \(down\)")
        self.assertRegex(status, r"(?m)^127\.0\.0\.3 +3 +voter +down")
        self.assertRegex(status, rf"SHARD +LEADER .*\n\d+ +{HOST} ")
        self.assertRegex(status, r"node=3 \(127\.0\.0\.3\)")
        copies = json.loads(self.printed("status", "-json"))["databases"][0]["copies"]
        self.assertEqual([copy["node"] for copy in copies], [1, 2, 3])

    @unittest.skipUnless(browser.program(), "chromium is not installed")
    def test_the_dashboard_names_hosts(self):
        page = browser.Browser()
        self.addCleanup(page.close)
        page.open(f"http://127.0.0.1:{self.hosts[2].pane}/")
        who = "document.getElementById('who')?.textContent"
        self.assertTrue(page.wait(f"{who} === '127.0.0.2'"), page.events)
        for table in "hosts", "databases", "groups":
            self.assertIn("127.0.0.3", page.value(f"document.getElementById('{table}').textContent"))


if __name__ == "__main__":
    unittest.main()
