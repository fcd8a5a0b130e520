"""Change events reach web servers and browsers, and secrets stay private."""

import json
import pathlib
import socket
import urllib.request

import lines
import marmot
from receivers import ReceiverCase

import pane


class Delivery(ReceiverCase):
    def publish(self, url, script, **env):
        """Returns a node whose receiver has acknowledged all of `script`."""
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        node.env = env
        self.start(node, "-publish", url).wait_ready()
        cluster.session(1).script(script)

        def delivered():
            return [s for s in pane.status(node)["sinks"] if not s["behind"]]

        self.assertTrue(marmot.eventually(delivered, every=0.2))
        return node

    def test_a_webhook_is_treated_politely_and_its_secrets_are_private(self):
        hook = self.hook(
            lambda _: (204, {}) if hook.seen else (429, {"Retry-After": "2"})
        )
        proxy = self.hook(lambda _: (200, {}))
        node = self.publish(
            f"http://user:hush1@127.0.0.1:{hook.server_port}/hush2?key=hush3",
            "CREATE TABLE t(a)",
            http_proxy=f"http://127.0.0.1:{proxy.server_port}",
            no_proxy="",
            NO_PROXY="",
        )
        (first, _, headers, _), (second, *_) = hook.seen
        self.assertGreater(second - first, 1.9)
        self.assertRegex(headers["User-Agent"], r"^marmot/\d")
        self.assertIn("Authorization", headers)
        self.assertEqual(proxy.seen, [])
        pid = node.process.pid
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        public = [pathlib.Path(f"/proc/{p}/cmdline").read_text() for p in children]
        self.assertEqual(len(public), 1)
        public += [pathlib.Path(f"/proc/{pid}/cmdline").read_text(), node.log()]
        for path in "metrics", "status":
            with urllib.request.urlopen(f"http://localhost:{node.pane}/{path}") as page:
                public.append(page.read().decode())
        self.assertNotIn("hush", "".join(public))

    def test_a_strict_webhook_gets_rows_only_and_gaps_in_a_header(self):
        hook = self.hook(lambda body: (413 if len(body) > 1000 else 204, {}))
        self.publish(
            f"debezium+http://127.0.0.1:{hook.server_port}/",
            "CREATE TABLE t(a); INSERT INTO t VALUES(1), (zeroblob(2000)), (2);"
            "ALTER TABLE t RENAME TO u; INSERT INTO u VALUES(3); VACUUM",
        )
        got = []
        for _, status, headers, body in hook.seen:
            if status == 204:
                rows = [json.loads(line)["after"]["a"] for line in body.splitlines()]
                got += rows or [headers["X-Marmot-Gap"]]
        self.assertEqual(got, [1, "1-2", 2, "2-3", 3])

    def test_a_listener_gets_an_id_first_and_frees_its_place(self):
        cluster = self.cluster(1, start=False)
        node = self.start(cluster[1]).wait_ready()
        cluster.session(1).sql("CREATE TABLE t(a)")
        history = lines.read(node)[0]["source"]["history"]
        firsts = {"changes/main?after=1": f"id: {history}:1\n", "events": "retry"}
        (key,) = (": ".join(header) for header in pane.key(node).items())
        for path, first in firsts.items():
            for _ in range(40):
                with socket.create_connection(("localhost", node.pane), 10) as client:
                    client.sendall(f"GET /{path} HTTP/1.0\r\n{key}\r\n\r\n".encode())
                    with client.makefile() as answer:
                        head = "".join(iter(answer.readline, "\n"))
                        self.assertIn("X-Accel-Buffering: no", head)
                        self.assertTrue(answer.readline().startswith(first))

    def test_a_restart_keeps_transactions_that_restore_an_earlier_state(self):
        cluster = self.cluster(3, start=False)
        for node in cluster.nodes:
            self.start(node)
        for node in cluster.nodes:
            node.wait_ready()
        session = cluster.session(1, busy_ms=20000)
        session.script("CREATE TABLE t(a); INSERT INTO t VALUES('shut')")
        self.assertSamePages(cluster)
        cluster[3].stop()
        self.writes(session, "UPDATE t SET a = 'open'")
        self.writes(session, "UPDATE t SET a = 'shut'")
        self.start(cluster[3]).wait_ready()
        self.writes(session, "INSERT INTO t VALUES('last')")
        self.assertSamePages(cluster)
        rows = [e["after"]["a"] for e in lines.read(cluster[3]) if e.get("after")]
        self.assertEqual(rows, ["shut", "open", "shut", "last"])
