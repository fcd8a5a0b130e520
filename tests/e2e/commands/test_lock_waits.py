"""A long wait for the write lock shows in the log, the status and the metrics."""

import json
import os
import pty
import re
import signal
import subprocess
import threading
import time

import marmot
from case import Case

import pane

INSERT = "INSERT INTO rows VALUES('late', 1)"


def waits(node):
    """Returns the seconds in each of the three histograms."""
    text = pane.ask(node, "/metrics").body.decode()
    return {name: float(value) for name, value in re.findall(r"marmot_(\w+)_wait_seconds_sum (\S+)", text)}


def holders(node):
    return [(t["database"], t["node"], t["program"].split(" (")[0]) for t in transactions(node)]


def transactions(node):
    return pane.status(node)["overview"]["long_transactions"]


def lines(node):
    """Returns the fields of each lock_wait line."""
    found = re.findall(r" lock_wait (.*)", node.log())
    return [{k: v.strip('"') for k, v in re.findall(r'(\w+)=("[^"]*"|\S+)', line)} for line in found]


class LockWaits(Case):
    def hold(self, cluster, node_id, name="main"):
        holder = cluster.session(node_id, name, busy_ms=60000)
        holder.sql("BEGIN IMMEDIATE")
        return holder

    def block(self, cluster, node_id, name="main", **options):
        """Returns a session whose INSERT is waiting in the node's queue."""
        waiter = cluster.session(node_id, name, busy_ms=60000, **options)
        waiter.send("sql", sql=INSERT, parameters=())

        def is_waiting():
            rows = pane.status(cluster[node_id])["databases"]
            return any(row["name"] == name and row["writing"]["waiting"] for row in rows)

        self.assertBecomes(is_waiting, True)
        return waiter

    def logged(self, node, session):
        def find():
            return [line for line in lines(node) if line["program"].startswith(f"pid {session.process.pid} ")]

        self.assertTrue(marmot.eventually(find), node.log())
        return max(find(), key=lambda line: float(line["seconds"]))

    def test_a_writer_that_another_host_blocks_for_five_seconds(self):
        cluster = self.rows_cluster(3, replicas=1)
        holder = self.hold(cluster, 1)
        before, pid = waits(cluster[2]), f"pid {holder.process.pid}"
        waiter = self.block(cluster, 2)
        end = time.monotonic() + 5
        for node in cluster.nodes:
            self.assertBecomes(lambda n=node: holders(n), [("main", 1, pid)])
        shown = pane.command("status", node=cluster[2]).stdout
        self.assertRegex(shown, rf"HELD-FOR\nmain +\S*1\S* +{pid} \(python.*\) +\d+\.\d s\n")
        why = pane.status(cluster[2])["databases"][0]["writing"]["locked_why"]
        self.assertRegex(why, rf"^{pid} \(python.*\) on node 1 is writing$")
        time.sleep(max(0, end - time.monotonic()))
        holder.sql("COMMIT")
        waiter.receive()

        line = self.logged(cluster[2], waiter)
        self.assertRegex(f"{line['db']}, {line['holder']}, {line['host']}", rf"^main, {pid} .*, node 1 \(")
        self.assertGreaterEqual(float(line["seconds"]), 5)
        self.assertGreaterEqual(float(line["held_seconds"]), 4.5)
        grown = {name: value - before[name] for name, value in waits(cluster[2]).items()}
        self.assertAlmostEqual(grown["lock"], float(line["seconds"]), delta=0.2)
        self.assertLess(grown["majority"] + grown["visibility"], grown["lock"] / 2)
        for node in cluster.nodes:
            self.assertBecomes(lambda n=node: holders(n), [])

    def test_a_writer_that_gives_up_is_logged_while_the_lock_is_still_held(self):
        cluster = self.rows_cluster(1)
        holder, waiter = self.hold(cluster, 1), cluster.session(1, busy_ms=3000)
        self.assertRefused(waiter, INSERT)
        line = self.logged(cluster[1], waiter)
        self.assertIn(f"pid {holder.process.pid} ", line["holder"])

    def test_a_slow_majority_is_not_counted_as_a_wait_for_the_lock(self):
        cluster = self.rows_cluster(3)
        writer = self.hold(cluster, 1)
        writer.sql(INSERT)
        before = waits(cluster[1])
        for node in cluster[2], cluster[3]:
            node.process.send_signal(signal.SIGSTOP)
            resume = threading.Timer(1.5, node.process.send_signal, [signal.SIGCONT])
            resume.start()
            self.addCleanup(resume.join)
        writer.sql("COMMIT")
        after = waits(cluster[1])
        self.assertEqual(after["lock"], before["lock"])
        self.assertGreater(after["majority"] - before["majority"], 0.5)
        total = re.search(r"marmot_commit_seconds_sum (\S+)", pane.ask(cluster[1], "/metrics").body.decode())
        self.assertAlmostEqual(after["majority"] + after["visibility"], float(total[1]), places=4)

    def test_many_waits_take_few_lines_and_status_lists_the_oldest(self):
        names = [f"db{i}" for i in range(12)]
        cluster = self.cluster(1, databases=names)
        held = []
        for name in names:
            self.writes(cluster.session(1, name), "CREATE TABLE rows(a, b)")
            held.append((self.hold(cluster, 1, name), self.block(cluster, 1, name)))
        time.sleep(1.5)
        self.assertEqual([t["database"] for t in transactions(cluster[1])], names[:10])
        began = time.monotonic()
        for holder, waiter in held:
            holder.sql("COMMIT")
            waiter.receive()
        self.assertBecomes(lambda: len(lines(cluster[1])) >= 5, True)
        time.sleep(1.5)
        periods = 2 + (time.monotonic() - began) // 10
        self.assertLessEqual(len(lines(cluster[1])), 5 * periods)

    def test_a_mixed_cluster_works_and_names_what_it_can(self):
        cluster = self.cluster(3, start=False)
        cluster[3].program = marmot.RELEASE / "marmot"
        cluster.start()
        self.writes(cluster.session(1), "CREATE TABLE rows(a, b)")
        for holding, waiting, key in (1, 3, None), (3, 2, "why"), (1, 2, "holder"):
            holder, waiter = self.hold(cluster, holding), self.block(cluster, waiting)
            time.sleep(2)
            self.assertEqual(pane.command("status", node=cluster[3]).returncode, 0)
            holder.sql("COMMIT")
            waiter.receive()
            if key:
                self.assertIn(key, self.logged(cluster[waiting], waiter))
        self.assertNotIn("bad_message", cluster[3].log())
        self.assertSamePages(cluster)


