"""A consumer that mirrors by primary key ends with the content of the database,
for random schemas and transactions, through every kind of receiver."""

import collections
import http.server
import json
import random
import sqlite3
import threading

import lines
import marmot
import nats
from case import Case

import pane

# The definition of each kind of table, and the columns of its key.
KINDS = [
    ("(a TEXT PRIMARY KEY, b, v)", "a"),
    ("(a, b, v, PRIMARY KEY(b, a))", "ab"),
    ("(a TEXT PRIMARY KEY, b, v) WITHOUT ROWID", "a"),
    ("(a, b, v, PRIMARY KEY(a, b)) WITHOUT ROWID", "ab"),
    ("(a, b INTEGER PRIMARY KEY, v)", "b"),
    ("(a, b, v)", None),
]

# In its first run, it exits in the middle of the stream.
PROGRAM = """\
import json, os, sys
first = not os.path.exists(sys.argv[1])
with open(sys.argv[1], "a", buffering=1) as out:
    for count, line in enumerate(sys.stdin):
        out.write(line)
        source = json.loads(line)["source"]
        if first and count == 30:
            break
        if source["row"] + 1 == source["rows"]:
            print(source["txid"], flush=True)
"""


class Hook(http.server.BaseHTTPRequestHandler):
    """Refuses its second request, and every body over 4000 bytes."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.count += 1
        status = 503 if self.server.count == 2 else 413 if len(body) > 4000 else 204
        if status == 204:
            self.server.events += map(json.loads, body.splitlines())
        self.send_response(status)
        self.end_headers()

    def log_message(self, *args):
        pass


def statement(rng, table):
    a, b, v = f"'k{rng.randrange(8)}'", rng.randrange(8), rng.randrange(3)
    return rng.choice(
        [
            f"REPLACE INTO {table} VALUES({a}, {b}, {v})",
            f"REPLACE INTO {table} VALUES({a}, {b}, {v})",
            f"UPDATE OR REPLACE {table} SET a = {a} WHERE b = {b}",
            f"UPDATE {table} SET v = {v} WHERE b < {b}",
            f"DELETE FROM {table} WHERE a = {a}",
        ]
    )


def transactions_of(events):
    """Yields each complete transaction once, as the manual recommends."""
    done, rows = 0, []
    for event in events:
        source = event["source"]
        rows = [*rows, event] if source["row"] else [event]
        if source["row"] + 1 == source["rows"] and source["txid"] > done:
            done = source["txid"]
            yield rows


def mirror(events, keys):
    tables = {name: {} if key else collections.Counter() for name, key in keys.items()}
    for rows in transactions_of(events):
        for event in rows:
            assert event["op"] != "gap", event
            if event["op"] not in ("c", "u", "d"):
                continue
            name, before, after = event["source"]["table"], *map(
                event.get, ("before", "after")
            )
            table, key = tables[name], keys[name]
            if key is None:
                table.subtract([tuple(before.values())] if before else [])
                table.update([tuple(after.values())] if after else [])
            elif after:
                table[tuple(after[c] for c in key)] = tuple(after.values())
            else:
                table.pop(tuple(before[c] for c in key), None)
    return {
        name: sorted(table.values() if keys[name] else table.elements())
        for name, table in tables.items()
    }


class Mirror(Case):
    seeds, transactions = [1], 150

    def hook(self):
        server = http.server.HTTPServer(("127.0.0.1", 0), Hook)
        server.count, server.events = 0, []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def write(self, node, rng, keys):
        with marmot.Session(node.path(), busy_ms=20000) as session:
            for _ in range(self.transactions // 2):
                tables = rng.choices([*keys, "words"], k=rng.randint(1, 6))
                body = ";".join(statement(rng, table) for table in tables)
                session.script(f"BEGIN; {body}; COMMIT")

    def wait_delivered(self, node, receivers, txid=None):
        def delivered():
            sinks = pane.status(node)["sinks"]
            return len(sinks) == receivers and all(
                sink["txid"] if txid else sink["behind"] == 0 for sink in sinks
            )

        self.assertTrue(marmot.eventually(delivered, 90, every=0.3))

    def check(self, seed):
        rng, cluster = random.Random(seed), self.cluster(1, start=False)
        node, hook, out = cluster[1], self.hook(), cluster.folder / "out"
        program = cluster.folder / "program.py"
        program.write_text(PROGRAM)
        urls = [
            f"exec:{marmot.PYTHON} {program} {out}",
            f"http://127.0.0.1:{hook.server_port}/",
        ]
        server = None if nats.missing() else nats.Server(cluster.folder)
        if server:
            self.addCleanup(server.kill)
            urls.append(server.url("/CHANGES"))
        flags = ["-changes", node.folder / "changes"]
        flags += [word for url in urls for word in ("-publish", url)]
        node.start(*flags).wait_ready()
        kinds = {f"t{i}": k for i, k in enumerate(KINDS[:1] + rng.choices(KINDS, k=7))}
        keys = {name: key for name, (_, key) in kinds.items()}
        with marmot.Session(node.path()) as session:
            session.sql("CREATE VIRTUAL TABLE words USING fts5(a, b, v)")
            for name, (definition, _) in kinds.items():
                session.sql(f"CREATE TABLE {name}{definition}")
        self.write(node, rng, keys)
        self.wait_delivered(node, len(urls), txid=True)
        node.kill()
        if server:
            server.kill()
            server.start()
        node.start(*flags).wait_ready()
        self.write(node, rng, keys)
        self.wait_delivered(node, len(urls))

        received = {
            "file": lines.read(node),
            "http": hook.events,
            "exec": map(json.loads, out.read_text().splitlines()),
        }
        if server:
            client = server.client()
            self.addCleanup(client.close)
            received["nats"] = [json.loads(m[2]) for m in client.stream("CHANGES")]
            self.assertEqual(received["nats"], received["file"])
        db = sqlite3.connect(f"file:{node.path()}?mode=ro", uri=True)
        self.addCleanup(db.close)
        want = {name: sorted(db.execute(f"SELECT * FROM {name}")) for name in keys}
        for way, events in received.items():
            self.assertEqual(mirror(events, keys), want, f"{way}, seed {seed}")

    def test_every_mirror_equals_the_database(self):
        for seed in self.seeds:
            self.check(seed)


@marmot.expensive
class LongMirror(Mirror):
    seeds, transactions = range(2, 6), 1500
