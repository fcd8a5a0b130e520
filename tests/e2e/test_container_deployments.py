"""A single container is stopped, restarted and replaced. Unless a test says
otherwise, the archive has its default settings."""

import datetime
import glob
import json
import os
import pathlib
import time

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


class Outages(DeploymentCase):
    def test_the_application_starts_on_its_volume_without_the_archive(self):
        node = self.deploy()
        self.add(node, "a.db", "a")
        self.assertEqual(node.stop(), 0)
        away = pathlib.Path(self.url).rename(self.folder / "away")
        self.launch(node).wait_log("application runs")
        self.add(node, "a.db", "b")
        away.rename(self.url)
        self.retire(node)
        self.assertEqual(self.restored_all(), {"a.db": ("a", "b")})

    def test_the_application_waits_after_an_interrupted_restore(self):
        node = self.site(1)[1]
        self.add_to_all(node, ["a.db", "b.db"], "a")
        node.stop()
        (about,) = pathlib.Path(self.url).glob("b.db/*/about.json")
        saved = about.rename(self.folder / "about.json")
        about.symlink_to(about)  # Any attempt to read it fails.
        node = self.launch(self.volume())
        node.wait_log("ready db=a.db")
        self.assertEqual(node.stop(), 0)
        away = pathlib.Path(self.url).rename(self.folder / "away")
        self.launch(node).wait_log("exec_waiting.*has failed|application runs")
        self.assertNotIn("exec_started", node.log())
        saved.replace(away / about.relative_to(self.url))
        away.rename(self.url)
        node.wait_log("application runs")
        self.assertTrue((node.folder / "data/b.db").exists())
        self.retire(node)


class HistoryCase(DeploymentCase):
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


class Histories(HistoryCase):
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


class Expiry(HistoryCase):
    """Files expire after twice this -archive-keep."""

    KEEP = "-archive-keep", "1s"

    def with_files(self, name="a.db"):
        # Path.glob() raises an error if the node removes a directory meanwhile.
        paths = glob.glob(f"{self.url}/{name}/*/ltx/*/*.ltx")
        return {pathlib.Path(path).parts[-4] for path in paths}

    def wait_expired(self):
        """Waits for a run in whose view everything up to now has expired."""
        record, now_ms = pathlib.Path(self.url, "@expired.json"), time.time() * 1000

        def has_run():
            return record.exists() and json.loads(record.read_text())["before_ms"]

        self.assertTrue(eventually(lambda: has_run() > now_ms))

    def test_superseded_histories_and_dropped_tenants_are_deleted(self):
        node, _ = self.recover("a")
        self.add(node, "gone.db", "personal")
        node.stop()
        early = datetime.datetime.now(datetime.UTC).isoformat()
        node, _ = self.recover("b")
        self.flush(node, "gone.db")
        self.command("drop", "gone.db", "-yes", node=node)
        node.stop()
        node, history = self.recover("c", *self.KEEP)
        self.wait_expired()
        self.assertEqual(glob.glob(f"{self.url}/*/*/"), [f"{self.url}/a.db/{history}/"])
        self.assertFalse(os.path.exists(f"{self.url}/gone.db"))
        restore = "restore", "-all", "-o", self.folder / "early", self.url
        self.assertIn("failed", self.command(*restore, "-at", early, status=1))
        node.stop()
        self.replace("d")
        self.assertEqual(self.restored_all(), {"a.db": tuple("abcd")})

    def test_the_old_name_still_leads_to_a_renamed_database(self):
        node, _ = self.recover("a")
        self.command("rename", "a.db", "new", node=node)
        self.flush(node, "new")
        node.stop()
        for flags in (), self.KEEP:
            node = self.site(1, "-archive-restore", *flags)[1]
            self.add(node, "a.db", "b")
            self.flush(node, "new")
            if flags:
                self.wait_expired()
            node.stop()
        self.assertEqual((len(self.with_files("new")), self.with_files()), (1, set()))
        node = self.cluster(1, start=False, databases=())[1]
        flags = "-archive", self.url, "-archive-restore"
        node.start(*flags, "-db-path", f"a.db={node.path()}")
        self.assertSees(node, [(v,) for v in "abb"], "SELECT v FROM t")
