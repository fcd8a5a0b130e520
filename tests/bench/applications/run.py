"""Prints the results of application workloads as Markdown; see PERFORMANCE.md."""

import argparse
import contextlib
import pathlib
import statistics

import marmot
from systems import Load, Marmot, Postgres, Sqlite, Variant, keep_open

ROWS = {"account": 120_000, "teller": 120, "branch": 12}
NOTE = f"'{'n' * 84}'"
SPREAD = (1, 2, 3) * 4


def fill(table, rows, values):
    return (
        f"WITH RECURSIVE s(i) AS (VALUES(0) UNION ALL SELECT i + 1 FROM s "
        f"WHERE i < {rows - 1}) INSERT INTO {table} SELECT {values} FROM s;"
    )


def select(table):
    return f"SELECT balance FROM {table} WHERE id = ?1 % {ROWS[table]}"


def update(table):
    return f"UPDATE {table} SET balance = balance + 1 WHERE id = ?1 % {ROWS[table]}"


BANK = "".join(
    f"CREATE TABLE {table}(id INTEGER PRIMARY KEY, balance BIGINT, note TEXT);"
    + fill(table, rows, f"i, 0, {NOTE}")
    for table, rows in ROWS.items()
) + (
    "CREATE TABLE ledger(entry INTEGER PRIMARY KEY, account BIGINT, note TEXT);"
    "CREATE INDEX ledger_account ON ledger(account);"
    + fill("ledger(account, note)", 60_000, f"2 * i, {NOTE}")
)
READ = select("account")
INSERT = f"INSERT INTO ledger(account, note) VALUES(?1 % {ROWS['account']}, {NOTE})"
PGBENCH = (
    f"BEGIN IMMEDIATE;{update('account')};{READ};"
    f"{update('teller')};{update('branch')};{INSERT};COMMIT"
)
LOAD_AND_SAVE = (
    f"BEGIN IMMEDIATE;{READ};{update('account')};"
    f"{select('teller')};{update('teller')};{INSERT};COMMIT"
)
TRANSACTIONS = {
    "pgbench": Load(PGBENCH),
    "pgbench, writers on all nodes": Load(PGBENCH, SPREAD),
    "load and save": Load(LOAD_AND_SAVE),
    "load and save, provisional results": Load(LOAD_AND_SAVE, provisional=True),
}
WRITERS = {
    "Python (shared SQLite)": Load(INSERT),
    "Python, load and save": Load(LOAD_AND_SAVE),
    "PHP, a connection per request": Load(INSERT, language="php", argument="request"),
    "apsw (compiled in)": Load(INSERT, (1,), threads=12, argument="apsw"),
    "Go (`marmot run`)": Load(INSERT, (1,), "go", threads=12),
}
READERS = {
    "Python (shared SQLite)": Load(READ, (1,)),
    "PHP, a connection per request": Load(READ, (1,), "php", argument="request"),
    "apsw (compiled in)": Load(READ, (1,), argument="apsw"),
    "Go, one goroutine": Load(READ, (1,), "go"),
    "Go, eight goroutines": Load(READ, (1,), "go", threads=8),
}


def row(*cells):
    print("|", " | ".join(cells), "|", flush=True)


def heading(*cells):
    print()
    row(*cells)
    print("|---" * len(cells) + "|")


def measure(systems, load, options, longer=1):
    """Returns the results of each system. The order rotates between rounds."""
    results = {system: [] for system in systems}
    for number in range(options.rounds):
        first = number % len(systems)
        for system in systems[first:] + systems[:first]:
            results[system].append(system.run(load, longer * options.seconds))
    return results.values()


def failures(results):
    failed = sum(result.failed for result in results)
    return f", {failed} failed" if failed else ""


def rate(results, baseline=None):
    text = f"{statistics.median(result.rate for result in results):,.0f}"
    if baseline:
        ratios = (a.rate / b.rate for a, b in zip(results, baseline))
        text += f" ({statistics.median(ratios):.2f})"
    return text + failures(results)


