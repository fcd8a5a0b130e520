"""Publishing moves between nodes without gaps and without reusing event ids."""

import itertools
import json
import time
import unittest

import lines
import marmot
from receivers import PROGRAM

# Acknowledges late, so that each new publisher repeats some transactions.
LATE = PROGRAM.replace('source["txid"]', 'max(source["txid"] - 4, 0)')


class Holes(lines.LinesCase):
    def test_a_node_with_a_hole_leaves_publishing_to_another(self):
        cluster, session = self.image_cluster()
        away, other = cluster[1], cluster[2]
        away.stop()
        session.kill()
        session = cluster.session(2, busy_ms=20000)
        self.writes(session, "CREATE TABLE missed(a)")
        for i in range(300):
            self.writes(session, f"INSERT INTO missed VALUES({i})")
        self.start(away).wait_log("image_installed")
        self.assertTrue(any("since" in e["source"] for e in lines.read(away)))

        program, out = cluster.folder / "program.py", cluster.folder / "out"
        program.write_text(PROGRAM)
        for node in other, away:
            node.stop()
        for node in away, other:
            self.start(node, "-publish", f"exec:{marmot.PYTHON} {program} {out}")
        self.assertTrue(
            marmot.eventually(lambda: out.exists() and '"a":299}' in out.read_text())
        )
        got = [json.loads(line) for line in out.read_text().split("\n")[:-1]]
        self.assertNotIn("gap", [e["op"] for e in got])
        rows = {
            e["after"]["a"]
            for e in got
            if e["op"] == "c" and e["source"]["table"] == "missed"
        }
        self.assertEqual(rows, set(range(300)))


@unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
class Upgrade(lines.LinesCase):
    def check(self, order):
        cluster = self.cluster(3, start=False)
        program, out = cluster.folder / "program.py", cluster.folder / "out"
        program.write_text(LATE)
        flags = "-publish", f"exec:{marmot.PYTHON} {program} {out}"
        for node in cluster.nodes:
            node.program = marmot.RELEASE / "marmot"
            self.start(node, *flags)
        for node in cluster.nodes:
            node.wait_ready()
        keys = itertools.count(10**6, -1)

        def write(node, seconds):
            with marmot.Session(node.path(), busy_ms=20000) as session:
                self.writes(session, "CREATE TABLE IF NOT EXISTS t(k TEXT PRIMARY KEY)")
                for _ in range(10 * seconds):
                    self.writes(session, f"INSERT INTO t VALUES({next(keys)})")
                    self.writes(session, "UPDATE t SET k = -k WHERE k NOT LIKE '-%'")
                    time.sleep(0.1)

        write(cluster[1], 5)
        for node in map(cluster.__getitem__, order):
            node.stop()
            write(cluster[node.id % 3 + 1], 5)
            node.program = marmot.MARMOT
            self.start(node, *flags).wait_ready()
            write(node, 6)
        last = f'"txid":{lines.read(node)[-1]["source"]["txid"]},'
        self.assertTrue(marmot.eventually(lambda: last in out.read_text()))
        seen = {}
        for event in map(json.loads, out.read_text().split("\n")[:-1]):
            del event["ts_ms"]
            place = event["source"]["txid"], event["source"]["row"]
            self.assertEqual(seen.setdefault(place, event), event)
        txids = {txid for txid, _ in seen}
        self.assertEqual(txids, set(range(1, max(txids) + 1)))

    def test_ids_keep_their_meaning_if_the_publisher_is_upgraded_first(self):
        self.check([1, 2, 3])

    def test_ids_keep_their_meaning_if_the_publisher_is_upgraded_last(self):
        self.check([3, 2, 1])
