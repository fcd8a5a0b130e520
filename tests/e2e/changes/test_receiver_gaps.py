"""A receiver gets its events or a gap after drops, renames, failures and stops."""

import json

import marmot
from receivers import PROGRAM, ReceiverCase, story

import pane

ROW = "CREATE TABLE t(a); INSERT INTO t VALUES('{}')"

# Like a receiver that takes a copy after a gap, this one needs the database.
NEEDS_DATABASE = PROGRAM.replace(
    "out.write(line)", """assert '"gap"' not in line or os.stat(sys.argv[2]).st_size
        out.write(line)"""
)


class Drops(ReceiverCase):
    def test_a_deleted_or_replaced_database_ends_with_a_gap(self):
        hooks = plain, filtered, strict = self.hook(), self.hook(), self.hook()
        urls = plain.url, f"{filtered.url}?tables=t", f"debezium+{strict.url}"
        node = self.host(self.hosts(1)[1], *urls).wait_ready()
        self.write(node, ROW.format("deleted"))
        self.program(node, "rm a.db")
        for hook in hooks:
            self.assertBecomes(hook.story, ["deleted", "gap 2-3"])
        self.write(node, ROW.format("replaced"))
        self.write(node, "CREATE TABLE t(a)", "b.db")
        self.program(node, "mv b.db a.db")
        self.write(node, "INSERT INTO t VALUES('new')")
        for hook in hooks:
            self.assertBecomes(
                hook.story, ["deleted", "gap 2-3", "replaced", "gap 2-3", "new"]
            )

    @marmot.expensive
    def test_a_node_that_missed_a_drop_does_not_repeat_its_gap(self):
        hook, cluster = self.hook(), self.hosts(3)
        for node in [self.host(node, hook.url) for node in cluster.nodes]:
            node.wait_ready()
        self.write(cluster[1], ROW.format("first"))
        self.assertBecomes(hook.story, ["first"])
        self.wait_delivered(cluster[2])
        cluster[1].stop()
        self.write(cluster[2], "INSERT INTO t VALUES('second')")
        self.program(cluster[2], "rm a.db")
        self.write(cluster[2], ROW.format("new"))
        story = ["first", "second", "gap 3-4", "new"]
        self.assertBecomes(hook.story, story)
        self.wait_finished(cluster[2])
        self.wait_finished(cluster[3])
        self.wait_finished(self.host(cluster[1], hook.url))
        self.assertEqual(hook.story(), story)

    @marmot.expensive
    def test_a_node_that_missed_the_last_commits_leaves_them_to_its_peers(self):
        hook, cluster = self.hook(), self.hosts(3, "-max-log-entries", 16)
        for node in [self.host(node, hook.url) for node in cluster.nodes]:
            node.wait_ready()
        self.write(cluster[1], ROW.format("first"))
        self.assertBecomes(hook.story, ["first"])
        self.wait_delivered(cluster[2])
        cluster[1].stop()
        hook.answer = lambda _: (503, {"Retry-After": "1"})
        for i in range(60):
            self.write(cluster[2], f"INSERT INTO t VALUES({i})")
        self.program(cluster[2], "rm a.db")
        self.host(cluster[1], hook.url).wait_log("publishing db=a.db")
        hook.answer = lambda _: (204, {})
        self.assertBecomes(hook.story, ["first", *range(60), "gap 62-63"])

    @marmot.expensive
    def test_a_receiver_that_fails_on_the_gap_of_a_drop_is_not_stalled(self):
        node = self.hosts(1)[1]
        program, out = node.folder / "receiver.py", node.folder / "out"
        program.write_text(NEEDS_DATABASE)
        out.touch()
        url = f"exec:{marmot.PYTHON} {program} {out} {node.folder}/dbs/$MARMOT_DB"
        self.write(self.host(node, url).wait_ready(), ROW.format("old"))
        self.program(node, "rm a.db")
        node.wait_log("again_in_s=32", 90)
        health = str(pane.status(node)["health"])
        self.assertNotIn("publisher-stalled", health)
        self.assertIn("drop-unacknowledged", health)
        self.write(node, ROW.format("other"), "b.db")
        self.assertBecomes(lambda: "other" in out.read_text(), True)
        self.write(node, ROW.format("new"))
        self.assertBecomes(
            lambda: story(map(json.loads, out.read_text().splitlines())),
            ["old", "other", "gap 2-3", "new"],
        )
        self.assertNotIn("drop-unacknowledged", str(pane.status(node)["health"]))

    def wait_finished(self, node):
        self.assertBecomes(lambda: len(list(node.folder.glob("changes/*/ended"))), 1)