def p99(results):
    ms = [1000 * r.latencies[len(r.latencies) * 99 // 100] for r in results]
    spread = f"({min(ms):.1f} to {max(ms):.1f})"
    return f"{statistics.median(ms):.1f} ms {spread}{failures(results)}"


def transactions(stack, options):
    systems = [Sqlite(stack, BANK), Marmot(stack, BANK, 0)]
    systems += [Postgres(stack, BANK, 2), Marmot(stack, BANK, 2)]
    systems += [Postgres(stack, BANK, 2, same_promises=True)]
    distant = "PostgreSQL, 2 ms", "Marmot, 2 ms", "PostgreSQL with the same promises, 2 ms"
    heading("transaction", "SQLite", "Marmot", *distant)
    for name, load in TRANSACTIONS.items():
        plain, near, postgres, far, same = measure(systems, load, options)
        rates = rate(postgres), rate(far, postgres), rate(same)
        row(name, rate(plain), rate(near, plain), *rates)


def clients(stack, options):
    sqlite = Sqlite(stack, BANK)
    systems = [Variant(sqlite, synchronous="NORMAL"), sqlite]
    systems += [Marmot(stack, BANK, 0), Marmot(stack, BANK, 20)]
    heading("client", "NORMAL", "FULL", "Marmot", "commits per round trip of 20 ms")
    for name, load in WRITERS.items():
        normal, full, near, far = measure(systems, load, options, 0.5)
        per_trip = statistics.median(result.rate for result in far) * 0.020
        rates = rate(normal), rate(full), rate(near, full)
        row(name, *rates, f"{per_trip:.1f}{failures(far)}")


def mattn(stack, options):
    systems = {
        "PostgreSQL with the same promises": Postgres(stack, BANK, 2, same_promises=True),
        "Marmot": Marmot(stack, BANK, 2),
    }
    if before := options.before and options.before.resolve():
        nodes = Marmot(stack, BANK, 2, before)
        systems["the earlier build"] = Variant(nodes, library=before / marmot.PRELOAD.name)
    load = Load(INSERT, (1,), "mattn", threads=12)
    postgres, *others = measure(list(systems.values()), load, options)
    heading("round trip of 2 ms", *systems)
    row("twelve goroutines with mattn", rate(postgres), *(rate(results, postgres) for results in others))


def reads(stack, options):
    systems = [Sqlite(stack, BANK), Marmot(stack, BANK, 0)]
    heading("reader", "SQLite", "Marmot")
    for name, load in READERS.items():
        plain, replicated = measure(systems, load, options, 0.2)
        row(name, rate(plain), rate(replicated, plain))


def server(stack, options):
    nodes = Marmot(stack, BANK, 2)
    systems = [nodes, Variant(nodes, one_write_connection=True)]
    heading("writes per second", "p99, default pool", "p99, one write connection")
    load = Load(INSERT, (1, 2, 3), "go", rate=options.writes // 3, argument=READ)
    row(str(3 * load.rate), *map(p99, measure(systems, load, options, 2)))


def tail(stack, options):
    rows = options.megabytes * 1000
    schema = "CREATE TABLE big(id INTEGER PRIMARY KEY, v);"
    schema += fill("big", rows, "i, randomblob(950)")
    keys = ", ".join(f"?1 / {divisor} % {rows}" for divisor in (1, 7, 101))
    sql = f"UPDATE big SET v = randomblob(950) WHERE id IN ({keys})"
    load = Load(sql, (1,), threads=4, rate=300)
    plain, nodes = Sqlite(stack, schema), Marmot(stack, schema, 0)
    heading("the database is open on", "p99, SQLite", "p99, Marmot")
    row("one node", *map(p99, measure([plain, nodes], load, options, 5)))
    for node in nodes.cluster.nodes[1:]:
        keep_open(stack, node.path())
    row("all nodes", *map(p99, measure([plain, nodes], load, options, 5)))


def main():
    tables = {f.__name__: f for f in (transactions, clients, mattn, reads, server, tail)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tables", nargs="*", help=", ".join(tables))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=2, help="of a round of writers")
    parser.add_argument("--megabytes", type=int, default=1000, help="for tail")
    parser.add_argument("--writes", type=int, default=120, help="per second, for server")
    parser.add_argument("--before", type=pathlib.Path, help="the directory of an earlier build, for mattn")
    options = parser.parse_args()
    if not set(options.tables) <= set(tables):
        parser.error("the tables are " + ", ".join(tables))
    if min(options.rounds, options.seconds, options.megabytes) < 1:
        parser.error("the numbers must be at least 1")
    if options.writes < 3:
        parser.error("--writes must be at least 3")
    for name in options.tables or tables:
        with contextlib.ExitStack() as stack:
            tables[name](stack, options)


if __name__ == "__main__":
    main()
