"""Many databases in -db-dir: what an idle one costs, and the limits."""

import http.server
import json
import os
import re
import resource
import threading
import time

import marmot
import tenants
from marmot import eventually
from tenants import Tenants

import pane


def warnings(node):
    return "\n".join(pane.status(node)["health"]["warnings"])


def resident_indexes(node):
    """Returns the resident KiB of each -shm that the node maps."""
    with open(f"/proc/{node.process.pid}/smaps") as smaps:
        found = re.findall(r"\.db-shm\n.*?Rss: +(\d+)", smaps.read(), re.DOTALL)
    return [int(size) for size in found]


class Idle(Tenants):
    def test_an_idle_database_has_three_descriptors_and_stays_protected(self):
        cluster = self.start(2, 3)

        def open_files(node):
            fds = f"/proc/{node.process.pid}/fd"
            try:
                names = [os.readlink(f"{fds}/{fd}") for fd in os.listdir(fds)]
            except FileNotFoundError:
                return None
            return sorted(os.path.basename(n) for n in names if "/t0.db" in n)

        self.assertEqual(self.insert(cluster[1], "t0"), 1)
        for node in cluster.nodes:  # The third descriptor is the socket.
            self.assertTrue(eventually(
                lambda n=node: open_files(n) == ["t0.db", "t0.db-shm"]),
                open_files(node))
        with marmot.Session(tenants.path(cluster[2], "t0"), preload=False,
                            busy_ms=0) as plain:
            self.assertRefused(plain, "INSERT INTO t VALUES(1)")
        self.assertEqual(self.insert(cluster[2], "t0"), 2)
        self.assertEqual(self.insert(cluster[1], "t0"), 3)

    def test_the_periodic_check_leaves_no_index_in_memory(self):
        node = self.start(1, 3)[1]

        def stays_released():
            before = resident_indexes(node)
            time.sleep(0.6)  # The node checks the files every 250 ms.
            return before == resident_indexes(node) == [0, 0, 0]

        self.assertTrue(eventually(stays_released), resident_indexes(node))


class Limits(Tenants):
    def test_a_new_database_is_refused_and_the_others_keep_working(self):
        cluster = self.start(1, 36, descriptors=256)
        node = cluster[1]
        self.assertIn("will soon be refused", warnings(node))
        with marmot.Session(tenants.path(node, "last")) as session:
            self.writes(session, "CREATE TABLE t(a)")
        done = marmot.cli(tenants.path(node, "extra"), ".log stdout",
                          "CREATE TABLE t(a)")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("limit of 256 open files allows 37", done.stdout)
        self.assertIn("new databases are refused", warnings(node))
        self.assertEqual(pane.ask(node, "/health").status, 200)

        # New files must not take the place of the hosted databases.
        self.assertEqual(node.stop(), 0)
        tenants.make_files(node, 20, first=100)
        self.assertReady(node.start(), 37)
        self.assertEqual(len(re.findall(" not_attached ", node.log())), 20)
        for name in "t0", "t35", "last":
            self.assertEqual(self.insert(node, name), 1)

    def test_a_node_takes_the_missing_databases_when_its_limit_is_raised(self):
        cluster = tenants.cluster(3)
        self.addCleanup(cluster.close)
        cluster.start()
        small, hard = cluster[3], resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.prlimit(small.process.pid, resource.RLIMIT_NOFILE, (128, hard))
        self.assertTrue(eventually(lambda: "allows 0" in warnings(small)))
        tenants.make_files(cluster[1], 5)
        self.assertTrue(eventually(
            lambda: warnings(small).count("is not replicated") == 3))
        self.assertEqual(self.insert(cluster[1], "t4"), 1)
        resource.prlimit(small.process.pid, resource.RLIMIT_NOFILE, (hard, hard))
        self.assertReady(small, 5)
        self.assertEqual(self.insert(small, "t4"), 2)
        self.assertTrue(eventually(lambda: "not replicated" not in warnings(small)))


class Publishing(Tenants):
    def publish(self, count, receiver):
        cluster = tenants.cluster(1)
        self.addCleanup(cluster.close)
        node = cluster[1]
        tenants.make_files(node, count)
        node.start("-changes", node.folder / "changes", "-publish", receiver)
        self.assertReady(node, count)
        return node

    def test_one_process_serves_a_web_server_and_a_refused_tenant_blocks_none(self):
        accepted = []

        class Hook(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                name = self.headers["X-Marmot-Database"]
                refused = int(name[1:-3]) < 8
                if not refused:
                    accepted.extend((name, json.loads(line)["source"]["db"])
                                    for line in body.splitlines())
                self.send_response(500 if refused else 204)
                self.end_headers()

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hook)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        node = self.publish(18, f"http://127.0.0.1:{server.server_port}/")
        for k in range(18):
            self.insert(node, f"t{k}")
        expected = {(f"t{k}.db", f"t{k}.db") for k in range(8, 18)}
        self.assertTrue(eventually(lambda: set(accepted) == expected), accepted)
        self.assertEqual(len(tenants.children(node)), 1)

    def test_a_program_runs_only_for_a_database_with_events(self):
        node = self.publish(3, "exec:echo started $MARMOT_DB >&2; exec cat >/dev/null")
        for k in range(3):
            node.wait_log(f" publishing db=t{k}.db ")
        self.assertEqual(tenants.children(node), [])
        self.insert(node, "t1")
        node.wait_log("publish_output db=t1.db text=started t1.db$")
        self.assertEqual(len(tenants.children(node)), 1)