class Renames(ReceiverCase):
    def test_a_publisher_follows_its_database_if_the_name_is_reused_at_once(self):
        hook = self.hook()
        node = self.host(self.hosts(1)[1], hook.url).wait_ready()
        rows = ["old", *"12345"]
        self.write(node, "CREATE TABLE t(a)")
        self.write(node, ";".join(f"INSERT INTO t VALUES('{v}')" for v in rows))
        self.assertBecomes(hook.story, rows)
        self.program(node, "mv a.db b.db")
        self.write(node, ROW.format("new"))
        self.write(node, "INSERT INTO t VALUES('renamed')", "b.db")
        rows += "new", "renamed"
        self.assertBecomes(lambda: set(hook.story()), set(rows))
        self.program(node, "mv a.db c.db && mv b.db a.db && mv c.db b.db")
        for name in "a.db", "b.db":
            self.write(node, f"INSERT INTO t VALUES('{name}')", name)
        self.assertBecomes(lambda: set(hook.story()), {*rows, "a.db", "b.db"})

    def test_a_rename_into_or_out_of_a_filter_is_a_gap(self):
        plain, filtered = self.hook(), self.hook()
        node = self.host(self.hosts(1)[1], plain.url, f"{filtered.url}?tables=in*")
        self.write(
            node.wait_ready(),
            "CREATE TABLE t(a); INSERT INTO t VALUES(1); ALTER TABLE t RENAME TO in1;"
            "ALTER TABLE in1 RENAME TO in2; ALTER TABLE in2 RENAME TO u;"
            "ALTER TABLE u RENAME TO v; CREATE TABLE in3(a)",
        )
        self.assertBecomes(
            lambda: [(e["op"], e.get("renamed_from")) for e in filtered.events()],
            [("gap", "t"), ("schema", "in1"), ("gap", "in2"), ("schema", None)],
        )
        self.assertBecomes(lambda: len(plain.events()), 7)
        self.assertEqual(plain.story(), [1])
        with pane.stream(node, "/changes/a.db?after=0&tables=in*") as stream:
            data = (json.loads(x[6:]) for x in stream if x.startswith(b"data: "))
            self.assertEqual([next(data) for _ in range(4)], filtered.events())


class Recoveries(ReceiverCase):
    def archive(self):
        """Returns the flags that restore a.db."""
        node = self.hosts(1)[1]
        flags = "-archive", node.folder / "archive"
        node.cluster.flags += flags
        self.write(self.host(node).wait_ready(), ROW.format("archived"))
        self.assertBecomes(
            lambda: pane.ask(node, "/archive/a.db", "POST").json().get("done"), True
        )
        node.stop()
        return *flags, "-archive-restore"

    def test_an_idle_database_sends_its_gap_after_a_recovery(self):
        hook = self.hook()
        self.host(self.hosts(1, *self.archive())[1], hook.url)
        self.assertBecomes(hook.story, ["gap 0-1"])

    @marmot.expensive
    def test_the_gap_of_a_recovery_reaches_a_publisher_without_the_archive(self):
        hook, flags, cluster = self.hook(), self.archive(), self.hosts(3)
        self.host(cluster[3], hook.url)
        cluster.flags += flags
        for i in 1, 2:
            self.host(cluster[i])
        self.assertBecomes(hook.story, ["gap 0-1"])
        self.write(cluster[2], "INSERT INTO t VALUES('new')")
        self.assertBecomes(hook.story, ["gap 0-1", "new"])

    @marmot.expensive
    def test_the_gap_of_a_recovery_is_not_left_to_the_peers(self):
        hooks = plain, strict = self.hook(), self.hook()
        cluster = self.hosts(3, *self.archive())
        for node in cluster.nodes:
            self.host(node, plain.url, f"debezium+{strict.url}")
        for hook in hooks:
            self.assertBecomes(lambda hook=hook: hook.story()[:1], ["gap 0-1"])
        self.assertFalse(all("publishing db=" in node.log() for node in cluster.nodes))

    @marmot.expensive
    def test_a_deployment_after_an_orderly_stop_commits_nothing(self):
        flags = *self.archive(), "-exec", "true"
        for expected in ["gap 0-1"], []:
            hook = self.hook()
            node = self.host(self.hosts(1, *flags)[1], hook.url)
            self.assertEqual((node.wait_exit(), hook.story()), (0, expected))


