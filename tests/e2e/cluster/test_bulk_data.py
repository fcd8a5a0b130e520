"""Each kind of bulk data crosses links of 10 Mbit/s, beside a singleton and a writer in
the same shard."""

import concurrent.futures
import os
import sqlite3
import time

import marmot
import singleton
from mirrored_files import FilesCase
from restores import RestoreCase

RATE = 1250000
# The transfer outlasts a singleton's lease.
MEGABYTES = 9
FILL = f"""WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {MEGABYTES})
           INSERT INTO t SELECT randomblob(1000000) FROM n"""
ROWS = "SELECT count(*) FROM t"


class SlowLinks(FilesCase, RestoreCase):
    def start(self):
        self.nodes = self.hosts(flags=["-shards", 1], proxied=True)
        self.app = self.running(self.nodes)
        self.large = self.session(1, "large.db")
        self.large.sql("CREATE TABLE t(b)")
        self.small = self.session(2, "small.db")
        self.small.sql("CREATE TABLE t(b)")

    def path(self, node_id, name="large.db"):
        return self.nodes[node_id].folder / "db" / name

    def session(self, node_id, name):
        return self.enterContext(marmot.Session(str(self.path(node_id, name))))

    def wait_for_rows(self, node_id, count):
        def arrived():
            try:
                return marmot.read_plain(self.path(node_id), ROWS) == [(count,)]
            except sqlite3.Error:
                return False

        self.assertTrue(marmot.eventually(arrived, timeout=120))

    def assertUndisturbed(self, transfer):
        """Slows the links down, and keeps committing while `transfer` runs."""
        ids = self.network.ids
        self.network.set("slow", [(a, b) for a in ids for b in ids], rate=RATE)
        started, longest = time.monotonic(), 0
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            running = pool.submit(transfer)
            while concurrent.futures.wait([running], timeout=0.2).not_done:
                begun = time.monotonic()
                self.small.sql("INSERT INTO t VALUES(1)")
                longest = max(longest, time.monotonic() - begun)
                role = singleton.role(self.app.active, self.app.name)
                self.assertEqual(role["code"], 200, role)
            running.result()
        seconds = time.monotonic() - started
        print(f"transferred in {seconds:.1f} s; longest small commit {longest:.2f} s")
        self.assertGreater(seconds, MEGABYTES * 1e6 / RATE * 0.8)
        self.assertLess(longest, 3)
        self.app.check_role_stayed()

    def fill(self):
        """A window that has grown on the fast links expires within 10 s."""
        self.large.sql(FILL)
        for node_id in 2, 3:
            self.wait_for_rows(node_id, MEGABYTES)
        time.sleep(10)

    @marmot.expensive
    def test_a_large_commit(self):
        self.start()
        self.assertUndisturbed(lambda: self.large.sql(FILL))
        self.wait_for_rows(3, MEGABYTES)

    @marmot.expensive
    def test_a_commit_that_outlasts_the_deadline_for_its_size(self):
        self.start()
        writer = self.session(3, "large.db")
        self.assertUndisturbed(lambda: writer.sql(FILL.replace("1000000", "2500000")))
        self.wait_for_rows(1, MEGABYTES)

    @marmot.expensive
    def test_a_vacuum(self):
        self.start()
        self.large.sql("CREATE TABLE gap AS SELECT zeroblob(100000)")
        self.fill()
        self.large.sql("DROP TABLE gap")
        self.assertUndisturbed(lambda: self.large.sql("VACUUM"))

    @marmot.expensive
    def test_a_staged_restore(self):
        self.start()
        self.idle_singleton(self.nodes[3], "large.db", self.path(3))
        backup = self.nodes.folder / "backup.db"
        padding = "CREATE TABLE padding AS SELECT zeroblob(30000000)"
        marmot.make_database(backup, f"CREATE TABLE t(b); {FILL}; {padding}", "delete")
        words = "restore", "large.db", backup
        self.assertUndisturbed(lambda: self.succeeds(*words, node=self.nodes[1], timeout=120))
        self.assertIn("restore_published", self.nodes[1].log())
        self.wait_for_rows(3, MEGABYTES)

    @marmot.expensive
    def test_a_fetch(self):
        self.start()
        new = self.nodes.folder / "new.db"
        marmot.make_database(new, f"CREATE TABLE t(b); {FILL}", "delete")

        def fetch():
            new.rename(self.path(1, "new.db"))
            for node_id in 2, 3:
                self.nodes[node_id].wait_log(r"\bready db=new\.db\b", 120)

        self.assertUndisturbed(fetch)
        self.assertIn("image_fetching db=new.db", self.nodes[2].log())

    @marmot.expensive
    def test_an_upload(self):
        self.start()
        content = os.urandom(MEGABYTES * 1000000)

        def upload():
            (self.app.directory() / "upload").write_bytes(content)
            copy = self.app.directory(self.nodes[3]) / "upload"
            self.assertTrue(marmot.eventually(copy.exists, timeout=120))
            self.assertEqual(copy.read_bytes(), content)

        self.assertUndisturbed(upload)
