"""A cluster of the release before, upgraded node by node under load.

scripts/build-release builds that release. Its library stays with
the programs that had it, as on a host whose package is replaced."""

import json
import subprocess
import sys
import time
import unittest

import marmot
import tenants
from case import Case
from released import ReleasedCluster

SECONDS = 300  # The writers stop earlier, when the upgrade is complete.


class Upgrade(ReleasedCluster):
    def replace(self, node, program):
        """As a package does: an orderly stop, and a start."""
        self.assertEqual(node.stop(), 0, node.log())
        node.program = program
        node.start().wait_ready()

    def test_node_by_node_and_one_back(self):
        cluster = self.released
        writers = {node.id: cluster.session(node.id, busy_ms=20000)
                   for node in cluster.nodes}
        begun, finish = time.monotonic(), cluster.folder / "finish"
        for number, writer in writers.items():
            writer.send("rows_until", tag=f"w{number}", seconds=SECONDS, rate=200,
                        ends_with=str(finish))
        steps = [(1, marmot.MARMOT), (2, marmot.MARMOT), (1, self.before),
                 (1, marmot.MARMOT), (3, marmot.MARMOT)]

        def wait_for_more_rows():
            for node in cluster.nodes:
                count = f"SELECT count(*) FROM rows WHERE tag = 'w{node.id}'"
                [(rows,)] = marmot.read_plain(node.path(), count)
                self.assertSees(node, [(1,)], f"SELECT ({count}) > {rows + 30}")

        for number, program in steps:
            wait_for_more_rows()
            self.replace(cluster[number], program)
        wait_for_more_rows()
        finish.touch()
        self.assertLess(time.monotonic() - begun, SECONDS, "not under load")
        for number, writer in writers.items():
            outcome = writer.receive()
            print(f"     writer {number}: {len(outcome['acknowledged'])} rows, "
                  f"longest {outcome['longest']:.2f} s, "
                  f"{len(outcome['unknown'])} unknown")
            self.assertGreater(len(outcome["acknowledged"]), 100)
            self.assertLess(outcome["longest"], 10)
            for node in cluster.nodes:
                self.assertHolds(node, f"w{number}", outcome)
        self.assertSamePages(cluster)
        self.assertSameFiles(cluster)


# Creates and renames tenants until `finish` exists. For each acknowledged tenant,
# it prints the names of which exactly one must have its row.
SIGN_UP = """
import errno, json, os, sqlite3, sys, time
directory, tag, finish = sys.argv[1:]
os.chdir(directory)
for n in range(1000):
    last = os.path.exists(finish)
    old, new = f"{tag}{n}-trial.db", f"{tag}{n}.db"
    db = sqlite3.connect(old, timeout=60)
    db.execute(f"CREATE TABLE t AS SELECT '{new}'")
    db.close()
    try:
        os.rename(old, new)
        names = [new]
    except OSError as error:
        names = [old, new] if error.errno == errno.EIO else [old]
    print(json.dumps([new, names]))
    if last:
        break
    time.sleep(0.2)
"""


@unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
class Tenants(Case):
    slow = True

    def test_tenants_are_created_and_renamed_during_the_upgrade(self):
        cluster = self.cluster(3, databases=(), flags=["-shards", 2], start=False)
        for node in cluster.nodes:
            tenants.use_folder(node).program = marmot.RELEASE / "marmot"
        cluster.start()
        finish = cluster.folder / "finish"
        programs = [
            marmot.spawn(
                [sys.executable, "-c", SIGN_UP, tenants.folder(node), f"n{node.id}-", finish],
                env=marmot.environment(True),
                stdout=subprocess.PIPE,
            )
            for node in cluster.nodes
        ]
        for node in cluster.nodes:
            self.wait_for_more_tenants(cluster[3])
            self.assertEqual(node.stop(), 0)
            node.program = marmot.MARMOT
            node.start().wait_ready()
        self.wait_for_more_tenants(cluster[3])
        finish.touch()
        for program in programs:
            lines = list(map(json.loads, program.communicate(timeout=120)[0].splitlines()))
            self.assertEqual(program.returncode, 0)
            self.assertEqual(lines[-1][1], [lines[-1][0]], "the last rename must succeed")
            print(f"     {len(lines)} tenants, {sum([t] == n for t, n in lines)} renamed")
            for tenant, names in lines:
                for node in cluster.nodes:
                    self.assertTenant(node, tenant, names)

    def wait_for_more_tenants(self, node):
        def count():
            return len(list(tenants.folder(node).glob("*.db")))

        wanted = count() + 6
        self.assertTrue(marmot.eventually(lambda: count() >= wanted))

    def assertTenant(self, node, tenant, names):
        paths = [tenants.folder(node) / name for name in names]
        self.assertBecomes(
            lambda: [marmot.read_plain(p, "SELECT * FROM t") for p in paths if p.exists()],
            [[(tenant,)]],
        )
