"""-saved-keep deletes old saved copies and the events of dropped databases, and nothing else."""

import os
import time

import marmot
import tenants
from case import Case
from file_calls import plain_file

import pane

OLD = "1700000000"


class Expiry(Case):
    def start(self, *flags):
        cluster = self.cluster(1, flags=flags, start=False)
        self.node = tenants.use_folder(cluster[1])
        self.top, self.changes = tenants.folder(self.node), self.node.folder / "changes"
        self.node.start("-changes", self.changes).wait_ready()
        (self.top / "shop").mkdir()
        for name in "kept", "gone", "shop/gone":
            with marmot.Session(tenants.path(self.node, name), busy_ms=20000) as session:
                session.script("CREATE TABLE t(a); INSERT INTO t VALUES(1)")
        done = marmot.run(["rm", self.top / "gone.db", self.top / "shop/gone.db"], preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(len(self.copies()), 2)
        self.assertBecomes(lambda: len(list(self.changes.glob("*/ended"))), 2)

    def copies(self):
        return sorted(path.name for path in self.node.folder.rglob("*.dropped-*"))

    def events(self):
        return sorted(path.parent.name for path in self.changes.glob("*/*.jsonl"))

    def test_copies_and_events_expire(self):
        self.start("-saved-keep", "2s")
        self.assertBecomes(self.copies, [])
        self.assertBecomes(self.events, ["kept.db"])
        self.assertEqual(list(self.changes.glob("*gone*")), [])

    def test_only_the_copies_of_this_node_expire(self):
        self.start("-saved-keep", "2s")
        foreign = [
            self.top / "report.dropped-2023.csv",
            self.top / f"a.db.dropped-{OLD}.keep",
            self.node.folder / f"other.db.dropped-{OLD}",
        ]
        own = [
            self.node.folder / "main.db.before-marmot-20231114-221320-2",
            self.node.folder / "main.db.before-marmot-20231114-221320-2-wal",
            self.top / f"b.db.dropped-{OLD}-wal",
        ]
        attached = plain_file(self.node.folder / f"main.db.dropped-{OLD}", 1)
        done = pane.command("attach", f"old={attached}", node=self.node)
        self.assertEqual(done.returncode, 0, done.stdout)
        for path in foreign + own:
            path.write_text("rows")
        time.sleep(1.2)
        self.assertEqual([path for path in own if not path.exists()], [])
        self.assertBecomes(lambda: [path for path in own if path.exists()], [])
        self.assertEqual([path for path in [*foreign, attached] if not path.exists()], [])

    def test_uploads_with_the_name_of_a_copy_stay(self):
        self.start("-saved-keep", "2s")
        os.setxattr(self.top / "shop", "user.marmot.mirrored", b"1")
        plain_file(self.top / f"shop/map.dropped-{OLD}", 1)
        (self.top / f"notes.dropped-{OLD}").write_text("text")
        time.sleep(1)
        plain_file(self.top / f"unmarked.db.dropped-{OLD}", 1)
        self.assertBecomes(self.copies, [f"map.dropped-{OLD}", f"notes.dropped-{OLD}"])

    def test_rmdir_does_not_take_uploads_for_leftovers(self):
        self.start()
        for name in "alpine-marmot", "calls.dropped-2023.csv", f"notes.dropped-{OLD}":
            upload = self.top / "shop" / name
            upload.write_text("text")
            self.assertIn("not empty", marmot.run(["rmdir", upload.parent], preload=True).stdout)
            upload.unlink()
        marmot.run(["rmdir", self.top / "shop"], preload=True).check_returncode()

    def test_by_default_only_events_expire_after_a_week(self):
        self.start()
        self.node.stop()
        for days, marker in zip((6, 8), sorted(self.changes.glob("*/ended"))):
            os.utime(marker, (0, time.time() - days * 86400))
        self.node.start("-changes", self.changes).wait_log("expired")
        self.assertEqual((len(self.events()), len(self.copies())), (2, 2))
