"""Recovery with real S3 servers, and situations that involve long waits."""

import glob
import shutil
import time

import marmot
from archive_recovery import RecoveryCase
from deployments import DeploymentCase
from marmot import eventually
from takeover import TakeoverCase

import pane
from archive import FAST, Minio, state

FULL = 403, b"<Error><Code>QuotaExceeded</Code></Error>"
LARGE = "CREATE TABLE large AS SELECT randomblob(70000000)"
OPTIONAL_LEASE = "-archive-lease=optional"  # rclone has no conditional writes.


class BucketTakeover(TakeoverCase):
    def check_server(self, s3, *flags):
        def set_reachable(up):
            s3.fault = lambda kind, path: None if up else (503, b"")

        self.env["AWS_ENDPOINT_URL"] = f"http://127.0.0.1:{s3.port}"
        self.check_takeover(self.url, s3.environment(), set_reachable, *flags)

    def test_the_old_container_stops_with_rclone(self):
        self.check_server(self.use_s3(relayed=True), OPTIONAL_LEASE)

    def test_the_old_container_stops_with_minio(self):
        self.check_server(self.use_s3(Minio, relayed=True))


class Servers(RecoveryCase):
    def test_minio_with_object_lock_and_a_virtual_host(self):
        s3 = self.use_s3(Minio, relayed=True)
        self.env["AWS_ENDPOINT_URL"] = f"http://localhost:{s3.relay.server_port}"
        self.env["AWS_S3_ADDRESSING_STYLE"] = "virtual"
        cluster = self.site(1, "-archive-keep", "2s")
        self.write(cluster[1], "a", "dropped.db")
        self.command("drop", "dropped.db", "-yes", node=cluster[1])
        cluster[1].wait_log("archive_pruned db=-")
        cluster.session(1, "data/a").sql(LARGE)
        self.archived(cluster[1], "a.db", timeout=90)
        self.write(cluster[1], "a")
        self.command("verify", "-archive", node=cluster[1])
        self.assertNotRegex(cluster[1].log(), r"archive\w*_failed")
        cluster[1].kill()
        self.assert_values(self.site(1, "-archive-restore")[1], "a.db", "a")
        paths = [path for _, _, path in s3.requests]
        self.assertTrue(any("partNumber" in path for path in paths))
        self.assertFalse(any(path.startswith("/bucket") for path in paths))

        self.env["AWS_S3_ADDRESSING_STYLE"] = "path"
        self.assertNotIn("dropped.db", self.command("history", self.url))

    def test_the_completion_of_an_upload_may_be_slow(self):
        s3, completions = self.use_s3(relayed=True), []

        def delay(kind, path):
            if kind == "POST" and "uploadId" in path:
                completions.append(path)
                time.sleep(40)

        s3.fault = delay
        cluster = self.archiving(1)
        marmot.make_database(cluster[1].path(), LARGE)
        self.archived(cluster.start()[1], timeout=90)
        self.assertEqual(len(completions), 1)


class FullBucket(RecoveryCase, DeploymentCase):
    """The bucket refuses every upload while it has two full copies."""

    def copies(self):
        return {*glob.glob(f"{self.s3.bucket}/*/a.db/*/0009/*.ltx")}

    def refuse_uploads_if(self, is_full):
        self.s3.fault = lambda kind, _: FULL if kind == "PUT" and is_full() else None

    def setUp(self):
        super().setUp()
        self.s3 = self.use_s3(relayed=True)
        self.node = self.site(1, "-archive-every", "1h")[1]
        self.write(self.node, "a")

    def copy_in_full(self):
        pane.ask(self.node, "/archive/a.db?full=1", "POST")
        self.assertBecomes(lambda: len(self.copies()), 2)

    def shorten_the_retention(self):
        self.node.stop()
        self.node.cluster.flags += [*FAST, "-archive-keep", "1s"]
        self.start_site(self.node.cluster)

    def leave_a_copy_unrecorded(self):
        self.refuse_uploads_if(lambda: len(self.copies()) > 1)
        self.add(self.node, "a.db", "b")
        self.copy_in_full()
        self.assert_warns(self.node, "QuotaExceeded")
        self.assertEqual(self.text(), "a")

    def test_it_recovers_with_a_shorter_retention(self):
        self.write(self.node, "b")
        self.copy_in_full()
        self.node.stop()
        self.refuse_uploads_if(lambda: len(self.copies()) > 1)
        self.shorten_the_retention()
        self.write(self.node, "c")
        self.assertEqual(self.text(), "abc")

    def test_it_recovers_if_a_copy_has_taken_the_space_for_its_record(self):
        self.leave_a_copy_unrecorded()
        self.shorten_the_retention()
        self.write(self.node, "c")
        self.assertEqual(self.text(), "abc")

    def test_an_uploaded_copy_is_restored_if_its_record_never_follows(self):
        self.leave_a_copy_unrecorded()
        self.refuse_uploads_if(lambda: True)
        self.shorten_the_retention()
        self.node.wait_log("archive_pruned")
        self.node.kill()
        self.assertEqual(self.text(), "ab")
        node = self.site(1, "-archive-restore", "-archive-keep", "1s")[1]
        self.add(node, "a.db", "c")
        self.assertBecomes(lambda: pane.status(node)["archive"]["failures"] > 3, True)
        self.assertEqual(self.text(), "ab")
        self.refuse_uploads_if(lambda: False)
        self.flush(node, "a.db")
        self.assertEqual(self.text(), "abc")

    def test_a_new_container_deletes_that_copy_when_it_has_expired(self):
        self.leave_a_copy_unrecorded()
        self.node.kill()
        self.write(self.deploy(*FAST, "-archive-keep", "1s", OPTIONAL_LEASE), "c")
        self.assertEqual(self.text(), "ac")


