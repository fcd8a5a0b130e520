"""Publishers of idle databases fall asleep after some seconds."""

import json
import time

import marmot
import tenants
from marmot import eventually
from tenants import Tenants

import pane

ASLEEP = 8  # seconds; the node needs 5 and a tick

PROGRAM = """
import json, sys
for line in sys.stdin:
    event = json.loads(line)
    source = event["source"]
    if event["op"] == "c":
        with open(sys.argv[1], "a") as out:
            print(json.dumps(event["after"]["a"]), file=out)
    if source["row"] + 1 == source["rows"]:
        print(source["txid"], flush=True)
"""


class Sleeping(Tenants):
    def test_one_node_publishes_after_a_sleep_and_another_after_its_death(self):
        cluster = tenants.cluster(3)
        self.addCleanup(cluster.close)
        program, out = cluster.folder / "program.py", cluster.folder / "out"
        program.write_text(PROGRAM)
        out.touch()
        tenants.make_files(cluster[1], 2)
        for node in cluster.nodes:
            node.start("-changes", node.folder / "changes",
                       "-publish", f"exec:python3 {program} {out}")
        expected = []

        def commit(node, name, value):
            with marmot.Session(tenants.path(node, name)) as session:
                self.writes(session, f"INSERT INTO t VALUES({value})")
            expected.append(value)
            self.assertTrue(eventually(lambda: len(delivered()) >= len(expected)))
            time.sleep(ASLEEP)
            self.assertEqual(delivered(), expected)

        def delivered():
            return [json.loads(line) for line in out.read_text().splitlines()]

        for node in cluster.nodes:
            self.assertReady(node, 2)
        cluster[1].wait_log(" publishing db=t1.db ")
        time.sleep(ASLEEP)
        commit(cluster[3], "t0", 1)
        self.assertEqual({s["node"] for s in pane.status(cluster[3])["sinks"]}, {1})
        commit(cluster[2], "t0", 2)
        self.assertNotIn(" publishing ", cluster[2].log() + cluster[3].log())
        cluster[1].kill()
        commit(cluster[3], "t0", 3)
        self.assertNotIn(" publishing ", cluster[3].log())
