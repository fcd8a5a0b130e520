"""-publish nats://: the rows that change, in a stream that is the cursor."""

import json
import os
import shutil
import subprocess
import threading
import time
import unittest
from contextlib import closing

import lines
import marmot
import nats
from case import Case
from receivers import ReceiverCase, story

# How long the server is away; `make soak` has it away for longer.
AWAY = float(os.environ.get("MARMOT_AWAY_SECONDS", "3"))


def id_of(line):
    source = line["source"]
    since = f"{source['since']}-" if "since" in source else ""
    return f"{source['history']}:{since}{source['txid']}:{source['row']}"


@unittest.skipIf(nats.missing(), nats.missing())
class Nats(Case):
    def setUp(self):
        self.made = self.cluster(3, start=False)
        self.server = nats.Server(self.made.folder)
        self.addCleanup(self.server.kill)

    def start(self, node, url):
        changes = node.folder / "changes"
        return node.start("-changes", changes, "-publish", url)

    def start_all(self, rest=""):
        for node in self.made.nodes:
            self.start(node, self.server.url(rest))
        for node in self.made.nodes:
            node.wait_ready()
        return self.made

    def stream(self, last_only=False):
        client = self.server.client()
        try:
            return client.stream("CHANGES", last_only)
        finally:
            client.close()

    def write(self, node, until, done):
        """Short transactions, again after each error."""
        while time.monotonic() < until:
            session = marmot.Session(node.path(), busy_ms=3000)
            try:
                while time.monotonic() < until:
                    session.sql("INSERT INTO t(a) VALUES(?)", f"by {node.id}")
                    done.append(node.id)
            except marmot.SqlError:
                pass
            session.close()

    def assertHas(self, node, got):
        """Each line once, in order, as it is in the files of the node."""
        want = [id_of(line) for line in lines.read(node)]
        ids = [headers["Nats-Msg-Id"] for _, headers, _ in got]
        self.assertEqual(len(ids), len(set(ids)), "ids that are there twice")
        self.assertEqual(sorted(set(want) - set(ids))[:5], [], "missing")
        self.assertEqual(sorted(set(ids) - set(want))[:5], [], "unknown")
        for _, headers, text in got:
            self.assertEqual(headers["Nats-Msg-Id"], id_of(json.loads(text)))

    @marmot.expensive
    def test_every_line_once_whoever_dies(self):
        """The server is away, the publisher is killed, and its successor."""
        cluster = self.start_all("/CHANGES")
        session = cluster.session(3, busy_ms=20000)
        session.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, a)")
        self.assertTrue(marmot.eventually(self.stream), "nothing arrives")
        until = time.monotonic() + AWAY + 6
        done = []
        writers = [
            threading.Thread(target=self.write, args=(node, until, done))
            for node in cluster.nodes
        ]
        for writer in writers:
            writer.start()
        time.sleep(1)
        self.server.kill()
        time.sleep(AWAY)
        cluster[1].kill()
        self.server.start()
        cluster[2].wait_log("publishing ")
        cluster[2].kill()
        cluster[3].wait_log("publishing ")
        self.start(cluster[1], self.server.url("/CHANGES"))
        self.start(cluster[2], self.server.url("/CHANGES"))
        for writer in writers:
            writer.join()
        self.writes(session, "CREATE TABLE last(a)")
        self.assertSamePages(cluster)
        last = lines.read(cluster[3])[-1]
        self.assertTrue(
            marmot.eventually(
                lambda: self.stream(last_only=True)[0][1]["Nats-Msg-Id"] == id_of(last)
            )
        )
        got = self.stream()
        print(f"     nats: {len(done)} commits, {len(got)} messages", flush=True)
        self.assertHas(cluster[3], got)

    def test_any_name_is_one_token(self):
        """And what is written there stays text."""
        cluster = self.start_all("/CHANGES?tables=a*,main.b.*%3e")
        session = cluster.session(2, busy_ms=20000)
        names = ['a"b', "a.b *\n", "b.>", "never"]
        for name in names:
            session.sql(f"CREATE TABLE {lines.quoted(name)}(x)")
            session.sql(f"INSERT INTO {lines.quoted(name)} VALUES(?)", 'q"\r\n\0\\')
        session.sql("CREATE TABLE alast(x)")
        self.assertTrue(
            marmot.eventually(lambda: "alast" in str(self.stream()[-1:]), every=0.3)
        )
        got = self.stream()
        rows = [(subject, text) for subject, _, text in got if "%" != subject[-1]]
        self.assertEqual(
            [subject for subject, _ in rows],
            ['marmot.main.a"b', "marmot.main.a%2Eb%20%2A%0A", "marmot.main.b%2E%3E"],
        )
        for (_, text), name in zip(rows, names, strict=False):
            line = json.loads(text)
            self.assertEqual(line["source"]["table"], name)
            self.assertEqual(line["after"], {"x": 'q"\r\n\0\\'})

    def test_who_listens_gets_them_without_a_stream(self):
        cluster = self.start_all()
        client = self.server.client()
        self.addCleanup(client.close)
        client.subscribe("marmot.main.t")
        session = cluster.session(2, busy_ms=20000)
        session.sql("CREATE TABLE t(a)")
        for i in range(3):
            session.sql("INSERT INTO t VALUES(?)", i)
        got = [json.loads(client.next()[2]) for _ in range(3)]
        self.assertEqual([line["after"] for line in got], [{"a": i} for i in range(3)])

    def test_what_is_too_large_is_a_gap(self):
        cluster = self.start_all("/CHANGES")
        session = cluster.session(1, busy_ms=20000)
        session.sql("CREATE TABLE t(a)")
        session.sql("INSERT INTO t VALUES(zeroblob(1000000))")
        session.sql("INSERT INTO t VALUES('small')")
        self.assertTrue(marmot.eventually(lambda: len(self.stream()) == 3, every=0.3))
        gap = json.loads(self.stream()[1][2])
        self.assertEqual((gap["op"], gap["source"]["txid"]), ("gap", 2))
        self.assertIn("max_payload", gap["why"])

    def test_each_filter_has_its_own_cursor(self):
        node = self.cluster(1, start=False)[1]
        first, second = (self.server.url(f"/CHANGES?tables={t}") for t in "ab")
        self.start(node, first).wait_ready()
        with marmot.Session(node.path()) as session:
            session.script("CREATE TABLE b(x); CREATE TABLE a(x)")
        self.assertTrue(marmot.eventually(self.stream))
        node.stop()
        self.start(node, second)
        self.assertTrue(marmot.eventually(lambda: len(self.stream()) == 2))

    def feed(self, url, rows, total, authority=""):
        """Runs marmot-nats with the rows of transaction 1."""
        source = {"db": "main", "table": "t", "txid": 1, "row": 0, "rows": total}
        events = [
            {"op": "c", "after": {"a": value}, "ts_ms": total}
            | {"source": source | {"row": row, "history": "0" * 16}}
            for row, value in enumerate(rows)
        ]
        return subprocess.run(
            [nats.PROGRAM, url],
            input="".join(json.dumps(e, separators=",:") + "\n" for e in events),
            env={"MARMOT_DB": "main", "NATS_CREDS": "", "NATS_CA": authority},
            text=True,
            capture_output=True,
            check=False,
            timeout=marmot.DEADLINE,
        )

    def test_a_renumbered_transaction_loses_and_repeats_no_row(self):
        """The first publisher stops after its first batch of 1000 events."""
        url = self.server.url("/CHANGES")
        self.feed(url, range(1000), 1002)
        self.assertEqual(self.feed(url, range(1001, -1, -1), 1002).stdout, "1\n")
        got = [json.loads(text)["after"]["a"] for _, _, text in self.stream()]
        self.assertEqual(sorted(got), list(range(1002)))
        self.assertNotIn("Nats-Expected-Stream", self.stream()[0][1])

    def test_the_tls_scheme_never_sends_in_clear_text(self):
        url = self.server.url("/CHANGES").replace("nats:", "tls:")
        self.assertEqual(self.feed(url, [1], 1).returncode, 1)
        self.assertEqual(self.stream(), [])

    def test_the_tls_scheme_works_where_tls_is_optional(self):
        key, certificate, config = (
            self.made.folder / name for name in ("key.pem", "cert.pem", "nats.conf")
        )
        marmot.run(
            ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes"]
            + ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost"]
            + ["-keyout", key, "-out", certificate]
        )
        config.write_text(
            f'tls {{ cert_file: "{certificate}", key_file: "{key}" }}\n'
            "allow_non_tls: true\n"
        )
        self.server.kill()
        self.server.flags = ("-c", config)
        self.server.start()
        url = f"tls://localhost:{self.server.port}/CHANGES"
        self.assertEqual(self.feed(url, [1], 1).returncode, 1)  # an unknown authority
        self.assertEqual(self.feed(url, [1], 1, str(certificate)).stdout, "1\n")

    def api(self, subject, body):
        client = self.server.client()
        try:
            answer = client.request(f"$JS.API.STREAM.{subject}", body)
        finally:
            client.close()
        self.assertNotIn("error", answer)

    def test_a_refused_message_is_not_overtaken_and_mirrors_follow(self):
        url, rows = self.server.url("/CHANGES"), ["a", "b" * 3000, "c", "d"]
        config = {"name": "CHANGES", "subjects": ["marmot.>"], "discard": "new"}
        self.api("CREATE.CHANGES", config | {"max_bytes": 2000})
        self.api("CREATE.MIRROR", {"name": "MIRROR", "mirror": {"name": "CHANGES"}})
        self.api("CREATE.ALL", {"name": "ALL", "sources": [{"name": "CHANGES"}]})
        self.assertIn("maximum bytes", self.feed(url, rows, 4).stdout)
        self.api("UPDATE.CHANGES", config | {"max_bytes": 1 << 20})
        self.assertEqual(self.feed(url, rows, 4).stdout, "1\n")
        client = self.server.client()
        self.addCleanup(client.close)
        for name in "CHANGES", "MIRROR", "ALL":
            marmot.eventually(lambda name=name: len(client.stream(name)) == 4)
            got = [json.loads(text)["after"]["a"] for _, _, text in client.stream(name)]
            self.assertEqual(got, rows, name)

    def test_the_documented_permissions_suffice(self):
        api = [f"$JS.API.STREAM.{a}.CHANGES" for a in ("INFO", "MSG.GET", "CREATE")]
        allowed = {"publish": ["marmot.>", *api], "subscribe": ["_INBOX.>"]}
        user = {"user": "u", "password": "p", "permissions": allowed}
        config = self.made.folder / "nats.conf"
        config.write_text(f"authorization: {json.dumps({'users': [user]})}")
        self.server.kill()
        self.server.flags = ("-c", config)
        self.server.start()
        url = self.server.url("/CHANGES").replace("//", "//u:p@")
        self.assertEqual(self.feed(url, [1, 2], 2).stdout, "1\n")


