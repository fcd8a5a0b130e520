"""marmot create-archive, and the nodes that refuse a location without an archive."""

import os
import pathlib
import shutil
import unittest
import unittest.mock

from archive_recovery import VALUES, RecoveryCase
from deployments import DeploymentCase

import pane

ADVICE = "is not an archive.*marmot create-archive "


class Command(RecoveryCase):
    def test_it_changes_no_existing_archive(self):
        self.assertIn("created an empty archive", self.prepare_archive())
        before = self.contents()
        self.assertIn("already an archive", self.prepare_archive())
        self.assertEqual(self.contents(), before)

        shutil.rmtree(self.url)
        node = self.site(1)[1]
        self.write(node, "a")
        node.stop()
        before = self.contents()
        self.assertIn("already an archive", self.prepare_archive())
        self.assertEqual(self.contents(), before)

    def test_it_refuses_likely_mistakes(self):
        (self.folder / "parent/production/@index").mkdir(parents=True)
        (self.folder / "file").touch()
        before = sorted(self.folder.rglob("*"))
        for url, message in (
            (self.folder / "parent", "has other backups"),
            (self.folder / "unmounted/shop", "Check the mount"),
            (self.folder / "file", "is a file"),
            (self.folder / "shop;", "remove the final"),
            ("s3:bucket", "write s3://BUCKET/PREFIX"),
        ):
            self.assertIn(message, self.command("create-archive", url, status=1))
        self.assertEqual(sorted(self.folder.rglob("*")), before)

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_leaves_the_archive_to_the_owner_of_the_mount(self):
        os.chown(self.folder, 12345, 12345)
        self.prepare_archive()
        self.assertEqual([path.stat().st_uid for path in self.folder.rglob("*")], [12345] * 2)

    def test_it_lets_a_node_refill_an_emptied_directory(self):
        node = self.site(1)[1]
        self.write(node, "a")
        pathlib.Path(self.url).rename(self.folder / "lost")
        os.mkdir(self.url)
        self.add(node, "a.db", "b")
        self.assert_warns(node, f"marmot create-archive {self.url}")
        self.prepare_archive()
        self.flush(node, "a.db")
        self.assertEqual(self.text(), "ab")


class EmptyLocations(RecoveryCase, DeploymentCase):
    def unmount(self):
        """Archives a row, and leaves an empty directory. Returns the real archive."""
        shutil.rmtree(self.url)  # An archive with an index needs no marker.
        node = self.site(1)[1]
        self.write(node, "a")
        node.stop()
        share = pathlib.Path(self.url).rename(self.folder / "share")
        os.mkdir(self.url)
        return share

    def mount(self, share):
        share.rename(self.url)  # This fails if a node has written there.

    def test_a_container_waits_for_its_mount(self):
        share, node = self.unmount(), self.volume()
        self.launch(node).wait_log(f"exec_waiting.*{ADVICE}{self.url}")
        node.kill()
        self.launch(node, "-archive-lease=optional").wait_log(f"exec_waiting.*{ADVICE}")
        self.mount(share)
        node.wait_log("application runs")
        self.assert_values(node, "a.db", "a")
        self.retire(node)

    def test_a_lease_does_not_make_a_mount_point_an_archive(self):
        self.retire(self.deploy())
        pathlib.Path(self.url, "@archive.json").unlink()
        self.launch(self.volume()).wait_log(f"exec_waiting.*{ADVICE}")

    def test_a_recovery_waits_for_its_mount(self):
        share = self.unmount()
        cluster = self.site(2, "-archive-restore")
        self.assert_warns(cluster[1], "marmot create-archive")
        self.assertEqual(pane.ask(cluster[1], "/health").status, 503)
        self.assertRefused(cluster.session(1, "data/a", busy_ms=100), VALUES)
        self.mount(share)
        self.assertEqual(cluster.session(1, "data/a", busy_ms=30000).value(VALUES), "a")

    def test_a_new_host_writes_nothing_to_its_empty_mount_point(self):
        self.url = "/proc/self/cwd/archive"
        cluster = self.site(3, start=False)

        def start(node, directory):
            (node.folder / "data").mkdir()
            node.spare_reserve()
            node.start_command(["env", "-C", directory, *node.command("-db-dir", node.folder / "data")])

        for node in cluster[2], cluster[3]:
            start(node, self.folder)
        new, point = cluster[1], cluster[1].folder / "archive"
        self.write(cluster[2].wait_ready(), "a")
        # Before the first record, no node could tell which directory is the archive.
        with unittest.mock.patch.object(self, "url", self.folder / "archive"):
            self.assertBecomes(self.text, "a")
        point.mkdir()
        start(new, new.folder)
        self.assert_warns(new.wait_ready(), "Mount the same directory")
        self.add(new, "a.db", "b")
        self.url = self.folder / "archive"
        self.assertBecomes(self.text, "ab")
        self.assertEqual([*point.iterdir()], [])