class Watch(Case):
    def watch(self, node, *flags, stdout=subprocess.PIPE):
        command = [marmot.MARMOT, "status", "-watch", *flags, "-pane", f"127.0.0.1:{node.pane}"]
        process = self.enterContext(marmot.spawn(command, stdout=stdout, stderr=subprocess.STDOUT, text=True))
        self.addCleanup(process.kill)
        watchdog = threading.Timer(120, process.kill)  # It ends a wait for output.
        watchdog.start()
        self.addCleanup(watchdog.cancel)
        return process

    def expect(self, output, pattern):
        self.assertTrue(any(re.search(pattern, line) for line in output), pattern)

    def test_it_shows_a_holder_outlasts_the_node_and_ends_with_its_reader(self):
        cluster = self.rows_cluster(1)
        watch = self.watch(cluster[1])
        self.expect(watch.stdout, r"^==== \d\d:\d\d:\d\d ====$")
        with marmot.Session(cluster[1].path()) as holder:
            holder.sql("BEGIN IMMEDIATE")
            self.expect(watch.stdout, rf"^main .*pid {holder.process.pid} ")
        cluster[1].stop()
        self.expect(watch.stdout, "^marmot: ")
        cluster[1].start()
        self.expect(watch.stdout, "^nodes: 1 of 1")
        watch.stdout.close()
        self.assertEqual(watch.wait(marmot.DEADLINE), 0)

    def test_a_terminal_is_redrawn_and_json_stays_plain(self):
        cluster = self.rows_cluster(1)
        for flags in (), ("-json",):
            screen, terminal = pty.openpty()
            output = self.enterContext(open(screen, encoding="utf-8"))
            self.watch(cluster[1], *flags, stdout=terminal)
            os.close(terminal)
            for _ in range(2):
                if flags:
                    self.assertIn("overview", json.loads("".join(iter(output.readline, "}\n")) + "}"))
                else:
                    self.expect(output, r"^\x1b\[H\x1b\[J==== ")

    def test_a_usage_error_ends_it(self):
        done = pane.command("status", "-watch", "a", "b", node=self.rows_cluster(1)[1])
        self.assertEqual(done.returncode, 2, done.stdout)