class FullBucketWithLease(RecoveryCase, DeploymentCase):
    def test_a_container_makes_space_for_a_required_lease(self):
        s3 = self.use_s3(Minio, relayed=True)
        old = self.site(1, "-archive-every", "1h")[1]
        self.write(old, "a")
        self.add(old, "a.db", "b")
        copies = []

        def refuse_after_a_copy(kind, path):
            if kind == "PUT" and copies:
                return FULL
            if kind == "PUT" and "/0009/" in path:
                copies.append(path)
            if kind == "DELETE" and path in copies:
                s3.fault = lambda kind, path: None
            return None

        s3.fault = refuse_after_a_copy
        pane.ask(old, "/archive/a.db?full=1", "POST")
        self.assert_warns(old, "QuotaExceeded")
        old.kill()
        self.write(self.deploy("-archive-lease=required", "-archive-keep=1s"), "c")
        self.assertEqual(self.text(), "ac")


class UnrestoredData(RecoveryCase):
    def test_the_warning_lasts_while_the_archive_has_the_data(self):
        old = self.site(1)[1]
        self.write(old, "a")
        old.stop()
        node = self.site(1, "-archive-keep", "1s")[1]
        self.write(node, "x", "gone.db")
        self.command("drop", "gone.db", "-yes", node=node)
        node.wait_log("archive_pruned")
        self.assert_warns(node, "were not restored")
        shutil.rmtree(f"{self.url}/@index/{self.timeline(old)}")

        def has_ended():
            return "not restored" not in str(pane.status(node)["health"])

        self.assertTrue(eventually(has_ended, 120, every=0.5))


class InterruptedRefill(RecoveryCase):
    def interrupt_a_refill(self):
        """Node 1 is dead, and the bucket has its index but lacks one database."""
        self.s3, cluster = self.use_s3(relayed=True), self.site(3)
        for file in "a.db", "b.db":
            self.write(cluster[1], file[0], file)
            for node in cluster.nodes:
                self.archived(node, file)
        self.s3.stop()
        (history,) = self.s3.bucket.glob("*/b.db")
        shutil.rmtree(history)
        cluster[1].kill()
        return cluster

    def assert_refilled_and_idle(self, node):
        self.assertTrue(eventually(lambda: [*self.s3.bucket.glob("*/b.db/**/*.ltx")]))
        for file in "a.db", "b.db":
            self.archived(node, file)
            self.assertEqual(self.text(name=file), file[0])
        time.sleep(3)
        self.s3.requests.clear()
        time.sleep(3)
        self.assertEqual([path for _, _, path in self.s3.requests if ".db" in path], [])

    def test_a_successor_completes_it(self):
        cluster = self.interrupt_a_refill()
        self.s3.start()
        self.assert_refilled_and_idle(cluster[2])

    def test_a_restarted_node_completes_it(self):
        node = self.interrupt_a_refill()[1]
        node.start("-db-dir", node.folder / "data").wait_ready()
        self.s3.start()
        self.assert_refilled_and_idle(node)


class Clones(RecoveryCase):
    def test_three_nodes_agree_on_a_timeline_after_their_clone_has_run_ahead(self):
        self.use_s3(Minio)
        cluster = self.site(3)
        early = self.write(cluster[1], "a")
        base = state(cluster[1], "a.db")[0]["history"]

        def saved_positions():
            files = [node.raft / "archive.position" for node in cluster.nodes]
            return {file.exists() and file.read_text().split()[2] for file in files}

        # A timeline forks from the last record that its first writer has saved.
        self.assertBecomes(lambda: len(saved_positions()), 1)
        cluster.stop()
        for node in cluster.nodes:
            original = node.folder.rename(f"{node.folder}-original")
            marmot.run(["cp", "-a", original, node.folder])
        self.start_site(cluster)
        for value in "wxyz":
            self.write(cluster[1], value)
        cluster.stop()
        for node in cluster.nodes:
            node.folder.rename(f"{node.folder}-clone")
            node.folder.with_name(f"{node.folder.name}-original").rename(node.folder)

        self.write(self.start_site(cluster)[2], "b")
        for node in cluster.nodes:
            self.assert_warns(node, "a copy of this cluster")
        cluster.stop()
        self.write(self.start_site(cluster)[3], "c")
        (branch,) = {state(node, "a.db")[0]["history"] for node in cluster.nodes}
        self.assertIn(self.timeline(cluster[3]), self.refused("a.db"))
        self.assertEqual(self.text("-history", base), "awxyz")
        self.assertEqual(self.text("-history", branch), "abc")
        self.assertEqual(self.text("-history", branch, "-at", early), "a")

    def test_three_displaced_nodes_leave_the_timeline_of_an_earlier_clone_alone(self):
        cluster = self.site(3)

        def run(snapshot, writer, values):
            """Boots a snapshot, and saves the result under the name `values`."""
            if snapshot:
                for node in cluster.nodes:
                    shutil.rmtree(node.folder)
                    marmot.run(["cp", "-a", f"{node.folder}-{snapshot}", node.folder])
                self.start_site(cluster)
            for value in values:
                self.write(cluster[writer], value)
            for node in cluster.nodes:
                self.archived(node, "a.db")
            cluster.stop()
            for node in cluster.nodes:
                marmot.run(["cp", "-a", node.folder, f"{node.folder}-{values}"])
            return self.timeline(cluster[writer])

        run(None, 1, "a")
        run("a", 1, "bcdefghij")
        timelines = {
            "ax": run("a", 3, "x"),
            "abcdefghijy": run("bcdefghij", 1, "y"),
            "abcdefghijk": run("bcdefghij", 1, "k"),
        }
        for rows, timeline in timelines.items():
            self.assertEqual(self.text("-history", timeline), rows)