class Routes(ReceiverCase):
    def routes(self, *statuses, headers=(), prefix=""):
        """Each node reaches the receiver through its own proxy on loopback."""
        cluster = self.hosts(len(statuses))
        hooks = [self.hook(lambda _, s=s: (s, dict(headers))) for s in statuses]
        for node, hook in zip(cluster.nodes, hooks, strict=True):
            node.env = {"http_proxy": hook.url, "no_proxy": "", "NO_PROXY": ""}
            self.host(node, f"{prefix}http://receiver.invalid/")
        for node in cluster.nodes:
            node.wait_ready()
        self.write(cluster[1], ROW.format("first"))
        return cluster, hooks

    def test_publishing_moves_to_a_node_that_reaches_the_receiver(self):
        cluster, (broken, working) = self.routes(502, 204)
        self.assertBecomes(working.story, ["first"])
        attempts = len(broken.seen)
        self.write(cluster[1], "INSERT INTO t VALUES('second')")
        self.assertBecomes(working.story, ["first", "second"])
        self.assertEqual(len(broken.seen), attempts)
        self.assertIn("publish_handover", cluster[1].log())

    @marmot.expensive
    def test_every_node_gets_another_turn_after_all_have_failed(self):
        cluster, hooks = self.routes(502, 502, 502)
        for node in cluster.nodes:
            node.wait_log("publish_handover")
        hooks[2].answer = lambda _: (204, {})
        self.assertEqual(marmot.eventually(hooks[2].story, 90), ["first"])

    @marmot.expensive
    def test_publishing_moves_if_a_receiver_refuses_a_gap_that_all_nodes_have(self):
        cluster, (broken, working) = self.routes(204, 204, prefix="debezium+")
        self.assertBecomes(broken.story, ["first"])
        broken.answer = lambda _: (502, {})
        self.write(cluster[1], "ALTER TABLE t RENAME TO u")
        self.write(cluster[1], "INSERT INTO u VALUES('second')")
        marmot.eventually(lambda: "second" in working.story(), 90)
        self.assertEqual(working.story()[-2:], ["gap 2-3", "second"])

    @marmot.expensive
    def test_the_gap_of_a_renamed_table_is_not_left_to_the_peers(self):
        cluster, hooks = self.routes(204, 204, 204, prefix="debezium+")
        self.assertBecomes(hooks[0].story, ["first"])
        for old, new in "tu", "uv", "vt":
            self.write(cluster[1], f"ALTER TABLE {old} RENAME TO {new}")
        self.write(cluster[1], "INSERT INTO t VALUES('last')")
        marmot.eventually(lambda: any("last" in hook.story() for hook in hooks), 90)
        gaps = "gap 2-3", "gap 3-4", "gap 4-5"
        self.assertEqual(hooks[0].story(), ["first", *gaps, "last"])
        self.assertNotIn("publishing db=", cluster[3].log())

    @marmot.expensive
    def test_many_databases_move_together(self):
        cluster, (broken, working) = self.routes(429, 204, headers={"Retry-After": "1"})
        for i in range(100):
            self.write(cluster[1], ROW.format(i), f"{i}.db")
        broken.answer, broken.seen = lambda _: (502, {}), []
        self.assertBecomes(lambda: len(set(working.story())), 101)
        self.assertLess(len(broken.seen), 200)

    @marmot.expensive
    def test_retry_after_does_not_move_publishing(self):
        _, (busy, other) = self.routes(429, 204, headers={"Retry-After": "1"})
        self.assertBecomes(lambda: len(busy.seen) >= 5, True)
        self.assertEqual(other.seen, [])


class Containers(ReceiverCase):
    def container(self, hook):
        application = "sh -c 'trap \"exit 0\" TERM; echo running >&2; sleep 600 & wait'"
        node = self.host(self.hosts(1, "-exec", application)[1], hook.url)
        node.wait_log("running\n")
        self.write(node, ROW.format("last"))
        return node

    def test_a_container_delivers_its_events_before_it_exits(self):
        hook = self.hook(lambda _: (503, {}))
        node = self.container(hook)
        self.program(node, "rm a.db")
        self.write(node, ROW.format("new"))
        node.process.terminate()
        node.wait_log("stopping")
        hook.answer = lambda _: (204, {})
        self.assertEqual(node.wait_stopped(), 0)
        self.assertEqual(hook.story(), ["last", "gap 2-3", "new"])

    @marmot.expensive
    def test_a_container_fails_if_its_events_stay_undelivered(self):
        hook = self.hook(lambda _: (503, {}))
        node = self.container(hook)
        node.process.exit_expected = True
        self.assertEqual(node.stop(60), 1)
        self.assertIn("publish_incomplete db=a.db transactions=2", node.log())
        hook.answer = lambda _: (204, {})
        self.host(node, hook.url)
        self.assertBecomes(hook.story, ["last"])
