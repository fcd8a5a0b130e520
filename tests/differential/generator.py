"""Turns a seed into a script of SQLite calls.

The generator never sees a result. It only estimates which handles are open, so some
calls fail, and they must fail in the same way on both sides. Each seed disables
some actions and favours others, which reaches states that a uniform mix does not.
"""

import random

from calls import FILES, LOCAL, Call, Connection, Script

TABLES = ["t0", "t0", "t0", "t1"]
DEFINITIONS = [
    "(id INTEGER PRIMARY KEY, k, v)",
    "(id INTEGER PRIMARY KEY, k UNIQUE, v)",
    "(id INTEGER PRIMARY KEY, k NOT NULL UNIQUE, v)",
    "(id INTEGER PRIMARY KEY AUTOINCREMENT, k CHECK(k % 97), v)",
    "(id PRIMARY KEY, k, v) WITHOUT ROWID",
]
FORMATS = {
    "page_size": [512, 512, 1024, 1024, 2048, 4096, 4096, 4096, 8192, 16384, 65536],
    "auto_vacuum": ["NONE", "FULL", "INCREMENTAL"],
}
SETTINGS = {
    "secure_delete": ["OFF", "OFF", "ON", "FAST"],
    "cache_size": [0, 2, 10, 50, -2000],
    "mmap_size": [0, 20000, 1 << 26],
    "synchronous": ["OFF", "NORMAL", "FULL", "EXTRA"],
}
OTHER_SETTINGS = {
    "cache_spill": ["ON", "OFF"],
    "journal_mode": ["WAL"],
    "journal_size_limit": [-1, 0, 10000],
    "max_page_count": [30, 300, 1 << 30],
    "temp_store": ["FILE", "MEMORY"],
    "user_version": [1, 2, 3],
    "wal_autocheckpoint": [0, 1, 20, 1000],
}
# SQLite ignores the parameter "own", but a program can read it.
CREATING_PARAMETERS = ["own=1", "psow=0", "cache=private", "modeof=.", "mode=rwc"]
URI_PARAMETERS = [*CREATING_PARAMETERS, "psow=1", "mode=rw"]
ORDINARY_PARAMETERS = [
    *URI_PARAMETERS,
    "mode=ro",
    "mode=memory",
    "immutable=1",
    "mode=ro&immutable=1",
    "nolock=1",
    "mode=ro&nolock=1",
    "vfs=unix-dotfile",
]
# The options of sqlite3_db_config() are numbered from MAINDBNAME to TRUSTED_SCHEMA.
LOOKASIDE, RESET_DATABASE = 1001, 1009
DB_CONFIG = [o for o in range(1000, 1018) if o not in (LOOKASIDE, RESET_DATABASE)]
# See close_files() in executor.c.
CLOSE_ORDERS = ["dj", "jd", "ujd", "udj", "jud"]
# A forked child's own connection has this number.
CHILD = 7
FAILING = [
    "INSERT INTO {0}(id, k) VALUES(900, 900), (900, 901)",
    "INSERT OR FAIL INTO {0}(id, k, v) VALUES(901, 902, bytes(1, 9000)), (901, 1, 1)",
    "INSERT OR ROLLBACK INTO {0}(id, k) VALUES(902, 903), (902, 904)",
    "UPDATE {0} SET v = iif(id < 9, bytes(id, 5000), abs(-1 << 63))",
    "SELECT id, iif(id < 3, k, abs(-1 << 63)) FROM {0}",
    "SELECT missing FROM {0}",
    "COMMIT",
    "RELEASE missing",
]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.pick, self.between = self.random.choice, self.random.randint
        self.replicated = ["main", "aux"] if self.chance(0.25) else ["main"]
        self.files = {schema: FILES[schema] for schema in self.replicated}
        if self.chance(0.15):
            self.files["local"] = f"{LOCAL}/$attached.db"
        self.rows_max = self.pick([3, 10, 40])
        self.bytes_max = self.pick([20, 300, 3000, 12000])
        self.connections = self.place_connections()
        self.current = self.connections[0]
        self.read_only = [c for c in self.connections[1:] if self.chance(0.08)]
        # For each connection, these calls end its open transactions and handles.
        self.pending = {connection: [] for connection in self.connections}
        self.calls, self.copies = [], []
        self.closes_files = seed % 3 != 2
        self.uses_options = seed % 2 == 0
        # Unlike the target of a backup, these copies are complete at once.
        self.snapshots = []
        self.shared_cache = self.choose_shared_cache()
        if self.uses_options and self.chance(0.3):
            self.files["local"] = f"{LOCAL}/$attached.db"

    def chance(self, probability):
        return self.random.random() < probability

    def place_connections(self):
        nodes = self.random.sample([1, 2, 3], self.pick([1, 2, 3, 3]))
        return [
            Connection(nodes[i % len(nodes)], self.pick([0, 0, 1]), i)
            for i in range(self.pick([1, 2, 2, 3, 3, 4]))
        ]

    def choose_shared_cache(self):
        """Returns connections of one process. None of them may lose its files."""
        if not (self.uses_options and not self.closes_files and self.chance(0.5)):
            return []
        return [
            c
            for c in self.connections
            if c[:2] == self.current[:2] and c not in self.read_only
        ]

    def name_of(self, path):
        """Returns the path, or a URI with which the current connection opens it."""
        if self.current in self.shared_cache:
            return f"file:{path}?cache=shared"
        if not self.uses_options or self.chance(0.4):
            return path
        if self.current in self.read_only:
            return f"file:{path}?mode=ro"
        return f"file:{path}?{'&'.join(self.random.sample(URI_PARAMETERS, 2))}"

    def emit(self, operation, *arguments):
        self.calls.append(Call(self.current, operation, arguments))

    def sql(self, *statements):
        for statement in statements:
            self.emit("sql", statement)

    def defer(self, *call):
        self.pending[self.current].append(call)

    def is_pending(self, *call):
        return call in self.pending[self.current]

    def schema(self):
        return self.pick(["main", *self.files])

    def table(self):
        return f"{self.schema()}.{self.pick(TABLES)}"

    def value(self):
        size = self.between(0, self.bytes_max)
        data = f"bytes(id + {self.between(0, 99)}, {size})"
        return self.pick([data, data, data, f"zeroblob({size})", "'text ' || id"])

    def condition(self):
        row = self.between(1, self.rows_max)
        return self.pick([f"id = {row}", f"id > {row}", f"id % 3 = {row % 3}", "1"])

    def insertion(self, table, first):
        last = first + self.between(0, self.rows_max)
        return (
            f"WITH n(id) AS (SELECT {first} UNION ALL SELECT id + 1 FROM n"
            f" WHERE id < {last}) INSERT OR {self.pick(['REPLACE', 'IGNORE'])}"
            f" INTO {table}(id, k, v) SELECT id, id * 7, {self.value()} FROM n"
        )

    def modification(self):
        table, where = self.table(), self.condition()
        return self.pick(
            [
                self.insertion(table, 1),
                self.insertion(table, self.between(1, 3 * self.rows_max)),
                f"UPDATE {table} SET v = {self.value()} WHERE {where}",
                f"UPDATE {table} SET k = k + 1000 WHERE {where}",
                f"DELETE FROM {table} WHERE {where}",
                f"REPLACE INTO {table}(id, k, v) SELECT id, k, v FROM {self.table()}",
            ]
        )

    def query(self):
        order = self.pick(["id", "id DESC", "k, id"])
        return f"SELECT * FROM {self.table()} WHERE {self.condition()} ORDER BY {order}"

    def new_copy(self):
        return f"{LOCAL}/$copy{len(self.calls)}.db"

    def create_file(self, path, encoding):
        if self.uses_options:
            path = f"file:{path}?{self.pick(CREATING_PARAMETERS)}"
        self.emit("open", path, "rw")
        self.sql(f"PRAGMA encoding = '{encoding}'")
        for name, values in FORMATS.items():
            self.sql(f"PRAGMA {name} = {self.pick(values)}")
        self.sql("PRAGMA journal_mode = WAL")
        self.create_tables()
        self.emit("close")

    def create_tables(self, prefix=""):
        self.sql("BEGIN")
        for table in sorted(set(TABLES)):
            self.sql(f"CREATE TABLE {prefix}{table}{self.pick(DEFINITIONS)}")
            self.sql(self.insertion(prefix + table, 1))
        self.sql("COMMIT")

    def connect(self):
        mode = "ro" if self.current in self.read_only else "rw"
        self.emit("open", self.name_of(FILES["main"]), mode)
        for schema, path in self.files.items():
            if schema != "main":
                self.sql(f"ATTACH '{self.name_of(path)}' AS {schema}")
            for name, values in SETTINGS.items():
                if self.chance(0.6):
                    self.sql(f"PRAGMA {schema}.{name} = {self.pick(values)}")

    # ---- actions ----

    def write(self):
        self.sql(self.modification())

    def read(self):
        self.sql(self.query())

    def fail(self):
        self.sql(self.pick(FAILING).format(self.table()))

    def inspect(self):
        name = self.pick(["integrity_check", "page_count", "freelist_count", *FORMATS])
        self.sql(f"PRAGMA {self.schema()}.{name}")

    def begin(self):
        if not any(call[0] == "sql" for call in self.pending[self.current]):
            self.sql(
                self.pick(["BEGIN", "BEGIN", "BEGIN IMMEDIATE", "BEGIN EXCLUSIVE"])
            )
            self.defer("sql", self.pick(["COMMIT", "COMMIT", "ROLLBACK"]))
        self.pick([self.read, self.write])()

    def savepoint(self):
        name = self.pick("ab")
        if self.is_pending("sql", f"RELEASE {name}"):
            self.sql(f"ROLLBACK TO {name}")
            return
        self.sql(f"SAVEPOINT {name}")
        self.defer("sql", f"RELEASE {name}")
        if self.chance(0.5):
            self.defer("sql", f"ROLLBACK TO {name}")
        self.write()

    def end(self):
        """Ends a transaction or closes a handle, usually the newest."""
        if pending := self.pending[self.current]:
            index = -1 if self.chance(0.7) else self.random.randrange(len(pending))
            self.emit(*pending.pop(index))

    def usually_end_all(self, probability=0.8):
        if self.chance(probability):
            while self.pending[self.current]:
                self.emit(*self.pending[self.current].pop())

    def switch(self):
        if len(self.connections) > 1:
            self.usually_end_all(0.6)
            busy = [
                c for c in self.connections if self.pending[c] and c != self.current
            ]
            self.current = self.pick(self.connections + busy * 3)

    def cursor(self):
        index = self.pick([0, 0, 1])
        if not self.is_pending("finalize", index):
            writing = f"{self.modification()} RETURNING id, k"
            self.emit("prepare", index, writing if self.chance(0.15) else self.query())
            self.defer("finalize", index)
        elif self.chance(0.2):
            self.emit("reset", index)
        self.emit("step", index, self.pick([1, 1, 2, 10]))

    def blob(self):
        row = self.between(1, 3)
        if not self.is_pending("blob_close"):
            mode = self.pick(["ro", "rw", "rw"])
            self.emit("blob_open", self.schema(), self.pick(TABLES), row, mode)
            self.defer("blob_close")
        elif self.chance(0.3):
            self.emit("blob_reopen", row)
        operation = self.pick(["blob_read", "blob_write"])
        self.emit(operation, self.between(0, 50), self.between(1, 60))

    def ddl(self):
        schema, name, n = self.schema(), self.pick(TABLES), self.between(0, 1)
        table = f"{schema}.{name}"
        self.sql(
            *self.pick(
                [
                    [
                        f"DROP TABLE {table}",
                        f"CREATE TABLE {table}{self.pick(DEFINITIONS)}",
                    ],
                    [f"CREATE TABLE {schema}.extra{n} AS {self.query()}"],
                    [f"DROP TABLE IF EXISTS {schema}.extra{n}"],
                    [
                        f"CREATE INDEX {schema}.i{n} ON {name}({self.pick(['k', 'k, v'])})"
                    ],
                    [f"DROP INDEX IF EXISTS {schema}.i{n}"],
                    [f"ALTER TABLE {table} ADD COLUMN c{n} DEFAULT 5"],
                    [f"ALTER TABLE {table} DROP COLUMN c{n}"],
                    [
                        (
                            f"CREATE TRIGGER {schema}.g{n} AFTER DELETE ON {name} BEGIN"
                            f" UPDATE {name} SET v = old.v WHERE id = old.id - 1; END"
                        )
                    ],
                    [f"CREATE TEMP TABLE scratch{n} AS {self.query()}"],
                    [f"DELETE FROM {table}"],
                    [f"ANALYZE {schema}"],
                    [f"REINDEX {table}"],
                ]
            )
        )

    def rebuild(self):
        schema, name = self.schema(), self.pick(TABLES)
        self.usually_end_all()
        self.sql(
            self.pick(["BEGIN", "BEGIN IMMEDIATE"]),
            f"CREATE TABLE {schema}.rebuilt{self.pick(DEFINITIONS)}",
            f"INSERT INTO {schema}.rebuilt SELECT id, k, v FROM {schema}.{name}",
            f"DROP TABLE {schema}.{name}",
            f"ALTER TABLE {schema}.rebuilt RENAME TO {name}",
            "COMMIT" if self.chance(0.85) else "ROLLBACK",
        )

    def vacuum(self):
        self.usually_end_all()
        if self.chance(0.3):
            self.copies.append(self.new_copy())
            self.sql(f"VACUUM {self.schema()} INTO '{self.copies[-1]}'")
            return
        if self.chance(0.4):
            self.set_one_of(FORMATS)
        self.sql(f"VACUUM {self.schema()}")

    def incremental_vacuum(self):
        self.sql(f"PRAGMA {self.schema()}.incremental_vacuum({self.pick([0, 1, 5])})")

    def checkpoint(self):
        if self.current in self.read_only:
            return  # Plain SQLite would write to a read-only descriptor, and get EBADF.
        self.usually_end_all()
        mode = self.pick(["PASSIVE", "FULL", "RESTART", "TRUNCATE"])
        interface = self.pick(["pragma", "api"])
        self.emit("checkpoint", self.pick(self.replicated), mode, interface)

    def backup(self):
        if not self.is_pending("backup_finish"):
            self.copies.append(self.new_copy())
            pages = self.pick([1, 3, -1])
            self.emit("backup_start", self.schema(), self.copies[-1], pages)
            self.defer("backup_finish")

    def restore(self):
        self.usually_end_all()
        schema = self.schema()
        others = [path for name, path in self.files.items() if name != schema]
        if sources := self.copies + others:
            end = "complete" if self.chance(0.8) else "abandon"
            pages = self.pick([1, 20, -1])
            self.emit("backup_into", schema, self.pick(sources), pages, end)

    def set_one_of(self, pragmas):
        name = self.pick(list(pragmas))
        self.sql(f"PRAGMA {self.schema()}.{name} = {self.pick(pragmas[name])}")

    def configure(self):
        self.set_one_of(SETTINGS | OTHER_SETTINGS)

    def flush(self):
        self.emit(self.pick(["cacheflush", "release_memory"]))

    def reattach(self):
        if (schema := self.schema()) != "main":
            name = self.name_of(self.files[schema])
            self.sql(f"DETACH {schema}", f"ATTACH '{name}' AS {schema}")

    def attach_ordinary(self):
        """Attaches a file that is not replicated, and copies rows from or to it."""
        parameters = self.pick(ORDINARY_PARAMETERS)
        if not self.snapshots or self.chance(0.2):
            self.usually_end_all()
            self.snapshots.append(self.new_copy())
            target = f"file:{self.snapshots[-1]}?{self.pick(['own=1', 'nolock=1'])}"
            self.sql(f"VACUUM {self.schema()} INTO '{target}'")
        paths = [self.pick(self.snapshots)] * 3 + [f"{LOCAL}/$new{len(self.calls)}.db"]
        if "nolock" in parameters and "local" in self.files:
            paths += [self.files["local"]] * 3
        self.sql(f"ATTACH 'file:{self.pick(paths)}?{parameters}' AS other")
        self.emit("describe", "other")
        self.sql(
            "SELECT name FROM other.sqlite_schema",
            f"REPLACE INTO {self.table()}(id, k, v) SELECT id, k, v FROM other.t0",
        )
        if self.chance(0.3):
            self.usually_end_all()
            self.sql(f"CREATE TABLE other.more AS {self.query()}")
        self.sql("DETACH other")

    def describe(self):
        self.emit("describe", self.schema())

    def db_config(self):
        self.emit("db_config", self.pick(DB_CONFIG), self.between(0, 1))

    def reset_database(self):
        """Without the first query, a plain file can leave WAL mode."""
        schema = self.schema()
        self.usually_end_all()
        self.sql(f"SELECT count(*) FROM {schema}.sqlite_schema")
        self.emit("db_config", RESET_DATABASE, 1)
        self.sql(f"VACUUM {schema}")
        self.emit("db_config", RESET_DATABASE, 0)
        self.create_tables(f"{schema}.")

    def reconnect(self):
        self.emit("close")
        self.pending[self.current].clear()
        self.connect()

    def discard(self):
        self.usually_end_all()
        self.emit("discard", self.pick([o for o in CLOSE_ORDERS if "u" in o]))
        self.pending[self.current].clear()
        self.connect()

    def fork(self):
        statement = self.pick(
            ["SELECT count(*), max(k) FROM t0", self.insertion("t0", 1)]
        )
        arguments = self.pick(CLOSE_ORDERS), FILES["main"], statement
        self.calls.append(Call(self.current._replace(number=CHILD), "fork", arguments))

    def write_much(self):
        """Exceeds the sizes at which commits are split and nodes checkpoint."""
        table, size = self.table(), self.between(500_000, 2_500_000)
        self.sql(f"REPLACE INTO {table}(id, k, v) VALUES(0, -1, bytes({size}, {size}))")
        self.pick([self.read, self.write, self.checkpoint, self.end])()
        self.sql(f"DELETE FROM {table} WHERE id = 0")

    def idle(self):
        self.emit("idle")

    def weights(self):
        optional = {
            self.read: 5,
            self.fail: 2,
            self.inspect: 1,
            self.begin: 4,
            self.savepoint: 3,
            self.cursor: 5,
            self.blob: 3,
            self.ddl: 3,
            self.rebuild: 1,
            self.vacuum: 1,
            self.incremental_vacuum: 1,
            self.checkpoint: 3,
            self.backup: 1,
            self.restore: 1,
            self.configure: 2,
            self.flush: 1,
            self.reattach: 1,
            self.reconnect: 1,
            self.write_much: 0.05,
            self.idle: 0.07,
        }
        if self.uses_options:
            optional |= {
                self.attach_ordinary: 2,
                self.describe: 1,
                self.db_config: 4,
                self.reset_database: 1,
            }
        closing = {self.discard: 1, self.fork: 3} if self.closes_files else {}
        return {self.write: 12, self.end: 8, self.switch: 12, **closing} | {
            action: weight * self.pick([0, 1, 1, 3])
            for action, weight in optional.items()
        }

    def script(self):
        encoding = "UTF-16le" if self.chance(0.1) else "UTF-8"
        for path in self.files.values():
            self.create_file(path, encoding)
        setup, self.calls = self.calls, []
        for connection in self.connections:
            self.current = connection
            self.connect()
        actions, weights = zip(*self.weights().items(), strict=True)
        for action in self.random.choices(actions, weights, k=self.between(30, 110)):
            action()
        return Script(self.replicated, setup, self.calls)


def generate(seed):
    return Generator(seed).script()
