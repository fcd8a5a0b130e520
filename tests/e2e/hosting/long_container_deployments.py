"""A single container with the archive's default settings, mostly on real S3 servers."""

import collections
import os
import pathlib
import re
import threading
import time

import marmot
from deployments import DeploymentCase, tenants
from tenants import children

from archive import Minio, digest

DEPLOYMENTS = int(os.environ.get("MARMOT_ARCHIVE_DEPLOYMENTS", "100"))
MIB = int(os.environ.get("MARMOT_ARCHIVE_MIB", "1024"))
FILL = f"""CREATE TABLE large AS
    WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < {MIB} * 256)
    SELECT randomblob(4000) FROM c"""


def peak_megabytes(pid):
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) / 1000


class Deployments(DeploymentCase):
    def test_many_deployments_lose_nothing_and_need_few_more_requests(self):
        s3, files, requests = self.use_s3(Minio, relayed=True), tenants(50), []
        for number in range(1, DEPLOYMENTS + 1):
            s3.requests.clear()
            began = time.monotonic()
            node = self.deploy()
            self.add_to_all(node, files, number)
            self.retire(node)
            kinds = collections.Counter(kind for _, kind, _ in s3.requests)
            requests.append(kinds.total())
            if number in (1, 2, 3, 10, DEPLOYMENTS):
                took = time.monotonic() - began
                print(f"deployment {number}: {took:.1f} s, {kinds.total()}: {kinds}")
        rows = tuple(str(number) for number in range(1, DEPLOYMENTS + 1))
        self.assertEqual(self.restored_all(), dict.fromkeys(files, rows))
        self.assertLessEqual(requests[-1], 1.5 * requests[1])

    def test_a_container_waits_for_the_command_on_an_empty_prefix(self):
        self.use_s3()
        self.url += "-new"
        node = self.launch(self.volume(), "-archive-lease=optional")
        node.wait_log("exec_waiting.*marmot create-archive s3://")
        self.prepare_archive()
        node.wait_log("application runs")
        self.retire(node)

    def test_a_small_commit_after_a_large_redeployment_uploads_little(self):
        def objects():
            found = [p for p in pathlib.Path(self.url).rglob("*") if p.is_file()]
            return {(p, p.stat().st_mtime_ns, p.stat().st_size) for p in found}

        node = self.volume()
        marmot.make_database(str(node.folder / "data/a.db"), FILL)
        self.launch(node).wait_log("ready db=a.db", 900)
        node.wait_log("application runs")
        self.archived(node, "a.db", timeout=900)
        self.retire(node)
        before = objects()
        self.assertGreater(sum(size for *_, size in before), 0.9 * MIB * 2**20)

        node = self.launch(self.volume())
        node.wait_log("application runs", 900)
        peak_mb = max(map(peak_megabytes, children(node)))
        self.add(node, "a.db", "a")
        self.assertEqual(node.stop(60), 0)
        uploaded = sum(size for *_, size in objects() - before)
        print(f"{MIB} MiB: restored in {peak_mb:.0f} MB, uploaded {uploaded} bytes")
        self.assertLess(uploaded, 2**20)
        self.assertLess(peak_mb, 100)
        self.assertEqual(self.restored_all(), {"a.db": ("a",)})
        self.assertEqual(
            digest(self.folder / "all/a.db"), digest(node.folder / "data/a.db")
        )

    def test_a_stop_does_not_wait_for_a_periodic_full_copy(self):
        s3, node = self.use_s3(Minio, relayed=True), self.volume()
        began, ended = threading.Event(), threading.Event()
        self.addCleanup(ended.set)

        def hold_full_copies(kind, path):
            if kind == "PUT" and "/0009/" in path:
                began.set()
                ended.wait()

        large = "CREATE TABLE large AS SELECT randomblob(10000000)"
        marmot.make_database(node.path("data/a"), large)
        self.archived(self.deploy("-archive-keep", "1s", node=node), "a.db")
        s3.fault = hold_full_copies
        self.add(node, "a.db", "a")
        self.assertTrue(began.wait(marmot.DEADLINE))
        self.add(node, "a.db", "b")
        self.retire(node)
        self.assertEqual(self.restored_all(), {"a.db": ("a", "b")})

    def test_a_stop_notices_another_writer_in_a_bucket(self):
        self.use_s3(Minio)
        node = self.deploy("-archive-every", "1h")
        self.add(node, "a.db", "a")
        self.flush(node, "a.db")
        other = self.site(1, "-archive-restore")[1]
        self.add(other, "a.db", "x")
        self.flush(other, "a.db")
        self.assertEqual([other.stop(), node.stop()], [0, 0])
        self.assertIn(self.timeline(node), self.refused("a.db"))

    def check_stop(self, files, *flags):
        """Returns the duration of the stop in seconds."""
        node = self.deploy(*flags)
        self.add_to_all(node, files, "a")
        began = time.monotonic()
        self.retire(node)
        return time.monotonic() - began

    def test_a_stop_with_a_thousand_changed_tenants_loses_nothing(self):
        self.use_s3(Minio)
        files = tenants(1000)
        print(f"the stop took {self.check_stop(files):.1f} s")
        self.assertEqual(self.restored_all(), dict.fromkeys(files, ("a",)))

    def test_a_stop_continues_while_a_slow_bucket_makes_progress(self):
        s3, files = self.use_s3(relayed=True), tenants(70)

        def delay(kind, path):
            time.sleep(2 if kind == "PUT" and ".ltx" in path else 0)

        s3.fault = delay
        self.assertGreater(self.check_stop(files, "-archive-lease=optional"), 25)
        self.assertEqual(self.restored_all(), dict.fromkeys(files, ("a",)))
