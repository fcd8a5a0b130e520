"""A single container is stopped, restarted and replaced. Unless a test says
otherwise, the archive has its default settings."""

import os
import pathlib

from deployments import DeploymentCase, tenants
from marmot import eventually

import pane
from archive import state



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


class Histories(DeploymentCase):
    def recover(self, value, *flags):
        """A new cluster adds a value. Without -exec, it starts a second sooner."""
        node = self.site(1, "-archive-restore", *flags)[1]
        self.add(node, "a.db", value)
        self.flush(node, "a.db")
        return node, state(node, "a.db")[0]["history"]

    def replace(self, values):
        """Returns the stopped node and the history of each deployment."""
        deployments = []
        for value in values:
            deployments.append(self.recover(value))
            self.assertEqual(deployments[-1][0].stop(), 0)
        return deployments

    def test_a_deployment_reads_only_the_last_two_histories(self):
        for _, history in self.replace("abcd")[:2]:
            about = pathlib.Path(self.url, "a.db", history, "about.json")
            about.unlink()
            about.symlink_to(about)  # Any attempt to read it fails.
        self.assert_values(self.recover("e")[0], "a.db", "abcde")

    def test_a_superseded_cluster_that_writes_again_needs_a_choice(self):
        (first, history), *_ = self.replace("abcd")
        self.add(self.start_site(first.cluster)[1], "a.db", "x")
        self.flush(first, "a.db")
        first.stop()
        node = self.site(1, "-archive-restore")[1]
        node.wait_log(f"archive_restore_failed.* is ambiguous.*{history}")

    def test_a_superseded_history_can_be_chosen(self):
        (_, history), *_ = self.replace("abcd")
        node = self.site(1, f"-archive-restore={history}")[1]
        self.add(node, "a.db", "x")
        self.assertEqual(node.stop(), 0)
        self.replace("yz")
        self.assertEqual(self.restored_all(), {"a.db": tuple("axyz")})

    def test_a_corrupt_list_of_superseded_histories_is_ignored(self):
        self.replace("abc")
        pathlib.Path(self.url, "a.db/superseded.json").write_text("{")
        self.replace("d")
        self.assertEqual(self.restored_all(), {"a.db": tuple("abcd")})
