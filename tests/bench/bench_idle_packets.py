#!/usr/bin/python3
"""Prints the TCP packets a second of an idle cluster with three voters.

    tests/bench/bench_idle_packets.py REPLICAS...

The nodes have the settings of `marmot join`. MARMOT_BUILD selects another build."""

import pathlib
import re
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

import marmot

SETTLE_S, MEASURE_S = 35, 20


def packets(cluster):
    """Returns the segments that all nodes have sent, with acknowledgements."""
    pids = {str(node.process.pid) for node in cluster.nodes}
    sockets = subprocess.run(["ss", "-HOtinp"], capture_output=True, text=True, check=True).stdout
    return sum(int(sent) for pid, sent in re.findall(r"pid=(\d+).*? segs_out:(\d+)", sockets) if pid in pids)


def connections_lost(cluster):
    return sum(node.log().count(" peer_down ") for node in cluster.nodes)


def measure(replicas):
    cluster = marmot.Cluster(3, databases=(), replicas=replicas)
    try:
        marmot.make_database(cluster[1].folder / "data/main.db", "CREATE TABLE t(x)")
        for node in cluster.nodes:
            data = node.folder / "data"
            data.mkdir(exist_ok=True)
            node.start("-db-dir", data, "-unconnected-dir", data, "-write-through")
        for node in cluster.nodes:
            node.wait_log(r"\bready db=main", 120)
        time.sleep(SETTLE_S)
        lost_before, before, began = connections_lost(cluster), packets(cluster), time.monotonic()
        time.sleep(MEASURE_S)
        rate = (packets(cluster) - before) / (time.monotonic() - began)
        lost = connections_lost(cluster) - lost_before
        print(f"{replicas} replicas: {rate:.0f} packets a second, {lost} connections lost", flush=True)
    finally:
        cluster.close()


if __name__ == "__main__":
    for count in sys.argv[1:]:
        measure(int(count))
