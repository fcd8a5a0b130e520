"""A single container is replaced while it cannot reach the archive."""

import json

import marmot
from deployments import DeploymentCase
from marmot import eventually
from takeover import TakeoverCase

import pane


class Takeover(TakeoverCase):
    def setUp(self):
        super().setUp()
        self.prepare_archive()

    def test_the_old_container_archives_its_rows_and_stops(self):
        mount = self.folder / "mount"
        mount.symlink_to(self.url)
        self.check_takeover(
            mount, {}, lambda up: mount.symlink_to(self.url) if up else mount.unlink()
        )

    def test_a_delayed_renewal_does_not_stop_the_new_container(self):
        lease, delayed = self.folder / "archive/@container.json", self.folder / "late"
        old = self.container("old", self.url, {})
        delayed.write_text(lease.read_text())
        self.stop(old)
        new = self.container("new", self.url, {})
        volume = json.loads(lease.read_text())["volume"]
        delayed.replace(lease)
        self.assertTrue(eventually(lambda: volume in lease.read_text()))
        self.stop(new)


class RequiredLease(DeploymentCase):
    def test_a_container_without_its_lease_refuses_writes(self):
        flags = "-archive-every", "1s"
        archive, mount = self.url, self.folder / "mount"
        mount.symlink_to(archive)
        self.url = mount
        old = self.deploy(*flags)
        self.add(old, "a.db", "a")
        app = old.cluster.session(1, "data/a", busy_ms=100)
        self.flush(old, "a.db")
        app.script("BEGIN IMMEDIATE; INSERT INTO t VALUES('lost')")
        mount.unlink()
        self.url = archive
        new = self.deploy(*flags)
        with self.assertRaises(marmot.SqlError):
            app.sql("COMMIT")
        app = old.cluster.session(1, "data/a", busy_ms=100)
        self.assertRefused(app, "INSERT INTO t VALUES('lost')")
        self.assertIn("writes are refused", pane.command("status", node=old).stdout)
        self.assertEqual(pane.ask(old, "/health").status, 503)
        self.assertEqual(pane.ask(old, "/health?check=reads").status, 200)
        self.add(new, "a.db", "b")
        mount.symlink_to(archive)
        self.assertEqual(old.wait_exit(), 1)
        self.retire(new)
        self.assertEqual(self.restored_all(), {"a.db": ("a", "b")})
