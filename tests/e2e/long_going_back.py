"""Nodes change between release 6c5132bc and this version while tenants come and go."""

import json
import subprocess
import sys

import marmot
import tenants
from case import Case

COMMIT = "6c5132bc"
OLD, NEW = marmot.ROOT / f"build/release-{COMMIT}/marmot", marmot.MARMOT
# For each tenant, the program prints the sets of files that may have its row.
CHURN = """
import errno, itertools, json, os, sqlite3, sys, time
directory, tag, finish = sys.argv[1:]
os.chdir(directory)
for n in itertools.takewhile(lambda _: not os.path.exists(finish), itertools.count()):
    old, new = f"{tag}{n}-trial.db", f"{tag}{n}.db"
    db = sqlite3.connect(old, timeout=60)
    db.execute(f"CREATE TABLE t AS SELECT '{new}'")
    db.close()
    outcomes = [[new] if n % 3 else []]
    try:
        os.rename(old, new) if n % 3 else os.remove(old)
    except OSError as error:
        outcomes = [[old], *outcomes] if error.errno == errno.EIO else [[old]]
    print(json.dumps([old, new, outcomes]))
    time.sleep(0.2)
"""


class GoingBack(Case):
    def setUp(self):
        subprocess.run([marmot.ROOT / "scripts/build-release", COMMIT], check=True)
        flags = ["-shards", 2, "-file-changes", "explicit", "-max-log-entries", 64]
        self.hosts = self.cluster(3, databases=(), flags=flags, start=False)
        for node in self.hosts.nodes:
            tenants.use_folder(node).program = OLD
        self.hosts.start()

    def replace(self, node, program, stop=marmot.Node.stop):
        stop(node)
        node.program = program
        node.start().wait_ready()

    def wait_for_tenants(self, node):
        def count():
            return len(list(tenants.folder(node).glob("*.db")))

        wanted = count() + 9
        self.assertTrue(marmot.eventually(lambda: count() >= wanted))

    def assertTenant(self, node, old, new, outcomes):
        def files():
            return [name for name in (old, new) if (tenants.folder(node) / name).exists()]

        self.assertTrue(marmot.eventually(lambda: files() in outcomes), (node.id, old, files()))
        for name in files():
            self.assertSees(node, [(new,)], "SELECT * FROM t", f"tenants/{name[:-3]}")

    def test_during_tenant_churn(self):
        finish = self.hosts.folder / "finish"
        programs = [
            marmot.spawn(
                [sys.executable, "-c", CHURN, tenants.folder(node), f"n{node.id}-", finish],
                env=marmot.environment(True),
                stdout=subprocess.PIPE,
            )
            for node in self.hosts.nodes
        ]
        self.wait_for_tenants(self.hosts[1])
        steps = (1, NEW), (2, NEW), (1, OLD), (2, OLD), (1, NEW), (2, NEW), (3, NEW)
        for number, program in steps:
            self.replace(self.hosts[number], program)
            self.wait_for_tenants(self.hosts[number])
        finish.touch()
        output = b"".join(program.communicate(timeout=120)[0] for program in programs)
        self.assertEqual([program.returncode for program in programs], [0, 0, 0])
        lines = list(map(json.loads, output.splitlines()))
        renamed = sum(outcomes == [[new]] for _, new, outcomes in lines)
        deleted = sum(outcomes == [[]] for _, _, outcomes in lines)
        print(f"     {len(lines)} tenants, {renamed} renamed, {deleted} deleted")
        self.assertTrue(renamed and deleted)
        for line in lines:
            for node in self.hosts.nodes:
                self.assertTenant(node, *line)

    def go_back_during_an_enrollment(self):
        node, *others = self.hosts.nodes
        self.replace(node, NEW)
        tenants.make_files(node, 1)
        node.wait_log("ready db=t0.db")
        for other in others:
            other.stop()
        tenants.make_files(node, 1, first=1)
        node.wait_log("enrolling db=t1.db")
        node.stop()
        self.assertIn("\nproposed\n", (node.raft / "t1.db.member").read_text())
        node.program = OLD

    def test_with_an_undecided_enrollment(self):
        self.go_back_during_an_enrollment()
        self.hosts.start()
        self.assertEnrolled()

    def test_with_a_lost_enrollment(self):
        self.go_back_during_an_enrollment()
        node, *others = self.hosts.nodes
        for other in others:
            other.start()
        for other in others:
            other.wait_ready()
        node.start()
        self.assertEnrolled()

    def assertEnrolled(self):
        for other in self.hosts.nodes[1:]:
            other.wait_log("ready db=t1.db")
            self.assertSees(other, [(0,)], "SELECT count(*) FROM t", "tenants/t1")
