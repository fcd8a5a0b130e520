"""Counts the requests of one node with default settings, for PERFORMANCE.md."""

import collections
import itertools
import time

import marmot
from deployments import DeploymentCase, tenants

import pane
from archive import Minio

INTERVAL_S, INTERVALS, MONTH_S = 10, 20, 730 * 3600


class Costs(DeploymentCase):
    def assert_monthly(self, databases, changes, uploads, reads):
        """`changes` has the number of changed databases for successive intervals."""
        s3, files = self.use_s3(Minio, relayed=True), tenants(databases)
        node = self.site(1, "-archive", self.url, archives=False)[1]
        self.add_to_all(node, files, "a")
        self.assertTrue(
            marmot.eventually(lambda: not pane.status(node)["archive"]["waiting"], 300, 1)
        )
        files, changes = itertools.cycle(files), itertools.cycle(changes)
        began = time.monotonic() + 2 * INTERVAL_S
        for number in range(-1, INTERVALS + 1):
            self.add_to_all(node, [*itertools.islice(files, next(changes))], "a")
            time.sleep(max(0, began + number * INTERVAL_S - time.monotonic()))
        kinds = collections.Counter(kind for at, kind, _ in s3.requests if at > began)
        scale = MONTH_S / (time.monotonic() - began)
        counted = scale * (kinds["PUT"] + kinds["LIST"]), scale * kinds["GET"]
        print(f"{counted[0]:,.0f} uploads and listings, {counted[1]:,.0f} reads")
        for count, documented in zip(counted, (uploads, reads), strict=True):
            self.assertAlmostEqual(count, documented, delta=documented / 5 + 2 * scale)

    def test_idle_databases(self):
        self.assert_monthly(300, [0], 9000, 790e3)

    def test_one_busy_database(self):
        self.assert_monthly(1, [1], 550e3, 1.3e6)

    def test_databases_that_change_in_100_intervals_a_day(self):
        self.assert_monthly(300, [3, 4], 1.2e6, 1.3e6)

    def test_busy_databases(self):
        self.assert_monthly(300, [100], 13.7e6, 5.6e6)
