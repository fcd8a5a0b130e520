"""Commits are archived, and can be followed, across the periodic larger files."""

import datetime
import pathlib
import subprocess
import threading
import time

import marmot
from marmot import eventually

import pane
from archive import FAST, ArchiveCase, digest, state, tool

SCHEMA = """CREATE TABLE large AS SELECT zeroblob(9000000);
    CREATE TABLE counter AS SELECT 0 AS n, x'' AS padding"""
COUNTER = "SELECT n FROM counter"
EXPIRING = [*FAST, "-archive-keep", "2s"]
MISSING = 404, b"<Error><Code>NoSuchKey</Code></Error>"
WARNING = "a periodic copy has failed for database main"


class Background(ArchiveCase):
    def begin(self, nodes, flags):
        """Starts a cluster, whose second full copy waits for `self.release`."""
        self.s3 = self.use_s3(relayed=True)
        self.url = "s3://bucket/prod"
        self.held, self.release = threading.Event(), threading.Event()
        self.addCleanup(self.release.set)
        cluster = self.archiving(nodes, flags)
        marmot.make_database(cluster[1].path(), SCHEMA)
        self.archived(cluster.start()[1])
        self.s3.fault = self.hold
        return cluster

    def hold(self, kind, path):
        if kind == "PUT" and "/0009/" in path:
            self.held.set()
            self.release.wait()

    def commit(self, node, padding=0):
        """Waits until the commit is archived, and returns the counter."""
        with marmot.Session(node.path(), busy_ms=30000) as app:
            app.sql("UPDATE counter SET n = n + 1, padding = randomblob(?)", padding)
            value = app.value(COUNTER)
        self.archived(node)
        return value

    def commit_until(self, node, check, padding=0):
        self.assertTrue(
            eventually(lambda: self.commit(node, padding) and check(), 120, every=0)
        )

    def copies(self):
        return sorted(self.s3.bucket.glob("prod/main/*/0009/*.ltx"))

    def assert_restores(self, node):
        value = self.commit(node)
        self.assertEqual(self.restored(COUNTER), [(value,)])
        self.command("verify", "-archive", node=node)

    def test_a_copy_follows_by_size_and_commits_pass_it(self):
        node = self.begin(1, FAST)[1]
        self.commit_until(node, self.held.is_set, padding=100000)
        moments = {}
        for _ in range(3):
            value = self.commit(node)
            moments[value] = datetime.datetime.now(datetime.UTC).isoformat()
            time.sleep(0.01)
        self.assertEqual(self.restored(COUNTER), [(value,)])
        self.assertEqual(len(self.copies()), 1)

        txid = self.archived(node)
        self.release.set()
        node.wait_log(r"(?s)archived db=main .*level=9.*archived db=main .*level=9")
        self.assertEqual(state(node)[0]["txid"], txid)
        # The rest must be restored from the new copy.
        old = self.copies()[0].name
        self.s3.fault = lambda _, path: MISSING if path.endswith(old) else None
        for value, moment in moments.items():
            self.assertEqual(self.restored(COUNTER, "-at", moment), [(value,)])
        self.assert_restores(node)
        self.assertEqual(len(self.copies()), 2)

        expected = digest(self.folder / "out.db")
        history = self.copies()[0].parent.parent.name
        endpoint = f"endpoint=http://127.0.0.1:{self.s3.port}&region=us-east-1&forcePathStyle=true"
        for program, url in [
            (marmot.release("1.3.0") / "marmot", f"{self.url}/main"),
            (tool("litestream"), f"{self.url}/main/{history}?{endpoint}"),
        ]:
            done = marmot.run(
                [program, "restore", "-o", self.output(), url], env=self.env
            )
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertEqual(digest(self.folder / "out.db"), expected)

    def test_a_copy_that_fails_is_reported_and_repeated(self):
        node = self.begin(1, EXPIRING)[1]
        (first,) = self.copies()
        refusal = 403, b"<Error><Code>QuotaExceeded</Code></Error>"
        self.s3.fault = lambda kind, path: (
            refusal if kind == "PUT" and "/0009/" in path else None
        )
        self.commit_until(node, lambda: WARNING in str(pane.status(node)["health"]))
        self.assert_restores(node)
        self.s3.fault = lambda kind, path: None
        self.commit_until(node, lambda: not first.exists())
        self.assertNotIn(WARNING, str(pane.status(node)["health"]))
        self.assert_restores(node)

    def test_another_node_takes_over_from_a_killed_one(self):
        cluster = self.begin(3, EXPIRING)
        (first,) = self.copies()
        self.commit_until(cluster[2], self.held.is_set)
        self.commit(cluster[2])
        self.s3.fault = lambda kind, path: None
        cluster[1].kill()
        self.commit_until(cluster[2], lambda: not first.exists())
        self.assert_restores(cluster[2])

    def test_a_stop_abandons_the_copy_and_1_3_0_continues(self):
        node = self.begin(1, EXPIRING)[1]
        (first,) = self.copies()
        self.commit_until(node, self.held.is_set)
        value = self.commit(node)
        self.assertEqual(node.stop(), 0)
        self.assertEqual(self.restored(COUNTER), [(value,)])
        self.s3.fault = lambda kind, path: None
        node.wipe()
        node.program = marmot.release("1.3.0") / "marmot"
        node.start("-archive-restore").wait_log("ready db=main")
        self.commit_until(node, lambda: not first.exists())
        self.assertEqual(node.stop(), 0)
        node.program = marmot.MARMOT
        self.assert_restores(node.start().wait_ready())
        self.assertGreater(self.restored(COUNTER), [(value + 1,)])


class Following(ArchiveCase):
    def test_litestream_follows_across_a_merged_file_and_a_full_copy(self):
        cluster = self.archiving(1, ["-archive-every", "1h", "-archive-rate", "200"])
        # The files of 200 intervals add up to this size, but not those of 100.
        marmot.make_database(cluster[1].path(), SCHEMA.replace("9000000", "600000"))
        node = cluster.start()[1]
        self.archived(node)
        history = pathlib.Path(self.url, "main", state(node)[0]["history"])
        out, position = self.output(), self.folder / "out.db-txid"
        flags = ["-f", "-follow-interval", "10ms", "-o", out]
        follower = marmot.spawn(
            [tool("litestream"), "restore", *flags, history.as_uri()],
            stdout=subprocess.DEVNULL,
        )
        self.addCleanup(follower.wait)
        self.addCleanup(follower.kill)
        self.assertBecomes(position.exists, True)
        app = cluster.session(1)
        for value in range(1, 206):
            app.sql("UPDATE counter SET n = ?", value)
            pane.ask(node, "/archive/main", "POST")
            txid = self.archived(node)
            if value in (100, 105, 205):
                self.assertBecomes(lambda: int(position.read_text(), 16), txid + 1)
                self.assertEqual(marmot.read_plain(out, COUNTER), [(value,)])
        self.assertEqual(len([*history.glob("ltx/9/*.ltx")]), 2)
