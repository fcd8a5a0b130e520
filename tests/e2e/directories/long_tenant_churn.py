"""Creating and deleting tenants leaves no memory, descriptors or files behind.

MARMOT_TENANTS sets the number of tenants. The use of each process at the end is
compared with its use after a tenth of them.
"""

import contextlib
import os
import pathlib
import subprocess
import sys
import time

import marmot
import tenants
from case import Case
from methods import SUPERVISED

TENANTS = int(os.environ.get("MARMOT_TENANTS", "20000"))
FLAGS = ["-saved-keep", "1s", "-max-log-entries", 64]
PROGRAM = """
import os, sqlite3, sys
from concurrent.futures import ThreadPoolExecutor
def tenant(number):
    path = f"{sys.argv[1]}-{number}.db"
    db = sqlite3.connect(path, timeout=60, isolation_level=None)
    db.executescript("CREATE TABLE t(a); INSERT INTO t VALUES(1)")
    db.close()
    os.remove(path)
with ThreadPoolExecutor(4) as pool:
    for line in sys.stdin:
        for _ in pool.map(tenant, range(*map(int, line.split()))):
            pass
        print(os.getpid(), flush=True)
"""
BATCH = 100
# The supervisor releases a closed database within 4 s.
SETTLE_S = 6


def use_of(pid):
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return {
        "memory": int(status.split("VmRSS:")[1].split()[0]),
        "descriptors": len(os.listdir(f"/proc/{pid}/fd")),
    }


def supervisor_of(folder):
    """The supervisor is the process of `marmot run` that receives the system calls."""
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if str(folder).encode() in (process / "cmdline").read_bytes() and any(
                "seccomp" in os.readlink(fd) for fd in (process / "fd").iterdir()
            ):
                return int(process.name)
    raise AssertionError("marmot run has no supervisor")


class Churn(Case):
    def churn(self, program, first, last):
        for start in range(first, last, BATCH):
            print(start, min(start + BATCH, last), file=program.stdin, flush=True)
            pid = int(program.stdout.readline())
            if start % (TENANTS // 10) == 0:
                print(f"     {start} of {TENANTS} tenants", flush=True)
        time.sleep(SETTLE_S)
        return pid

    def measure(self, cluster, pid):
        uses = {"program": use_of(pid), "supervisor": use_of(supervisor_of(cluster.folder))}
        for node in cluster.nodes:
            files = sum(1 for _ in node.folder.rglob("*"))
            uses[f"node {node.id}"] = {**use_of(node.process.pid), "files": files}
        return {f"{who} {what}": n for who, use in uses.items() for what, n in use.items()}

    def check(self, via):
        cluster = tenants.cluster(3, flags=FLAGS)
        self.addCleanup(cluster.close)
        for node in cluster.nodes:
            node.start("-changes", node.folder / "changes")
        for node in cluster.nodes:
            node.wait_ready()
        command = [*via, sys.executable, "-c", PROGRAM, tenants.folder(cluster[1]) / "tenant"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with marmot.spawn(command, env=marmot.environment(False), **pipes) as program:
            early = self.measure(cluster, self.churn(program, 0, TENANTS // 10))
            late = self.measure(cluster, self.churn(program, TENANTS // 10, TENANTS))
        for name, value in early.items():
            print(f"     {name}: {value} -> {late[name]}")
        self.assertEqual([name for name, value in early.items() if late[name] > 1.1 * value], [])

    def test_a_program_with_the_library(self):
        self.check([marmot.MARMOT, "run", "--"])

    def test_a_program_that_only_the_supervisor_serves(self):
        self.check(SUPERVISED)