@unittest.skipIf(nats.missing(), nats.missing())
class LostTail(ReceiverCase):
    def setUp(self):
        self.node = self.hosts(1)[1]
        self.server = nats.Server(self.node.folder)
        self.addCleanup(self.server.kill)
        self.url = self.server.url("/S?tables=t")
        self.host(self.node, self.url).wait_ready()
        # nats-server 2.9 has crashed when three databases began to publish at once.
        for name in "a.db", "idle.db", "intact.db":
            self.add("synced", name)
        self.synced = shutil.copytree(self.server.folder, self.node.folder / "synced")
        self.add("unsynced", "a.db", "idle.db")

    def add(self, value, *names):
        for name in names:
            script = f"CREATE TABLE IF NOT EXISTS t(a); INSERT INTO t VALUES('{value}')"
            self.write(self.node, script, name)
        for name in names:
            self.assertBecomes(lambda name=name: self.story(name)[-1:], [value])
        self.wait_delivered(self.node)

    def story(self, name):
        with closing(self.server.client()) as client:
            events = [json.loads(text) for _, _, text in client.stream("S")]
        return story(e for e in events if e["source"]["db"] == name)

    def cut_power(self):
        self.server.kill()
        shutil.rmtree(self.server.folder)
        shutil.copytree(self.synced, self.server.folder)
        self.server.start()

    def test_each_affected_database_gets_a_gap_before_its_next_event(self):
        self.cut_power()
        self.add("next", "a.db")
        self.assertEqual(self.story("a.db"), ["synced", "gap 2-3", "next"])
        self.assertEqual(self.story("idle.db"), ["synced", "gap 2-3"])
        self.assertEqual(self.story("intact.db"), ["synced"])

    def test_an_idle_node_finds_the_loss_after_others_have_reused_the_numbers(self):
        self.node.stop()
        self.cut_power()
        other = self.host(self.hosts(1)[1], self.url).wait_ready()
        self.write(other, "CREATE TABLE t(a); INSERT INTO t VALUES(1), (2)", "other.db")
        self.assertBecomes(lambda: self.story("other.db"), [1, 2])
        self.host(self.node, self.url)
        self.assertBecomes(lambda: self.story("idle.db"), ["synced", "gap 2-3"])

    def test_removed_messages_and_a_restart_are_not_a_loss(self):
        with closing(self.server.client()) as client:
            self.assertTrue(client.request("$JS.API.STREAM.PURGE.S")["success"])
        self.server.kill()
        self.server.start()
        self.add("next", "a.db")
        self.assertEqual(self.story("a.db"), ["next"])
