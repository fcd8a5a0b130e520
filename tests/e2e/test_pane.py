"""The control pane: what it tells, what it does, and whom it serves."""

import http.client
import json
import re
import socket
import time

import marmot
from case import Case, SharedCase
from marmot import eventually
from pane import ask, basic, command, leaders, placed_leaders, status
from pane import key as pane_key

ROWS = "CREATE TABLE rows(tag, n)"


class Telling(SharedCase):
    """Three nodes, two databases, one of which nobody has brought yet."""

    databases = ("main", "empty")
    prepared = {"main": ROWS}

    @classmethod
    def setUpClass(cls):
        """All is well on all nodes."""
        super().setUpClass()
        for node in cls.shared.nodes:
            placed_leaders(node)
        assert eventually(lambda: all(ask(n, "/health").status == 200
                                      for n in cls.shared.nodes))

    def test_status_tells_the_whole_node(self):
        """The documented keys, with values that agree with the node."""
        node = self.shared[2]
        with marmot.Session(node.path()) as session:

            def has_lease():
                """The lease lasts 0.3 s, which a busy machine may let pass."""
                session.sql("INSERT INTO rows VALUES('status', 1)")
                return status(node)["databases"][0]["writing"]["lease_here"]

            self.assertTrue(eventually(has_lease))
            position = session.value("PRAGMA marmot_position")
            said = status(node)
            self.assertEqual(said["node"]["id"], 2)
            self.assertEqual(said["node"]["role"], "voter")
            self.assertGreater(said["node"]["uptime_seconds"], 0)
            self.assertRegex(said["node"]["cluster"], r"^[0-9a-f-]{36}$")
            self.assertEqual([p["id"] for p in said["peers"]], [1, 2, 3])
            self.assertEqual([p["self"] for p in said["peers"]],
                             [False, True, False])
            self.assertTrue(all(p["connected"] for p in said["peers"]))
            self.assertEqual(len(said["groups"]), 16)
            main = said["databases"][0]
            self.assertEqual(main["name"], "main")
            self.assertEqual(main["path"], node.path())
            self.assertEqual(main["position"], position)
            self.assertEqual(main["copy"]["position"], position)
            self.assertEqual(main["copy"]["state"], "ready")
            self.assertEqual(main["lag"], 0)
            self.assertEqual(main["writing"]["sessions"], 1)
            self.assertGreaterEqual(main["counts"]["commits"], 1)
            empty = said["databases"][1]
            self.assertIsNone(empty["position"])
            self.assertEqual(empty["copy"]["state"], "empty")

    def test_the_overview_tells_what_is_asked_first(self):
        """How safe the cluster is, how busy, how full, and what happened."""
        self.assertTrue(eventually(lambda: all(
            status(n)["overview"]["activity"]["commits"]
            for n in self.shared.nodes)))
        with marmot.Session(self.shared[1].path()) as session:
            for n in range(20):
                session.sql("INSERT INTO rows VALUES('overview', ?)", n)

        def busy(node):
            said = status(node)["overview"]["activity"]
            return sum(said["commits"]) >= 20

        # Whichever node wrote, all have counted it; the time it took is known
        # where it was written.
        self.assertTrue(eventually(lambda: all(map(busy, self.shared.nodes))))
        said = status(self.shared[1])
        overview = said["overview"]
        self.assertEqual((overview["may_lose"], overview["majority"]), (1, True))
        latency = [s for s in overview["activity"]["latency_seconds"] if s]
        self.assertTrue(0 < max(latency) < 5, latency)
        disk = overview["disks"][0]
        self.assertTrue(0 < disk["free_bytes"] <= disk["size_bytes"], disk)
        self.assertIn("leader", [e["event"] for e in overview["events"]])
        self.assertTrue(eventually(lambda: {p["version"] for p in status(
            self.shared[2])["peers"]} == {said["node"]["version"]}))

    def test_nodes_agree_on_positions_and_checksums(self):
        """The same database has the same position and checksum everywhere."""
        with marmot.Session(self.shared[1].path()) as session:
            session.sql("INSERT INTO rows VALUES('agree', 1)")

        def copies():
            said = [status(n)["databases"][0] for n in self.shared.nodes]
            return {(d["copy"]["position"], d["copy"]["checksum"],
                     d["uuid"]) for d in said}

        eventually(lambda: len(copies()) == 1)
        self.assertEqual(len(copies()), 1, copies())

    def test_who_writes_is_named(self):
        """By number and name; a busy writer is no illness."""
        node = self.shared[1]
        with marmot.Session(node.path()) as session:
            session.sql("BEGIN IMMEDIATE")
            session.sql("INSERT INTO rows VALUES('named', 1)")
            main = status(node)["databases"][0]
            self.assertRegex(main["writing"]["locked_why"],
                             rf"^pid {session.process.pid} \(python3.*\) on "
                             "this node is writing$")
            self.assertEqual(main["health"]["status"], "ok")
            session.sql("ROLLBACK")

    def test_health_of_a_leader(self):
        """200 and a word."""
        def said():
            answers = [ask(n, "/health") for n in self.shared.nodes]
            return {(a.status, a.json()["status"]) for a in answers}

        eventually(lambda: said() == {(200, "leader")})
        self.assertEqual(said(), {(200, "leader")})

    def test_info_is_the_node_of_status(self):
        """The seed's route."""
        info = ask(self.shared[1], "/info").json()
        node = status(self.shared[1])["node"]
        self.assertEqual(info.keys(), node.keys())
        self.assertEqual(info["store"], node["store"])

    def test_metrics_are_what_prometheus_reads(self):
        """Each family once, with HELP and TYPE before its samples; buckets
        rise; names and types follow the conventions."""
        with marmot.Session(self.shared[1].path()) as session:
            session.sql("INSERT INTO rows VALUES('metrics', 1)")
        answer = ask(self.shared[1], "/metrics")
        self.assertIn("version=0.0.4", answer.headers["Content-Type"])
        types, values = self.parse_metrics(answer.body.decode())
        for name, kind in types.items():
            self.assertEqual(kind == "counter", name.endswith("_total"), name)
        self.assertGreaterEqual(values["marmot_commit_seconds_count"], 1)
        self.assertEqual(values['marmot_commit_seconds_bucket{le="+Inf"}'],
                         values["marmot_commit_seconds_count"])
        self.assertGreater(values["marmot_store_sync_seconds_sum"], 0)
        self.assertEqual(values['marmot_database_lag_transactions{db="main"}'],
                         0)
        self.assertEqual(values['marmot_peer_connected{peer="2"}'], 1)
        self.assertGreater(values['marmot_peer_sent_bytes_total{peer="2"}'], 0)
        self.assertGreater(
            values['marmot_peer_received_bytes_total{peer="3"}'], 0)
        self.assertEqual(values['marmot_health{state="leader"}'], 1)

    def parse_metrics(self, text):
        types, values, current = {}, {}, None
        sample = re.compile(r'^([a-z_]+)(\{[a-z]+="[^"]*"'
                            r'(,[a-z]+="[^"]*")*\})? (\S+)$')
        for line in text.splitlines():
            if line.startswith("# HELP "):
                current = line.split()[2]
                self.assertNotIn(current, types)
                self.assertGreater(len(line.split(None, 3)[3]), 10)
            elif line.startswith("# TYPE "):
                self.assertEqual(line.split()[2], current)
                types[current] = line.split()[3]
            else:
                found = sample.match(line)
                self.assertIsNotNone(found, line)
                self.assertTrue(found[1].startswith(current), line)
                values[found[1] + (found[2] or "")] = float(found[4])
        for name, kind in types.items():
            buckets = [v for k, v in values.items()
                       if k.startswith(name + "_bucket")]
            if kind == "histogram":
                self.assertEqual(buckets, sorted(buckets), name)
        return types, values

    def test_a_lease_that_changes_hands_is_counted(self):
        """By the leader of the group."""
        def handovers():
            return sum(g["lease_handovers"] for n in self.shared.nodes
                       for g in status(n)["groups"])

        before = handovers()
        for node_id in 1, 2, 3, 1:
            with marmot.Session(self.shared[node_id].path()) as session:
                session.sql("INSERT INTO rows VALUES('lease', ?)", node_id)
        self.assertGreaterEqual(handovers() - before, 3)

    def test_events_come_at_once_and_after_a_change(self):
        """Server-sent events, each a whole status document."""
        connection = http.client.HTTPConnection("127.0.0.1",
                                                self.shared[3].pane,
                                                timeout=20)
        self.addCleanup(connection.close)
        connection.request("GET", "/events")
        response = connection.getresponse()
        self.assertEqual(response.headers["Content-Type"], "text/event-stream")

        def event():
            while True:
                line = response.readline().decode()
                self.assertTrue(line, "the stream has ended")
                if line.startswith("data: "):
                    return json.loads(line[6:])

        txid = int(event()["databases"][0]["position"].split(":")[0])
        with marmot.Session(self.shared[1].path()) as session:
            session.sql("INSERT INTO rows VALUES('event', 1)")
        end = time.monotonic() + 10
        while time.monotonic() < end:
            position = event()["databases"][0]["position"]
            if int(position.split(":")[0]) > txid:
                return
        self.fail("no event told of the transaction")

    def test_many_may_listen_but_not_any_number(self):
        """Beyond 32 streams a 503 says so; when some end, there is room."""
        held = []
        for _ in range(32):
            connection = http.client.HTTPConnection(
                "127.0.0.1", self.shared[2].pane, timeout=20)
            connection.request("GET", "/events")
            self.assertEqual(connection.getresponse().status, 200)
            held.append(connection)
        refused = ask(self.shared[2], "/events")
        self.assertEqual(refused.status, 503)
        self.assertEqual(status(self.shared[2])["node"]["id"], 2)
        for connection in held:
            connection.sock.close()
            connection.close()
        with marmot.Session(self.shared[1].path()) as session:
            session.sql("INSERT INTO rows VALUES('listen', 1)")

        def has_room():
            connection = http.client.HTTPConnection(
                "127.0.0.1", self.shared[2].pane, timeout=20)
            connection.request("GET", "/events")
            code = connection.getresponse().status
            connection.close()
            return code == 200

        self.assertTrue(eventually(has_room, timeout=25, every=0.5))

    def test_wrong_requests_get_a_message_and_a_status(self):
        """404, 400, 405, 413, never anything else, and always in words."""
        node = self.shared[1]
        for path, method, body, expected in (
                ("/nothing", "GET", None, 404),
                ("/status/", "GET", None, 404),
                ("/move/cluster/1", "POST", None, 404),
                ("/move/cluster/99/node/1", "POST", None, 404),
                ("/move/cluster/0/node/9", "POST", None, 404),
                ("/move/cluster/x/node/1", "POST", None, 400),
                ("/move/cluster/1/node/-1", "POST", None, 400),
                ("/backup/a%20b", "GET", None, 400),
                ("/backup/" + "x" * 129, "GET", None, 400),
                ("/status", "POST", None, 405),
                ("/status", "DELETE", None, 405),
                ("/status", "OPTIONS", None, 405),
                ("/shuffle", "GET", None, 405),
                ("/move/cluster/0/node/1", "GET", None, 405),
                ("/shuffle", "PUT", None, 405),
                ("/shuffle", "POST", b"x" * 70000, 413)):
            with self.subTest(path=path, method=method):
                answer = ask(node, path, method, body=body)
                self.assertEqual(answer.status, expected, answer.body)
                said = answer.json()
                self.assertEqual(said["status"], expected)
                self.assertGreater(len(said["error"]), 10)
                if expected == 405:
                    self.assertIn(answer.headers["Allow"],
                                  ("GET, HEAD", "POST"))

    def test_a_body_without_a_length_is_bounded(self):
        """Chunks without end: 413, and the node goes on."""
        connection = http.client.HTTPConnection(
            "127.0.0.1", self.shared[1].pane, timeout=20)
        connection.request("POST", "/shuffle", iter([b"y" * 1000] * 100),
                           encode_chunked=True,
                           headers={"Transfer-Encoding": "chunked",
                                    **pane_key(self.shared[1])})
        self.assertEqual(connection.getresponse().status, 413)
        connection.close()
        self.assertEqual(ask(self.shared[1], "/health").status, 200)

    def test_head_has_no_body(self):
        """As a load balancer may ask."""
        answer = ask(self.shared[1], "/health", "HEAD")
        self.assertEqual((answer.status, answer.body), (200, b""))

    def test_garbage_does_no_harm(self):
        """Bytes that are no HTTP, headers beyond measure."""
        for garbage in (b"\0\1\2\3\r\n\r\n", b"GET\r\n\r\n",
                        b"GET /" + b"a" * 100000 + b" HTTP/1.1\r\n\r\n",
                        b"GET / HTTP/1.1\r\n" + b"a: b\r\n" * 20000 + b"\r\n",
                        (b"POST /shuffle HTTP/1.1\r\nHost: localhost\r\n"
                         b"Content-Length: -5\r\n\r\n")):
            with socket.create_connection(
                    ("127.0.0.1", self.shared[1].pane), timeout=1) as raw:
                try:
                    raw.sendall(garbage)
                    raw.shutdown(socket.SHUT_WR)
                    while raw.recv(65536):
                        pass
                except OSError:
                    pass  # it may hang up early, or wait for the rest
        self.assertEqual(ask(self.shared[1], "/health").status, 200)

    def test_clients_that_never_ask_make_room(self):
        """The pane answers others, however many connections are held."""
        held = []
        for _ in range(200):
            held.append(socket.create_connection(
                ("127.0.0.1", self.shared[1].pane), timeout=5))
            self.addCleanup(held[-1].close)
            held[-1].sendall(b"GET /health HTTP/1.1\r\nX: ")
        for _ in range(20):
            self.assertEqual(ask(self.shared[1], "/health").status, 200)

    def test_a_page_of_another_site_changes_nothing(self):
        """Origin, Sec-Fetch-Site and Host are looked at."""
        node = self.shared[1]
        here = f"127.0.0.1:{node.pane}"
        for headers, expected in (
                ({"Origin": f"http://{here}"}, 202),
                ({"Origin": "http://evil.example"}, 403),
                ({"Origin": "null"}, 403),
                ({"Sec-Fetch-Site": "cross-site"}, 403),
                ({"Host": f"evil.example:{node.pane}"}, 403),
                ({"Host": f"evil.example:{node.pane}",
                  "Origin": f"http://evil.example:{node.pane}"}, 403)):
            with self.subTest(headers=headers):
                answer = ask(node, "/shuffle", "POST", headers)
                self.assertEqual(answer.status, expected, answer.body)
        rebound = ask(node, "/status",
                      headers={"Host": f"evil.example:{node.pane}"})
        self.assertEqual(rebound.status, 403)
        self.assertNotIn(b"databases", rebound.body)

    def test_status_and_list_are_tables(self):
        """For people; -json gives the documents."""
        done = command("status", "-all", node=self.shared[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertRegex(done.stdout, "^healthy: ")
        self.assertNotIn("health:", done.stdout)
        self.assertRegex(done.stdout, r"(?m)^main +\d+ +ready +0 ")
        self.assertRegex(done.stdout, r"(?m)^127.0.0.1:\d+ +2 +voter +connected")
        self.assertRegex(done.stdout,
                         r"(?m)^\d+ shards? without a database, with a quorum$")
        done = command("list", node=self.shared[1])
        self.assertRegex(done.stdout,
                         rf"(?m)^main +ready .* {self.shared[1].path()}$")
        said = json.loads(command("status", "-json",
                                  node=self.shared[1]).stdout)
        self.assertEqual(said["node"]["id"], 1)
        said = json.loads(command("info", "-json", node=self.shared[3]).stdout)
        self.assertEqual(said["id"], 3)
        said = json.loads(command("list", "-json", node=self.shared[3]).stdout)
        self.assertEqual([d["name"] for d in said], ["main", "empty"])

    def test_wrong_commands_get_a_message_and_a_status(self):
        """2 for usage, 1 for what failed."""
        for words, expected, said in (
                (["nothing"], 2, "no such command"),
                (["status", "-nothing"], 2, "-nothing"),
                (["status", "-pane"], 2, "needs a value"),
                (["status", "main", "more"], 2, "usage"),
                (["status", "-timeout", "x"], 2, "-timeout x"),
                (["move"], 2, "usage"),
                (["move", "b", "1"], 2, "usage"),
                (["move", "1", "localhost:1"], 1, "is not a member"),
                (["shuffle", "1"], 2, "usage"),
                (["status", "-pane", "127.0.0.1:1"], 1, "127.0.0.1:1"),
                (["status", "-pane", "ftp://127.0.0.1"], 1, "ftp:"),
                (["move", "99", "1"], 1, "no shard 99"),
                (["move", "0", "77"], 1, "no node 77")):
            with self.subTest(words=words):
                node = None if "-pane" in words else self.shared[1]
                done = command(*words, node=node)
                self.assertEqual(done.returncode, expected, done.stdout)
                self.assertIn(said, done.stdout)
                self.assertEqual(done.stdout.count("\n"), 1, done.stdout)


class Unhealthy(Case):
    """What cannot be used is said wherever somebody may look, with the name of
    the database and the reason."""

    def metric(self, node, start):
        text = ask(node, "/metrics").body.decode()
        return [line for line in text.splitlines() if line.startswith(start)]

    def event(self, node):
        connection = http.client.HTTPConnection("127.0.0.1", node.pane,
                                                timeout=20)
        self.addCleanup(connection.close)
        connection.request("GET", "/events")
        response = connection.getresponse()
        while True:
            line = response.readline().decode()
            if line.startswith("data: "):
                return json.loads(line[6:])

    def assertSaid(self, node, name, reason):
        """The whole node says it, and the other databases are well."""
        whole = f"database {name}: .*{reason}"
        health = ask(node, "/health")
        self.assertEqual(health.status, 503)
        self.assertEqual(health.json()["status"], "locked")
        self.assertRegex(health.json()["why"], whole)
        for document in status(node), self.event(node):
            self.assertEqual(document["health"]["status"], "locked")
            self.assertRegex(document["health"]["why"], whole)
            one = {d["name"]: d["health"] for d in document["databases"]}
            self.assertEqual(one.pop(name)["status"], "locked")
            self.assertEqual({d["status"] for d in one.values()}, {"ok"})
        self.assertEqual(self.metric(node, "marmot_health{state=\"locked\"}"),
                         ["marmot_health{state=\"locked\"} 1"])
        self.assertIn(f"marmot_database_healthy{{db=\"{name}\"}} 0",
                      self.metric(node, "marmot_database_healthy"))
        found = self.metric(node, "marmot_database_unhealthy")
        self.assertEqual(len(found), 1, found)
        self.assertRegex(found[0], f"db=\"{name}\",why=\".*{reason}.*\"}} 1$")
        self.assertRegex(command("status", node=node).stdout,
                         f"(?m)^health: locked: {whole}")
        node.wait_log(f"W not_healthy db={name} why=.*{reason}")

    def test_a_refused_database(self):
        """Attached with a content that is not the cluster's."""
        cluster = self.rows_cluster(3)
        self.assertTrue(eventually(
            lambda: ask(cluster[2], "/health").status == 200))
        for node, content in (cluster[1], "a"), (cluster[2], "b"):
            marmot.make_database(node.path("extra"),
                                 f"CREATE TABLE t AS SELECT '{content}'")
            command("attach", f"extra={node.path('extra')}", node=node)
            node.wait_log(r"\b(ready|refused) db=extra\b|differ")
        self.assertTrue(eventually(
            lambda: ask(cluster[2], "/health").status == 503))
        self.assertSaid(cluster[2], "extra", "holds another database")
        # So only one voter has it.
        self.assertTrue(eventually(lambda: ask(
            cluster[1], "/health").json()["status"] == "locked"))
        self.assertSaid(cluster[1], "extra", "1 of 3 voters hold the content")
        command("detach", "extra", node=cluster[2])
        self.assertTrue(eventually(
            lambda: ask(cluster[2], "/health").status == 200))
        command("attach", f"extra={cluster[3].path('extra')}", node=cluster[3])
        self.assertTrue(eventually(
            lambda: ask(cluster[1], "/health").status == 200))

    def test_a_new_cluster_is_well(self):
        """Nobody has written anything yet, and nothing is the matter."""
        cluster = self.cluster(3)
        placed_leaders(cluster[1])  # A shard has no leader during a handover.
        self.assertTrue(eventually(
            lambda: ask(cluster[1], "/health").status == 200))
        main = status(cluster[1])["databases"][0]
        self.assertEqual(main["health"], {"status": "ok", "why": None})
        self.assertEqual(main["copy"]["state"], "empty")
        self.assertIsNone(main["writing"]["locked_why"])
        with marmot.Session(cluster[1].path()) as session:
            said = session.value("PRAGMA marmot_status")
        self.assertIn(" state=empty ", said)
        self.assertNotIn("why=", said)

    def test_the_death_of_a_node_is_no_illness_of_the_others(self):
        """A load balancer that asks often never hears a 503."""
        cluster = self.rows_cluster(3)
        others = [cluster[1], cluster[2]]
        self.assertTrue(eventually(lambda: all(
            ask(n, "/health").status == 200 for n in others)))
        cluster[3].kill()
        end = time.monotonic() + 4
        while time.monotonic() < end:
            for node in others:
                answer = ask(node, "/health")
                self.assertEqual(answer.status, 200, answer.body)
            time.sleep(0.05)


class Copies(Case):
    """On which nodes a database is, and how many more may be lost."""

    def seen(self, node, name="main"):
        """({node: state, "away"}, may_lose) as this node tells."""
        one = next(d for d in status(node)["databases"] if d["name"] == name)
        return ({c["node"]: c["state"] if c["connected"] else "away"
                 for c in one["copies"]}, one["may_lose"])

    def assertSeen(self, node, copies, may_lose, name="main"):
        expected = (dict(enumerate(copies.split(), 1)), may_lose)
        if not eventually(lambda: self.seen(node, name) == expected):
            self.fail(f"{self.seen(node, name)} is not {expected}")

    def test_a_single_copy_does_not_look_replicated(self):
        """Attached on one node of three, and written there."""
        cluster = self.rows_cluster(3)
        node = cluster[1]
        self.assertSeen(node, "ready ready ready", 1)
        command("attach", f"solo={node.path('solo')}", node=node)
        with marmot.Session(node.path("solo")) as session:
            self.writes(session, ROWS)
        self.assertSeen(node, "ready none none", 0, "solo")
        self.assertSeen(node, "ready ready ready", 1)
        said = command("status", "-all", node=node).stdout
        self.assertRegex(said, r"(?m)^solo .* 1 of 3 +0 +1 ")
        self.assertRegex(said, r"(?m)^main .* 3 of 3 +1 +1, 2, 3 ")
        self.assertRegex(said, r"(?m)^warning: database solo has one copy only,"
                               " on node 1")
        health = ask(node, "/health")
        self.assertEqual(health.status, 200)
        self.assertEqual(len(health.json()["warnings"]), 1)
        metrics = ask(node, "/metrics").body.decode()
        self.assertIn('marmot_database_copies{db="solo"} 1\n', metrics)
        self.assertIn('marmot_database_may_lose_nodes{db="main"} 1\n', metrics)
        done = command("verify", "solo", node=node)
        self.assertEqual(done.returncode, 1)
        self.assertIn("solo: only one copy could be read", done.stdout)
        self.assertEqual(command("verify", "main", node=node).returncode, 0)
        # It comes to the others as soon as they keep it.
        command("attach", f"solo={cluster[2].path('solo')}", node=cluster[2])
        self.assertSeen(node, "ready ready none", 1, "solo")
        self.assertTrue(eventually(
            lambda: ask(node, "/health").json()["warnings"] == []))
        done = command("verify", "solo", node=node)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertIn("solo: copies of 2 of 3 nodes were compared", done.stdout)

    def test_a_node_that_is_away_is_missed(self):
        """Until it is back and has what was written meanwhile."""
        cluster = self.rows_cluster(3)
        self.assertSeen(cluster[1], "ready ready ready", 1)
        cluster[3].kill()
        self.assertSeen(cluster[1], "ready ready away", 0)
        with marmot.Session(cluster[1].path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('away', 1)")
            position = session.value("PRAGMA marmot_position")
        # If node 3 was the leader, a fence precedes the row.
        self.assertEqual(status(cluster[1])["databases"][0]["copies"][2]["lag"],
                         int(position.split(":")[0]))
        self.assertSeen(cluster[2], "ready ready away", 0)
        said = command("status", "main", node=cluster[2]).stdout
        self.assertRegex(said, r"(?m)^main .* 2 of 3 +0 +1, 2, 3 \(down\) ")
        self.assertRegex(said, r"(?m)^warning: node 3 \(127.* If one more voter")
        cluster[3].start().wait_ready()
        self.assertSeen(cluster[2], "ready ready ready", 1)
        self.assertTrue(eventually(lambda: {
            c["position"] for c in status(cluster[2])["databases"][0]["copies"]
        } == {position}))

    def test_a_cluster_of_one_says_so(self):
        """And so does one whose later -bootstrap is not for it."""
        cluster = self.cluster(2, start=False)
        alone = cluster[1]
        words = [str(word) for word in alone.command()]
        at = words.index("-bootstrap")
        alone.start_command(words[:at] + words[at + 2:]).wait_ready()
        self.assertTrue(eventually(
            lambda: ask(alone, "/health").status == 200))
        said = ask(alone, "/health").json()["warnings"]
        self.assertEqual(len(said), 1)
        self.assertIn("this cluster has one node", said[0])
        self.assertBecomes((alone.raft / "members").exists, True)
        alone.stop()
        alone.start().wait_ready()
        reason = ("-bootstrap names node 2, which is not a member of this "
                  "cluster.*-join " + alone.address())
        alone.wait_log(f"W flags why=.*{reason}")
        self.assertRegex(command("status", node=alone).stdout,
                         f"(?m)^warning: {reason}")

    def test_an_address_that_others_cannot_reach(self):
        """-bind 127.0.0.1 with a peer that is not on this host."""
        address = own_address()
        if address is None:
            self.skipTest("this host has no address but loopback")
        node = self.cluster(1, start=False)[1]
        node.start("-bootstrap", f"2@{address}:{marmot.free_port()}")
        node.wait_log("W flags why=\"this node advertises the loopback address "
                      f"{node.address()}, .*node 2 is at {address}")


class Leading(Case):
    def test_a_move_by_hand_stays_until_the_next_shuffle(self):
        """Asked at a node that leads nothing of it."""
        cluster = self.rows_cluster(3)
        home = placed_leaders(cluster[1])
        to = home[0] % 3 + 1
        asked = cluster[(to % 3) + 1]
        done = command("move", "0", to, node=asked)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertIn(f"node {to} ({cluster[to].address()}) leads", done.stdout)
        time.sleep(4)  # balancing would have taken a second or two
        for node in cluster.nodes:
            self.assertEqual(leaders(node)[0], to)
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('moved', 1)")
        done = command("shuffle", node=asked)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertTrue(eventually(lambda: leaders(cluster[1]) == home))

    def test_shuffle_spreads_the_groups_of_a_dead_node(self):
        """Evenly over those that are left; it gets them back when it
        returns."""
        cluster = self.rows_cluster(3)
        home = placed_leaders(cluster[1])
        cluster[3].kill()
        self.assertTrue(eventually(
            lambda: set(leaders(cluster[1]).values()) == {1, 2}))
        done = command("shuffle", node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        led = list(leaders(cluster[1]).values())
        self.assertEqual(sorted([led.count(1), led.count(2)]), [8, 8])
        self.assertBecomes(lambda: list(leaders(cluster[2]).values()), led)
        cluster[3].start().wait_ready()
        self.assertTrue(eventually(lambda: leaders(cluster[2]) == home))

    def test_what_cannot_be_moved(self):
        """A replica never leads; a node that is away cannot now; without a
        majority nothing moves."""
        cluster = self.cluster(3, replicas=1)
        answer = ask(cluster[1], "/move/cluster/0/node/4", "POST")
        self.assertEqual(answer.status, 409, answer.body)
        self.assertIn("replica", answer.json()["error"])
        self.assertTrue(eventually(
            lambda: ask(cluster[4], "/health").json()["status"] == "replica"))
        cluster[3].kill()
        self.assertTrue(eventually(
            lambda: None not in leaders(cluster[1]).values()
            and 3 not in leaders(cluster[1]).values()))
        answer = ask(cluster[1], "/move/cluster/0/node/3", "POST")
        self.assertEqual(answer.status, 503, answer.body)
        cluster[2].kill()
        self.assertTrue(eventually(lambda: ask(
            cluster[1], "/health").json()["status"] == "no-quorum"))
        self.assertIn("1 of 3 reachable",
                      ask(cluster[1], "/health").json()["why"])
        self.assertTrue(eventually(
            lambda: ask(cluster[1], "/move/cluster/0/node/2", "POST").status
            == 503))

    def test_the_move_command_waits_for_an_election(self):
        cluster = self.cluster(3)
        leader = placed_leaders(cluster[1])[0]
        asked = cluster[leader % 3 + 1]
        cluster[leader].kill()
        done = command("move", "0", asked.id, node=asked)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_get_moves_only_with_pane_compat(self):
        """The seed's forms."""
        cluster = self.cluster(1, flags=["-pane-compat"])
        answer = ask(cluster[1], "/move/cluster/3/node/1")
        self.assertEqual((answer.status, answer.json()),
                         (202, {"shard": 3, "from": 1, "to": 1}))
        self.assertEqual(ask(cluster[1], "/shuffle").status, 202)
        self.assertEqual(ask(cluster[1], "/shuffle", "POST").status, 202)
        crossed = ask(cluster[1], "/shuffle",
                      headers={"Sec-Fetch-Site": "cross-site"})
        self.assertEqual(crossed.status, 403)


def own_address():
    """An address of this host that is not loopback, or None."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(("192.0.2.1", 9))  # sends nothing
            return probe.getsockname()[0]
        except OSError:
            return None


class Keys(Case):
    def node(self, key, bind="127.0.0.1"):
        node = self.cluster(1, start=False)[1]
        if key is not None:
            node.env = {"AUTH_KEY": key}
        command_line = [str(word) for word in node.command()]
        command_line[command_line.index("-bind-pane") + 1] = \
            f"{bind}:{node.pane}"
        return node.start_command(command_line).wait_ready()

    def test_a_key_in_either_form(self):
        """user:password, or the header as it is; 401 without."""
        for key, good, bad in (
                ("joe:secret", basic("joe:secret"), basic("joe:wrong")),
                ("Basic " + "am9lOnNlY3JldA==", basic("joe:secret"),
                 basic("joe:wrong")),
                ("opaque", {"Authorization": "opaque"},
                 {"Authorization": "opaqu"})):
            with self.subTest(key=key):
                node = self.node(key)
                for path in "/", "/health", "/status", "/metrics", "/events", \
                        "/nothing":
                    for headers in {}, bad:
                        answer = ask(node, path, headers=headers)
                        self.assertEqual(answer.status, 401, path)
                        self.assertIn("Basic", answer.headers[
                            "WWW-Authenticate"])
                self.assertEqual(ask(node, "/shuffle", "POST").status, 401)
                self.assertEqual(ask(node, "/status", headers=good).status, 200)
                self.assertEqual(
                    ask(node, "/shuffle", "POST", headers=good).status, 202)
                node.kill()

    def test_the_command_line_brings_the_key(self):
        """From AUTH_KEY in its own environment."""
        for key in "joe:se cret", "Bearer abc":
            node = self.node(key)
            done = command("info", node=node)
            self.assertEqual(done.returncode, 1)
            self.assertIn("AUTH_KEY", done.stdout)
            done = command("info", node=node, env={"AUTH_KEY": key})
            self.assertEqual(done.returncode, 0, done.stdout)
            node.kill()

    def test_another_address_needs_a_key(self):
        """Bound to all addresses: without a key only loopback is served."""
        address = own_address()
        if address is None:
            self.skipTest("this host has no address but loopback")
        node = self.node(None, "0.0.0.0")
        self.assertEqual(ask(node, "/status").status, 200)
        for path, method in (("/", "GET"), ("/status", "GET"),
                             ("/shuffle", "POST"), ("/nothing", "GET")):
            answer = ask(node, path, method, host=address)
            self.assertEqual(answer.status, 403, path)
            self.assertIn("AUTH_KEY", answer.json()["error"])
        node.kill()
        node = self.node("joe:secret", "0.0.0.0")
        self.assertEqual(ask(node, "/status", host=address).status, 401)
        self.assertEqual(ask(node, "/status", host=address,
                             headers=basic("joe:secret")).status, 200)


class Ports(Case):
    def test_a_given_port_that_is_in_use_is_an_error(self):
        """The node says which, and exits before it touches anything."""
        cluster = self.cluster(1, start=False)
        with socket.socket() as taken:
            taken.bind(("127.0.0.1", cluster[1].pane))
            taken.listen()
            cluster[1].start_command(cluster[1].command())
            self.assertExits(cluster[1], rf"-bind-pane \S*:{cluster[1].pane}.*"
                                         "in use")
        self.assertFalse(cluster[1].raft.exists())

    def start_without_pane(self, node):
        words = [str(word) for word in node.command()]
        at = words.index("-bind-pane")
        return node.start_command(words[:at] + words[at + 2:]).wait_ready()

    def test_the_default_port_in_use_is_no_error(self):
        """Two nodes on one host without flags: the second has no pane, which
        its log says."""
        with socket.socket() as taken:
            # Otherwise a closed connection would block this bind, but not the node's.
            taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                taken.bind(("127.0.0.1", 6010))
            except OSError:
                pass  # somebody else has it, which serves as well
            taken.listen()
            node = self.start_without_pane(self.cluster(1, start=False)[1])
        self.assertRegex(node.log(), r"no_pane localhost:6010 is in use")
        self.assertEqual(node.stop(), 0)

    def test_none_means_no_pane(self):
        """-bind-pane none."""
        node = self.cluster(1, start=False)[1]
        words = [str(word) for word in node.command()]
        words[words.index("-bind-pane") + 1] = "none"
        node.start_command(words).wait_ready()
        self.assertNotRegex(node.log(), r"\bpane\b")

    def test_a_name_that_is_none(self):
        """What the resolver says is said."""
        node = self.cluster(1, start=False)[1]
        words = [str(word) for word in node.command()]
        words[words.index("-bind-pane") + 1] = "no-such-host.invalid:6010"
        node.start_command(words)
        self.assertExits(node, "-bind-pane no-such-host.invalid:6010")

    def test_the_pane_tells_that_the_node_stops(self):
        """Until it is gone; and an open stream does not keep it."""
        cluster = self.rows_cluster(3)
        connection = http.client.HTTPConnection(
            "127.0.0.1", cluster[1].pane, timeout=20)
        connection.request("GET", "/events")
        response = connection.getresponse()
        self.assertEqual(cluster[1].stop(), 0)
        response.read()
        connection.close()
        with self.assertRaises(OSError):
            ask(cluster[1], "/health")
