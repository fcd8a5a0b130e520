"""-changes: every changed row as a line, whatever dies."""

import json
import os
import random
import subprocess
import threading
import time
import urllib.error

import lines
import marmot
from small_disk import SmallDisk

from pane import placed_leaders, status, stream

# How long nodes die under load, and how.
SECONDS = float(os.environ.get("MARMOT_KILL_SECONDS", "4"))
SEED = int(os.environ.get("MARMOT_KILL_SEED", "0")) or random.randrange(1, 10**6)


class Changes(lines.LinesCase):
    def changes_cluster(self, n=3):
        cluster = self.cluster(n, start=False)
        for node in cluster.nodes:
            self.start(node)
        for node in cluster.nodes:
            node.wait_ready()
        return cluster

    def load(self, cluster, node, seed, until):
        """Random transactions, again after each error."""
        while time.monotonic() < until:
            session = marmot.Session(node.path(), busy_ms=3000)
            try:
                while time.monotonic() < until:
                    seed += 1
                    session.call("random", seed=seed, count=5)
            except marmot.SqlError:
                pass
            session.close()

    def disturb(self, cluster, chance):
        """One node is killed, and sometimes away for longer than the logs reach;
        or another one leads."""
        node = chance.choice(cluster.nodes)
        if chance.random() < 0.3:
            marmot.run(
                [marmot.MARMOT, "move", 0, node.id, "-pane", f"localhost:{node.pane}"]
            )
            return
        node.kill()
        time.sleep(chance.choice((0, 0, 3)))
        self.start(node).wait_ready()

    @marmot.expensive
    def test_lines_make_the_same_database_whatever_happens(self):
        """Writers on all nodes, of which one after the other is killed, away or
        the leader."""
        # The replay needs every event, and a minute of writes can exceed the default.
        flags = "-max-log-entries", 32, "-changes-keep", "64GiB"
        cluster = self.cluster(3, start=False, flags=flags)
        for node in cluster.nodes:
            self.start(node)
        # A write before the node has started is imported, and has no events.
        for node in cluster.nodes:
            node.wait_ready()
        cluster.session(1, busy_ms=20000).sql("CREATE TABLE first(a)")
        self.assertSamePages(cluster)
        until = time.monotonic() + SECONDS
        writers = [
            threading.Thread(
                target=self.load, args=(cluster, node, SEED + node.id * 1000, until)
            )
            for node in cluster.nodes
        ]
        for writer in writers:
            writer.start()
        chance, times = random.Random(SEED), 0
        while time.monotonic() < until:
            time.sleep(chance.random() * 0.4)
            self.disturb(cluster, chance)
            times += 1
        for writer in writers:
            writer.join()
        self.writes(cluster.session(1), "CREATE TABLE IF NOT EXISTS last(a)")
        told, steps = self.check_replay(cluster)
        print(
            f"     changes: seed {SEED}, {times} disturbances, {told} lines, "
            f"{steps} images",
            flush=True,
        )

    def test_a_node_that_starts_late_has_the_first_events(self):
        """It may read the transaction before it learns the cluster's id."""
        cluster = self.cluster(3, start=False)
        for node in cluster.nodes[:2]:
            self.start(node).wait_log("started")
        self.writes(cluster.session(1, busy_ms=20000), "CREATE TABLE first(a)")
        self.start(cluster[3]).wait_ready()
        self.check_replay(cluster)

    def test_commits_go_on_where_no_line_can_be_written(self):
        """The lines say afterwards what is missing; what is skipped never
        shows."""
        cluster = self.cluster(1, start=False)
        node, session = cluster[1], None
        blocked = node.folder / "changes" / "main"
        blocked.parent.mkdir()
        blocked.write_text("no folder")
        self.start(node, "-changes-skip", "*.secret").wait_ready()
        session = cluster.session(1)
        session.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, secret, a)")
        session.sql("INSERT INTO t VALUES(1, 'never', 'unseen')")
        node.wait_log(r"changes_lost .*main: ")
        blocked.unlink()
        marmot.eventually(lambda: list(blocked.glob("*.jsonl")))
        session.sql("UPDATE t SET secret = 'not this', a = 'seen'")
        session.sql("UPDATE t SET secret = 'nor that'")
        told = lines.read(node)
        self.assertEqual([line["op"] for line in told], ["gap", "u", "none"])
        self.assertEqual(
            (told[0]["source"]["since"], told[0]["source"]["txid"]), (0, 2)
        )
        self.assertEqual(told[1]["after"], {"id": 1, "a": "seen"})
        status = marmot.run(
            [marmot.MARMOT, "status", "-json", "-pane", f"localhost:{node.pane}"]
        )
        self.assertEqual(
            json.loads(status.stdout)["databases"][0]["changes"],
            {"txid": 4, "lines": 1, "lost": 0},
        )

    def test_skipped_columns_stay_skipped_after_renames_and_a_restart(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        flags = ("-changes-skip", "main.users.pw", "-changes-skip=typo.users")
        self.start(node, *flags).wait_ready()
        session = cluster.session(1)
        session.sql("CREATE TABLE users(id INTEGER PRIMARY KEY, pw)")
        session.sql("ALTER TABLE users RENAME TO people")
        session.sql("ALTER TABLE people RENAME pw TO secret")
        node.wait_log("changes_skip_unmatched .*typo.users")
        pane = f"localhost:{node.pane}"
        done = marmot.run([marmot.MARMOT, "rename", "main", "shop", "-pane", pane])
        self.assertEqual(done.returncode, 0, done.stdout)
        session.sql("INSERT INTO people VALUES(1, 'hidden')")
        cluster.close_sessions()
        node.stop()
        self.start(node, *flags).wait_ready()
        cluster.session(1).sql("INSERT INTO people VALUES(2, 'hidden')")
        rows = [e["after"] for e in lines.read(node, "shop") if e["op"] == "c"]
        self.assertEqual(rows, [{"id": 1}, {"id": 2}])

    def test_a_full_disk_keeps_no_commit_waiting(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        disk = SmallDisk(node.folder / "changes", "3m")
        self.addCleanup(disk.close)
        self.start(node).wait_ready()
        session = cluster.session(1)
        session.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, a)")
        session.sql("INSERT INTO t(a) VALUES('told')")
        disk.fill()
        for _ in range(20):
            session.sql("INSERT INTO t(a) VALUES(hex(randomblob(5000)))")
        node.wait_log("changes_lost .*No space left")
        self.assertEqual(session.value("SELECT count(*) FROM t"), 21)
        disk.free()
        marmot.eventually(lambda: lines.read(node)[-1]["op"] == "gap")
        session.sql("INSERT INTO t(a) VALUES('seen')")
        told = lines.read(node)
        upto = 0
        for source in (line["source"] for line in told):
            self.assertEqual(source.get("since", source["txid"] - 1), upto)
            upto = source["txid"]
        self.assertGreater(sum(line["op"] == "gap" for line in told), 0)
        self.assertEqual(told[-1]["after"], {"id": 22, "a": "seen"})

    def test_a_folder_that_cannot_be_used_is_named(self):
        cluster = self.cluster(1, start=False)
        cluster[1].start("-changes", "/dev/null/changes")
        cluster[1].wait_log("-changes /dev/null/changes: .*directory")

    def test_change_events_can_be_followed_from_any_node(self):
        """By `marmot changes`, from where it was left, and by a browser."""
        cluster = self.changes_cluster(2)
        placed_leaders(cluster[1])  # A change of leader can add an empty transaction.
        session = cluster.session(1)
        session.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, a)")
        session.sql("INSERT INTO t VALUES(1, 'a\nb')")
        self.assertSamePages(cluster)
        first = self.changes(cluster[1])
        self.assertEqual([line["op"] for line in first], ["schema", "c"])
        self.assertEqual(first[1]["after"], {"id": 1, "a": "a\nb"})
        follower = marmot.spawn(
            [
                marmot.MARMOT,
                "changes",
                "main",
                "-after",
                1,
                "-follow",
                "-pane",
                f"localhost:{cluster[2].pane}",
            ],
            stdout=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(follower.stdout.close)
        self.addCleanup(follower.wait)
        self.addCleanup(follower.kill)
        self.assertEqual(json.loads(follower.stdout.readline())["op"], "c")
        session.sql("DELETE FROM t")
        line = json.loads(follower.stdout.readline())
        self.assertEqual((line["op"], line["source"]["txid"]), ("d", 3))
        self.assertEqual(self.changes(cluster[1], "-after", 3), [])
        with stream(cluster[2], "/changes/main", {"Last-Event-ID": "2"}, 10) as events:
            self.assertEqual(events.headers["Content-Type"], "text/event-stream")
            seen = [events.readline() for _ in range(5)]
        history = line["source"]["history"]
        self.assertIn(b'data: {"op":"d"', seen[2])
        self.assertEqual(seen[3:], [f"id: {history}:3\n".encode(), b"\n"])
        self.assertEqual(len(self.changes(cluster[1], "-after", f"{history}:2")), 1)
        self.assertEqual(len(self.changes(cluster[1], "-after", "2:9c1f03")), 1)

    def test_who_gets_a_line_finds_its_row(self):
        """On the node that was asked, also when the row was written there."""
        cluster = self.changes_cluster(2)
        session = cluster.session(1)
        session.sql("CREATE TABLE t(id INTEGER PRIMARY KEY)")
        readers = [marmot.Session(node.path()) for node in cluster.nodes]
        missing = []

        def look(node, reader):
            with stream(node, "/changes/main?after=1") as events:
                for event in events:
                    if event.startswith(b"data: "):
                        row = json.loads(event[6:])["after"]["id"]
                        if not reader.value("SELECT count(*) FROM t WHERE id = ?", row):
                            missing.append((node.id, row))
                        if row == 300:
                            return

        lookers = [
            threading.Thread(target=look, args=pair)
            for pair in zip(cluster.nodes, readers, strict=True)
        ]
        for looker in lookers:
            looker.start()
        for row in range(1, 301):
            session.sql("INSERT INTO t VALUES(?)", row)
        for looker in lookers:
            looker.join()
        for reader in readers:
            reader.close()
        self.assertEqual(missing, [])

    def test_some_tables_are_followed_alone(self):
        """Who connects again behind the last id has missed nothing."""
        cluster = self.changes_cluster(1)
        session = cluster.session(1)
        for name in ("orders", "order items", "b"):
            session.sql(f'CREATE TABLE "{name}"(a)')
            session.sql(f'INSERT INTO "{name}" VALUES(1)')
        told = self.changes(cluster[1], "-tables", "main.ORDER *,b", "-after", 2)
        self.assertEqual(
            [(line["op"], line["source"]["table"]) for line in told],
            [
                ("schema", "order items"),
                ("c", "order items"),
                ("schema", "b"),
                ("c", "b"),
            ],
        )
        self.assertEqual(self.changes(cluster[1], "-tables", "none"), [])
        path = "/changes/main?after=0&tables="
        with stream(cluster[1], f"{path}orders", timeout=10) as events:
            seen = [events.readline() for _ in range(10)]
        history = told[0]["source"]["history"]
        self.assertEqual(seen[-2:], [f"id: {history}:6\n".encode(), b"\n"])
        with self.assertRaises(urllib.error.HTTPError) as refused:
            stream(cluster[1], path, timeout=10)
        self.assertEqual(refused.exception.code, 400)
        refused.exception.close()

    def test_text_stays_text(self):
        """Whatever names and rows hold, in any encoding, on every way to a
        reader."""
        cluster = self.changes_cluster(1)
        session = cluster.session(1)
        session.sql("PRAGMA encoding = 'UTF-16be'")
        texts = ["\"'\\", "\r\n\nid: 7\n\ndata: x", "\x00\x01\x1f\x7f", "\u2028😀é", ""]
        names = ['a"b', "c,\n", "é\\"]
        for name in names:
            columns = ", ".join(lines.quoted(f"{name} {i}") for i in range(len(texts)))
            session.sql(f"CREATE TABLE {lines.quoted(name)}({columns}, bad)")
            session.sql(
                f"INSERT INTO {lines.quoted(name)} VALUES(?, ?, ?, ?, ?, "
                "CAST(x'd800' AS TEXT))",
                *texts,
            )
        told = self.changes(cluster[1])
        with stream(cluster[1], "/changes/main?after=0") as events:
            seen = [events.readline() for _ in range(2 + 3 * 2 * len(names))]
        data = [event[6:] for event in seen if event.startswith(b"data: ")]
        self.assertEqual([json.loads(event) for event in data], told)
        for name, line in zip(names, told[1::2], strict=True):
            self.assertEqual(line["source"]["table"], name)
            self.assertEqual(list(line["after"].values())[:-1], texts)
            self.assertEqual(line["base64"], ["bad"])
        chosen = self.changes(cluster[1], "-tables", 'A"b,é\\')
        self.assertEqual(chosen, told[:2] + told[4:])

    def test_who_comes_from_another_history_is_told(self):
        """Its txids mean other transactions: that must not pass in silence."""
        cluster = self.changes_cluster(1)
        node = cluster[1]
        cluster.session(1).script("CREATE TABLE t(a); INSERT INTO t VALUES(1)")
        history = self.changes(node)[0]["source"]["history"]
        follower = self.ask_changes(node, "-after", f"{history}:1")
        self.assertEqual(follower.returncode, 0)
        cluster.close_sessions()
        node.stop()
        done = marmot.run(
            [marmot.MARMOT, "recover", "-raft-path", node.raft, "-node-id", 1, "-yes"]
        )
        self.assertEqual(done.returncode, 0, done.stdout)
        self.start(node).wait_ready()
        marmot.eventually(lambda: self.ask_changes(node, "-after", 2).returncode == 0)
        refused = self.ask_changes(node, "-after", f"{history}:1")
        self.assertEqual(refused.returncode, 1)
        self.assertIn("another history now. Download", refused.stdout)

    def changes(self, node, *flags):
        done = self.ask_changes(node, *flags)
        self.assertEqual(done.returncode, 0, done.stdout)
        return [json.loads(line) for line in done.stdout.split("\n")[:-1]]

    def ask_changes(self, node, *flags):
        pane = f"localhost:{node.pane}"
        return marmot.run([marmot.MARMOT, "changes", "main", "-pane", pane, *flags])

    def check_lock_during_snapshot(self, seconds):
        """Returns True if the node took the snapshot before the lock ended."""
        cluster, session = self.image_cluster()
        session.call("random", seed=2, count=40)
        self.assertSamePages(cluster)
        holder = cluster.session(3, busy_ms=20000)
        holder.sql("CREATE TABLE held(a)")
        holder.sql("BEGIN IMMEDIATE")
        cluster[3].kill()
        for i in range(60):
            self.writes(session, f"INSERT INTO held VALUES({i})")
        self.wait_compacted(cluster)
        self.start(cluster[3]).wait_log("a program still holds a lock")

        def applied(node):
            return max(group["applied"] for group in status(node)["groups"])

        goal = applied(cluster[1])
        taken = marmot.eventually(lambda: applied(cluster[3]) >= goal, seconds, 0.5)
        holder.sql("ROLLBACK")
        cluster[3].wait_log("image_installed")
        self.assertNotIn("unknown_state", cluster[3].log())
        self.check_replay(cluster)
        return taken

    def test_a_snapshot_waits_for_a_file_that_is_locked_briefly(self):
        self.assertFalse(self.check_lock_during_snapshot(2))

    def test_a_file_that_stays_locked_does_not_hold_up_its_shard(self):
        self.assertTrue(self.check_lock_during_snapshot(60))

    def test_a_locked_file_is_recognized_at_the_last_local_snapshot(self):
        flags = ("-max-log-entries", 16, "-shards", 1)
        cluster = self.cluster(3, databases=("main", "other"), flags=flags)
        holder = cluster.session(3, busy_ms=20000)
        holder.sql("CREATE TABLE held(a)")
        other = cluster.session(3, "other", busy_ms=20000)
        for i in range(40):
            other.sql(f"CREATE TABLE t{i}(a)")
        self.wait_compacted(cluster, followers=[cluster[3]])
        holder.sql("BEGIN IMMEDIATE")
        cluster[3].kill()
        session = cluster.session(1, busy_ms=20000)
        for i in range(60):
            self.writes(session, f"INSERT INTO held VALUES({i})")
        self.wait_compacted(cluster)
        cluster[3].start().wait_log("a program still holds a lock")

        def applied(node):
            return status(node)["groups"][0]["applied"]

        goal = applied(cluster[1])
        self.assertTrue(marmot.eventually(lambda: applied(cluster[3]) >= goal, 60, 0.5))
        holder.sql("ROLLBACK")
        cluster[3].wait_log("image_installed db=main")
        self.assertNotIn("unknown_state", cluster[3].log())

    def test_an_image_is_told_as_one_step(self):
        """A node that was away for longer than the logs reach. Whoever comes to it
        with a state of between has a gap."""
        cluster, session = self.image_cluster()
        cluster[3].stop()
        session.call("random", seed=2, count=60)
        since, txid = self.check_image(cluster, session)
        self.assertGreater(txid - since, 16)
        self.assertNotEqual(self.changes(cluster[3], "-after", since)[0]["op"], "gap")
        # The change of leader after node 3 returns can add an empty transaction.
        gap, *empty, last = self.changes(cluster[3], "-after", since + 3)
        self.assertLessEqual({line["op"] for line in empty}, {"none"})
        self.assertEqual(
            (gap["op"], gap["source"]["since"], gap["source"]["txid"]),
            ("gap", since + 3, txid),
        )
        self.assertEqual(last["source"]["table"], "last")
