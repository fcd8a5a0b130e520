"""A single container is stopped, restarted and replaced. Unless a test says
otherwise, the archive has its default settings."""

import datetime
import os
import pathlib

import marmot
from deployments import DeploymentCase, tenants
from marmot import eventually

import pane
from archive import state

SLOW = "-archive-every", "1h", "-archive-rate", 1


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

    def test_files_that_the_application_copies_as_it_exits_are_archived(self):
        node, template = self.volume(), self.folder / "template"
        marmot.make_database(str(template), "CREATE TABLE t AS SELECT 'a' v", "delete")
        script = f"cd {node.folder}/data; mkdir d; tee a.db < {template} > d/b.db"
        self.assertEqual(self.launch(node, script=script).wait_exit(), 0)
        for file in "a.db", "d/b.db":
            self.assertEqual(self.restored("SELECT v FROM t", name=file), [("a",)])

    def assert_archives_before_the_stop(self, node):
        """With SLOW, neither round would end before the deadline."""
        files = tenants(marmot.DEADLINE + 5)

        def is_archived():
            return pane.status(node)["archive"]["waiting"] == 0

        self.add_to_all(node, files, "a")
        node.process.terminate()
        self.assertTrue(eventually(is_archived))
        self.add_to_all(node, files, "b")
        self.assertTrue(eventually(is_archived))
        self.assertEqual(self.restored_all(), dict.fromkeys(files, ("a", "b")))

    def test_commits_are_archived_while_the_application_stops(self):
        done = self.folder / "done"
        script = f"trap '' TERM; echo application runs; read line < {done}"
        os.mkfifo(done)
        node = self.deploy(*SLOW, script=script)
        self.addCleanup(node.wait_stopped)
        self.addCleanup(done.write_text, "\n")
        self.assert_archives_before_the_stop(node)

    def test_commits_are_archived_during_the_stop_delay(self):
        flags = "-archive", self.url, "-stop-delay", "60s", *SLOW
        self.assert_archives_before_the_stop(self.site(1, *flags, archives=False)[1])


class Outages(DeploymentCase):
    def test_an_optional_lease_lets_the_application_start_without_the_archive(self):
        node = self.deploy()
        self.add(node, "a.db", "a")
        self.assertEqual(node.stop(), 0)
        away = pathlib.Path(self.url).rename(self.folder / "away")
        self.launch(node, "-archive-lease=optional").wait_log("application runs")
        self.add(node, "a.db", "b")
        away.rename(self.url)
        self.retire(node)
        self.assertEqual(self.restored_all(), {"a.db": ("a", "b")})

    def test_the_application_waits_after_an_interrupted_restore(self):
        node = self.site(1)[1]
        self.add_to_all(node, ["a.db", "b.db"], "a")
        node.stop()
        (file,) = pathlib.Path(self.url).glob("b.db/**/*.ltx")
        saved = file.rename(self.folder / "saved")
        node = self.launch(self.volume())
        node.wait_log("ready db=a.db")
        node.wait_log("archive_restore_failed db=b.db")
        node.process.exit_expected = True
        self.assertEqual(node.stop(), 1)
        away = pathlib.Path(self.url).rename(self.folder / "away")
        self.launch(node, "-archive-lease=optional")
        node.wait_log("exec_waiting.*has failed|application runs")
        self.assertNotIn("exec_started", node.log())
        saved.replace(away / file.relative_to(self.url))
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
    def test_deployments_continue_one_history_without_a_full_copy(self):
        (history,) = {history for _, history in self.replace("abcd")}
        files = pathlib.Path(self.url, "a.db", history, "ltx")
        self.assertEqual(len([*files.glob("9/*")]), 1)
        for path in sorted(files.glob("1/*"))[:-1]:
            path.unlink()  # The last file covers the earlier deployments.
        self.assertEqual(self.restored_all(), {"a.db": tuple("abcd")})

    def test_a_superseded_cluster_that_writes_again_needs_a_choice(self):
        (first, _), _ = self.replace("ab")
        self.add(self.start_site(first.cluster)[1], "a.db", "x")
        self.flush(first, "a.db")
        first.stop()
        node = self.site(1, "-archive-restore")[1]
        node.wait_log(f"archive_restore_failed.* is ambiguous.*{self.timeline(first)}")
        node.stop()
        # The id decides nothing later, so it can stay in the configuration.
        for value in "yz":
            node = self.site(1, f"-archive-restore={self.timeline(first)}")[1]
            self.add(node, "a.db", value)
            self.flush(node, "a.db")
            node.stop()
        self.assertEqual(self.restored_all(), {"a.db": tuple("axyz")})


