"""The lines that a node writes with -changes, read and replayed as a user of
them would."""

import base64
import json
import re
import sqlite3

from case import Case

PLACE = ("txid", "row", "rows", "history")


def read(node, name="main"):
    """All lines of a database, in order, as dictionaries."""
    folder = node.folder / "changes" / name
    text = b"".join(file.read_bytes() for file in sorted(folder.glob("*.jsonl")))
    return [json.loads(line) for line in text.splitlines()]


def last_is(node, text, name="main"):
    """Returns True if the last complete line has this text as a value."""
    file = max((node.folder / "changes" / name).glob("*.jsonl"))
    with open(file, "rb") as events:
        events.seek(max(0, file.stat().st_size - 300))
        tail = events.read()
    return tail.endswith(b"\n") and f'"{text}"'.encode() in tail.splitlines()[-1]


def by_id(lines):
    """{(history, since, txid, row): what happened}, without the node's clock;
    `since` is txid - 1 but for a node that was away. A node that was killed has a
    gap where a transaction without rows was the last one."""
    found = {}
    for line in lines:
        source = line["source"]
        since = source.get("since", source["txid"] - 1)
        key = source["history"], since, source["txid"], source["row"]
        assert key not in found, f"{key} is there twice"
        found[key] = {k: v for k, v in line.items() if k != "ts_ms"}
        if line["op"] == "gap" and since + 1 == source["txid"]:
            alone = {k: v for k, v in source.items() if k != "since"}
            found[key] = {"op": "none", "source": alone}
    return found


def quoted(name):
    return '"' + name.replace('"', '""') + '"'


class Replay:
    """An empty database to which lines are applied."""

    def __init__(self):
        self.db = sqlite3.connect(":memory:", isolation_level=None)
        self.next = None  # (txid, row)

    def check_place(self, source):
        txid, row = source["txid"], source["row"]
        if row == 0 and "since" in source:
            assert self.next in (None, (source["since"] + 1, 0)), f"{source}"
            self.next = (txid, 0)
        assert self.next in (None, (txid, row)), f"{source} after {self.next}"
        last = row + 1 == source["rows"]
        self.next = (txid + 1, 0) if last else (txid, row + 1)

    def columns(self, table):
        return [
            r[1]
            for r in self.db.execute(f"PRAGMA table_xinfo({quoted(table)})")
            if r[6] == 0
        ]

    def change_table(self, table, sql):
        old = self.columns(table)
        if old:
            self.db.execute(f"ALTER TABLE {quoted(table)} RENAME TO old_one")
        if sql is not None:
            self.db.execute(sql)
            both = ",".join(quoted(c) for c in self.columns(table) if c in old)
            if both:
                self.db.execute(
                    f"INSERT INTO {quoted(table)}({both}) SELECT {both} FROM old_one"
                )
        self.db.execute("DROP TABLE IF EXISTS old_one")

    @staticmethod
    def values(row, coded):
        return {
            name: base64.b64decode(value) if name in coded else value
            for name, value in row.items()
        }

    def delete(self, table, row):
        where = " AND ".join(f"{quoted(name)} IS ?" for name in row)
        alias = "rowid" if self.has_rowid(table) else quoted(next(iter(row)))
        done = self.db.execute(
            f"DELETE FROM {quoted(table)} WHERE {alias} = (SELECT {alias} FROM "
            f"{quoted(table)} WHERE {where} LIMIT 1)",
            list(row.values()),
        )
        assert done.rowcount == 1, f"{table} has no {row}"

    def has_rowid(self, table):
        return not self.db.execute(
            "SELECT wr FROM pragma_table_list(?)", (table,)
        ).fetchone()[0]

    def apply(self, line):
        source = line["source"]
        self.check_place(source)
        if "renamed_from" in line:
            old, new = quoted(line["renamed_from"]), quoted(source["table"])
            self.db.execute(f"ALTER TABLE {old} RENAME TO {new}")
        if line["op"] == "schema":
            self.change_table(source["table"], line["sql"])
        elif line["op"] in "cud":
            coded = line.get("base64", [])
            if line["before"] is not None:
                self.delete(
                    source["table"],
                    self.values(line["before"], line.get("base64_before", coded)),
                )
            if line["after"] is not None:
                row = self.values(line["after"], coded)
                names = ",".join(quoted(name) for name in row)
                marks = ",".join("?" * len(row))
                self.db.execute(
                    f"INSERT INTO {quoted(source['table'])}({names}) VALUES({marks})",
                    list(row.values()),
                )
        else:
            assert line["op"] in ("none", "gap"), line


def rows(db):
    """{table: its rows, sorted}, without virtual tables."""
    names = [
        r[0]
        for r in db.execute(
            "SELECT name FROM pragma_table_list WHERE schema = 'main' AND "
            "type = 'table' AND name NOT LIKE 'sqlite_%' ORDER BY name"
        )
    ]
    return {
        name: sorted(db.execute(f"SELECT * FROM {quoted(name)}").fetchall(), key=repr)
        for name in names
    }


def lost_resumed_commit(node, told):
    """Returns True if the node has the gap that the manual allows: a program
    finished its commit after a restart, when the log no longer had the entry."""
    log = node.log(whole=True)
    return "a program still holds a lock" in log and any(
        line["op"] == "gap"
        and line["source"].get("since") == line["source"]["txid"] - 1
        and re.search(rf"behind db=main \S+ txid={line['source']['txid']} ", log)
        for line in told
    )


class LinesCase(Case):
    """Nodes with -changes."""

    def start(self, node, *extra):
        return node.start("-changes", node.folder / "changes", *extra)

    def tables(self, node):
        stock = sqlite3.connect(f"file:{node.path()}?mode=ro", uri=True)
        try:
            return rows(stock)
        finally:
            stock.close()

    def check_replay(self, cluster):
        """The lines of each node make the database, and an id means the same on
        all of them."""
        self.assertSamePages(cluster)
        want, meant, steps = self.tables(cluster[1]), {}, 0
        for node in cluster.nodes:
            told = read(node)
            if "compacted past a commit" in node.log(whole=True) or lost_resumed_commit(
                node, told
            ):
                print(f"     changes: node {node.id} has a reported gap", flush=True)
                continue
            for key, what in by_id(told).items():
                self.assertEqual(meant.setdefault(key, what), what)
                steps += key[1] + 1 < key[2] and key[3] == 0
            replay = Replay()
            for line in told:
                replay.apply(line)
            self.assertEqual(rows(replay.db), want)
        return len(meant), steps

    def image_cluster(self):
        """Its logs are short: who is away for a while needs an image."""
        cluster = self.cluster(3, start=False, flags=("-max-log-entries", 16))
        for node in cluster.nodes:
            self.start(node)
        for node in cluster.nodes:
            node.wait_ready()
        session = cluster.session(1, busy_ms=20000)
        session.call("random", seed=1, count=3)
        self.assertSamePages(cluster)
        return cluster, session

    def check_image(self, cluster, session):
        """Returns the step that node 3 tells: (since, txid)."""
        self.wait_compacted(cluster)
        self.start(cluster[3])
        cluster[3].wait_log("image_installed .*in_place=yes")
        session.sql("CREATE TABLE last(a)")
        _, steps = self.check_replay(cluster)
        self.assertEqual(steps, 1)
        return next(
            (line["source"]["since"], line["source"]["txid"])
            for line in read(cluster[3])
            if "since" in line["source"]
        )
