"""-publish: one node sends the rows that change, and another goes on."""

import hashlib
import hmac
import http.server
import json
import os
import pathlib
import shutil
import threading
import time

import lines
import marmot
from case import Case
from receivers import PROGRAM, STRICT

import pane

# Requests to the web server; `make soak` has more.
CALLS = int(os.environ.get("MARMOT_HOOK_CALLS", "6"))


# Hangs in its first life, and will not end when it is told to.
HANGS = """\
import os, signal, sys, time
if not os.path.exists(sys.argv[1]):
    with open(sys.argv[1], "w") as mark:
        mark.write(str(os.getpid()))
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    time.sleep(1000)
"""


class Hook(http.server.BaseHTTPRequestHandler):
    """Answers 500 every third time, and hangs every tenth."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.count += 1
        if self.server.count % 10 == 5 or self.server.away:
            self.server.hangs.wait(60)
            return
        taken = self.server.count % 3 != 1
        if taken:
            wanted = hmac.new(b"key", body, hashlib.sha256).hexdigest()
            assert self.headers["X-Marmot-Signature"] == f"sha256={wanted}"
            self.server.lines += [json.loads(line) for line in body.splitlines()]
        self.send_response(200 if taken else 500)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *args):
        pass


class Publish(Case):
    def hook(self):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hook)
        server.count, server.lines, server.away = 0, [], False
        server.hangs = threading.Event()
        server.daemon_threads, server.block_on_close = True, False
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        self.addCleanup(server.server_close)
        self.addCleanup(thread.join)
        self.addCleanup(server.shutdown)
        self.addCleanup(server.hangs.set)
        return server

    def test_a_program_and_a_server_get_every_line(self):
        """Also when the node that sends them is killed."""
        cluster, hook = self.cluster(2, start=False), self.hook()
        program, out = cluster.folder / "program.py", cluster.folder / "out"
        program.write_text(PROGRAM)
        flags = [
            "-publish",
            f"exec:{marmot.PYTHON} {program} {out}",
            "-publish",
            f"http://127.0.0.1:{hook.server_port}/rows",
            "-publish-timeout",
            2,
        ]
        for node in cluster.nodes:
            node.env = {"MARMOT_HOOK_KEY": "key"}
            node.start("-changes", node.folder / "changes", *flags)
        for node in cluster.nodes:
            node.wait_ready()
        session = cluster.session(2, busy_ms=20000)
        session.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, a)")
        cluster[1].wait_log("publishing .*url=exec:")
        for i in range(5):
            session.sql("INSERT INTO t VALUES(?, 'some text')", i)
        txids = 6
        while hook.count < CALLS:
            session.sql("INSERT INTO t(a) VALUES('more')")
            txids += 1
            time.sleep(0.1)
        self.assertGets(cluster[2], out, hook, txids)
        cluster[1].kill()
        cluster[2].wait_log("publishing .*url=exec:")
        cluster[1].start("-changes", cluster[1].folder / "changes")
        session.sql("DELETE FROM t")
        self.assertGets(cluster[2], out, hook, txids + 1)

    def test_a_program_that_hangs_is_started_again(self):
        cluster = self.cluster(1, start=False)
        node, program = cluster[1], cluster.folder / "program.py"
        out, mark = cluster.folder / "out", cluster.folder / "mark"
        program.write_text(HANGS + PROGRAM.replace("argv[1]", "argv[2]"))
        command = f"exec:{marmot.PYTHON} {program} {mark} {out}"
        changes = node.folder / "changes"
        node.start("-changes", changes, "-publish", command, "-publish-timeout", 1)
        node.wait_ready()
        cluster.session(1).sql("CREATE TABLE t(a)")
        node.wait_log("publish .*it has events, and has printed no txid for 1 s")
        self.assertTrue(marmot.eventually(out.exists))
        sink = self.sink(node)
        self.assertEqual((sink["database"], sink["url"]), ("main", command))
        self.assertTrue(marmot.eventually(lambda: self.sink(node)["txid"] == 1))
        self.assertEqual(self.sink(node)["why"], None)
        # The first program ignores SIGTERM, so the node must kill it.
        command_line = pathlib.Path(f"/proc/{mark.read_text()}/cmdline")

        def is_gone():
            try:
                return command_line.read_bytes() == b""  # a zombie
            except (FileNotFoundError, ProcessLookupError):
                return True

        self.assertTrue(marmot.eventually(is_gone))

    def test_only_a_number_alone_is_a_txid(self):
        """All other output is private, so only the log gets it, escaped."""
        cluster = self.cluster(1, start=False)
        node, program = cluster[1], cluster.folder / "program.py"
        program.write_text(
            "import sys\nfor line in sys.stdin:\n"
            "    print('hush\\x1b[2J', file=sys.stderr, flush=True)\n"
            "    print('1 hush took 2 ms\\t\\xe9', flush=True)\n"
        )
        command = f"exec:{marmot.PYTHON} {program}"
        node.start("-changes", node.folder / "changes", "-publish", command)
        node.wait_ready()
        cluster.session(1).script("CREATE TABLE t(a); CREATE TABLE u(a)")
        self.assertTrue(marmot.eventually(lambda: self.sink(node)["why"]))
        sink = self.sink(node)
        self.assertIn("see publish_output in the node's log", sink["why"])
        self.assertNotIn("hush", json.dumps(pane.status(node)))
        for text in "text=1 hush took 2 ms\\t\xe9", "text=hush\\x1b[2J":
            self.assertTrue(marmot.eventually(lambda t=text: t in node.log()), node.log())
        self.assertEqual((sink["txid"], sink["behind"]), (None, 2))

    def sink(self, node):
        return marmot.eventually(lambda: pane.status(node)["sinks"])[0]

    def test_what_was_not_kept_until_it_was_sent_is_a_gap(self):
        """Commits go on, whoever does not listen; then it is told."""
        cluster = self.cluster(1, start=False)
        node, hook = cluster[1], self.hook()
        url = f"http://user:secret@127.0.0.1:{hook.server_port}/rows"
        flags = ["-changes-keep", 1 << 20, "-publish", url, "-publish-timeout", 1]
        node.env = {"MARMOT_HOOK_KEY": "key"}
        node.start("-changes", node.folder / "changes", *flags).wait_ready()
        session = cluster.session(1)
        session.sql("CREATE TABLE t(a)")
        session.sql("INSERT INTO t VALUES(1)")
        self.assertTrue(marmot.eventually(lambda: self.sink(node)["txid"] == 2))
        hook.away = True
        for _ in range(40):
            session.sql("INSERT INTO t VALUES(hex(randomblob(50000)))")
        self.assertTrue(
            marmot.eventually(lambda: self.sink(node)["why"] == "Timeout was reached")
        )
        self.assertTrue(marmot.eventually(lambda: self.sink(node)["lost"] > 0))
        node.wait_log("changes_lost .*after=2 upto=")
        self.assertNotIn("secret", node.log() + str(pane.status(node)))
        hook.away = False
        session.sql("INSERT INTO t VALUES('last')")
        self.assertTrue(
            marmot.eventually(
                lambda: hook.lines[-1:] and self.sink(node)["behind"] == 0
            )
        )
        gap = next(line for line in hook.lines if line["op"] == "gap")
        # If its answer came after the timeout, the gap was sent again.
        rest = hook.lines[hook.lines.index(gap) :]
        after = next(line["source"] for line in rest if line["op"] != "gap")
        self.assertEqual(gap["source"]["txid"] + 1, after["txid"])
        self.assertEqual(hook.lines[-1]["after"], {"a": "last"})
        self.assertIn("not sent before", gap["why"])

    def test_a_program_that_is_not_installed_is_named(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        node.program = shutil.copy(marmot.MARMOT, cluster.folder)
        node.env = {"PATH": "/nonexistent"}
        changes = node.folder / "changes"
        node.start("-changes", changes, "-publish", "nats://127.0.0.1:1/S")
        node.wait_ready()
        cluster.session(1).sql("CREATE TABLE t(a)")
        node.wait_log("publish .*marmot-nats is missing: install the package")

    def assertGets(self, node, out, hook, txids):
        want = lines.by_id(lines.read(node))
        # A failover may add empty transactions, which have no row events.
        changed = {key[2] for key, event in want.items() if event["op"] != "none"}
        self.assertEqual(len(changed), txids)

        def got(all_lines):
            """Each at least once, and always the same."""
            by_id = {}
            for line in all_lines:
                source = line["source"]
                key = (
                    source["history"],
                    source["txid"] - 1,
                    source["txid"],
                    source["row"],
                )
                line.pop("ts_ms")
                self.assertEqual(by_id.setdefault(key, line), line)
            return by_id == want

        def written():
            whole = out.read_text().split("\n")[:-1]  # one may be on its way
            return [json.loads(line) for line in whole]

        self.assertTrue(marmot.eventually(lambda: out.exists() and got(written())))
        self.assertTrue(
            marmot.eventually(
                lambda: got([dict(line, ts_ms=0) for line in list(hook.lines)])
            )
        )

    def test_a_strict_program_gets_rows_only_and_gaps_in_its_environment(self):
        cluster = self.cluster(1, start=False)
        node, program = cluster[1], cluster.folder / "program.py"
        out = cluster.folder / "out"
        program.write_text(STRICT + PROGRAM.replace("sys.stdin", "open('/dev/stdin')"))
        marmot.make_database(node.path(), "CREATE TABLE t(a); INSERT INTO t VALUES(0)")
        command = f"debezium+exec:{marmot.PYTHON} {program} {out}"
        node.start("-changes", node.folder / "changes", "-publish", command)
        node.wait_ready()
        cluster.session(1).script(
            "INSERT INTO t VALUES(1); BEGIN; INSERT INTO t VALUES(2);"
            "CREATE TABLE u(a); COMMIT; CREATE INDEX i ON t(a)"
        )
        self.assertTrue(marmot.eventually(lambda: self.sink(node)["txid"] == 3))
        got = [json.loads(line) for line in out.read_text().splitlines()]
        self.assertEqual(
            [(e["op"], e["after"]["a"], e["source"]["rows"]) for e in got],
            [("c", 1, 1), ("c", 2, 1)],
        )
        self.assertIn("gap 0-1", node.log())