class Permissions(DeploymentCase):
    def modes(self, node):
        files = sorted(node.folder.glob("data/*.db"))
        return [file.stat().st_mode & 0o777 for file in files]

    def test_a_later_chmod_survives_a_deployment_and_the_undo_of_a_drop(self):
        node = self.deploy()
        for file, before, after in ("a.db", 0o644, 0o600), ("b.db", 0o600, 0o660):
            (node.folder / "data" / file).touch(before)
            self.add(node, file, "a")
            self.flush(node, file)
            (node.folder / "data" / file).chmod(after)
        self.retire(node)
        node = self.deploy()
        self.assertEqual(self.modes(node), [0o600, 0o660])
        early = datetime.datetime.now(datetime.UTC).isoformat()
        self.command("drop", "a.db", "-yes", node=node)
        self.command("restore", "-all", "-yes", self.url, "-at", early, node=node)
        self.assertEqual(self.modes(node), [0o600, 0o660])

    def test_the_records_of_other_hosts_do_not_undo_a_chmod(self):
        cluster = self.site(2)
        self.add(cluster[2], "a.db", "a")
        self.flush(cluster[2], "a.db")
        (cluster[2].folder / "data/a.db").chmod(0o600)
        self.assertBecomes(lambda: '"mode"' in self.records()[-1].read_text(), True)
        cluster[1].stop()
        cluster[1].start("-db-dir", cluster[1].folder / "data").wait_ready()
        self.add(cluster[1], "a.db", "b")
        self.flush(cluster[1], "a.db")
        self.erase(cluster)
        self.assertEqual(self.modes(self.deploy()), [0o600])


class WrongData(HistoryCase):
    def assert_does_not_start(self, node, message):
        self.launch(node).wait_log(f"archive_restore_failed.*{message}")
        node.process.exit_expected = True
        self.assertEqual(node.stop(), 1)
        self.assertNotIn("exec_started", node.log())

    def test_a_seeded_file_does_not_replace_the_archived_database(self):
        self.replace("a")
        node = self.volume()
        marmot.make_database(node.path("data/a"), "CREATE TABLE t(v)")
        self.assert_does_not_start(node, "differs from the archived database")
        self.assertEqual(self.restored_all(), {"a.db": ("a",)})

    def test_a_writer_without_the_lease_is_not_the_successor_of_an_idle_one(self):
        node = self.deploy()
        self.add(node, "a.db", "a")
        self.flush(node, "a.db")
        self.replace("x")
        self.assertEqual(node.stop(), 0)
        self.assert_does_not_start(self.volume(), "is ambiguous")
        choice = "-history", self.timeline(node)
        self.assertEqual(self.restored_all(*choice), {"a.db": ("a",)})

    def test_the_prefix_of_another_tool_or_cluster_is_refused(self):
        for sign in "app/ltx", "production/@index":
            self.url = self.folder / sign.replace("/", "-")
            (self.url / sign).mkdir(parents=True)
            self.assert_does_not_start(self.volume(), "has other backups")


class Expiry(HistoryCase):
    """Files expire after twice this -archive-keep."""

    KEEP = "-archive-keep", "1s"

    def test_a_tenant_that_an_earlier_deployment_dropped_is_deleted(self):
        node, _ = self.recover("a")
        self.add(node, "gone.db", "personal")
        node.stop()
        early = datetime.datetime.now(datetime.UTC).isoformat()
        node, _ = self.recover("b")
        self.flush(node, "gone.db")
        self.command("drop", "gone.db", "-yes", node=node)
        node.stop()
        node, _ = self.recover("c", *self.KEEP)
        self.assertBecomes(lambda: "gone.db" in self.command("history", self.url), False)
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
        node = self.site(1, "-archive-restore", *self.KEEP)[1]
        for file, name in ("a.db", "new"), ("gone.db", "gone.db"):
            self.add(node, file, "b")
            self.flush(node, name)
        self.command("drop", "gone.db", "-yes", node=node)
        self.assertBecomes(lambda: "gone.db" in self.command("history", self.url), False)
        node.stop()
        node = self.cluster(1, start=False, databases=())[1]
        flags = "-archive", self.url, "-archive-restore"
        node.start(*flags, "-db-path", f"a.db={node.path()}")
        self.assertSees(node, [(v,) for v in "ab"], "SELECT v FROM t")
