"""A single container is stopped, restarted and replaced. Unless a test says
otherwise, the archive has its default settings."""

import os

from deployments import DeploymentCase, tenants
from marmot import eventually

import pane



class Stops(DeploymentCase):
    def test_a_stop_archives_more_tenants_than_the_rate_allows(self):
        node, files = self.deploy(), tenants(100)
        self.add_to_all(node, files, "a")
        self.retire(node)
        self.assertEqual(self.restored_all(), dict.fromkeys(files, ("a",)))

    def test_a_node_without_exec_ignores_the_rate_when_it_stops(self):
        node, files = self.site(1, "-archive", self.url, archives=False)[1], tenants(10)
        self.add_to_all(node, files, "a")
        self.assertEqual(node.stop(), 0)
        self.assertEqual(self.restored_all(), dict.fromkeys(files, ("a",)))

    def assert_archives_before_the_stop(self, node):
        """At the default interval and rate, the first round alone takes 12 s."""
        files = tenants(20)

        def is_archived():
            return pane.status(node)["archive"]["waiting"] == 0

        self.add_to_all(node, files, "a")
        node.process.terminate()
        self.assertTrue(eventually(is_archived, 6))
        self.add_to_all(node, files, "b")
        self.assertTrue(eventually(is_archived, 6))
        self.assertEqual(self.restored_all(), dict.fromkeys(files, ("a", "b")))

    def test_commits_are_archived_while_the_application_stops(self):
        done = self.folder / "done"
        script = f"trap '' TERM; echo application runs; read line < {done}"
        os.mkfifo(done)
        node = self.deploy(script=script)
        self.addCleanup(node.wait_stopped)
        self.addCleanup(done.write_text, "\n")
        self.assert_archives_before_the_stop(node)

    def test_commits_are_archived_during_the_stop_delay(self):
        flags = "-archive", self.url, "-stop-delay", "60s"
        self.assert_archives_before_the_stop(self.site(1, *flags, archives=False)[1])
