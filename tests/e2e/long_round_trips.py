"""What a write costs in round trips, with three voters 20 ms apart each way.

This prints one figure for each workload, and checks only that no row is lost.
$MARMOT_WRITES (12) sets the size, and $MARMOT_READ_YOUR_WRITES (never) that flag.
"""

import os
import statistics
import threading
import time

import marmot
from case import ROWS, Case
from relay import Relay

import pane

ROUND_TRIP = 0.04
WRITES = int(os.environ.get("MARMOT_WRITES", "12"))
INSERT = "INSERT INTO rows VALUES('a', 1)"


class RoundTrips(Case):
    def write(self, session):
        begun = time.monotonic()
        session.sql(INSERT)
        self.costs.append((time.monotonic() - begun) / ROUND_TRIP)

    def paced(self, name, sessions, pause):
        first = len(self.costs)
        for i in range(WRITES):
            time.sleep(pause)
            self.write(sessions[i % len(sessions)])
        median = statistics.median(self.costs[first:])
        print(f"{name}, every {pause} s: {median:.2f} round trips")

    def busy(self, cluster, per_node):
        sessions = [cluster.session(i % 3 + 1) for i in range(3 * per_node)]
        for session in sessions:
            session.sql("SELECT count(*) FROM rows")
        first, begun = len(self.costs), time.monotonic()

        def write(session):
            while time.monotonic() < begun + WRITES / 2:
                self.write(session)

        threads = [threading.Thread(target=write, args=(s,)) for s in sessions]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        costs = self.costs[first:]
        rate = len(costs) * ROUND_TRIP / (time.monotonic() - begun)
        print(f"{per_node} busy on each node: {rate:.2f} commits per round trip, "
              f"longest wait {max(costs):.1f}")

    def test_the_cost_of_each_workload(self):
        mode = os.environ.get("MARMOT_READ_YOUR_WRITES", "never")
        flags = ("-shards", "1", "-read-your-writes", mode)
        cluster = self.cluster(3, start=False, flags=flags)
        relay = Relay(cluster)
        self.addCleanup(relay.close)
        relay.delay = dict.fromkeys((1, 2, 3), ROUND_TRIP / 2)
        marmot.make_database(cluster[1].path(), ROWS)
        cluster.start()
        self.assertTrue(marmot.eventually(lambda: pane.leaders(cluster[1])[0] == 1))
        sessions = [cluster.session(i) for i in (1, 2, 3)]
        self.writes(sessions[0], INSERT)
        self.costs = []
        self.paced("at the leader", sessions[:1], 0.1)
        for name, these in ("at a follower", sessions[1:2]), ("in turn", sessions):
            self.paced(name, these, 0.1)
            self.paced(name, these, 1.5)
        self.busy(cluster, 1)
        self.busy(cluster, 4)
        self.assertSees(cluster[3], [(len(self.costs) + 1,)],
                        "SELECT count(*) FROM rows")
