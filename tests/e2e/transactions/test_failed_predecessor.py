"""In a group commit, no result of the later writer may depend on an earlier
commit that fails (vfs/chain/guest_hold.h)."""

import json

import marmot
from group_commit import needs_vfs
from later_writers import COMMITTED, SCHEMA, LaterWritersCase, Scenario, sql

INTERRUPTED = {"code": 9, "message": "interrupted"}
ABORTED = {"code": 4, "message": "abort due to ROLLBACK"}
DONE = {"value": []}

# The earlier transaction inserts row 1 and deletes row 2. Each value is the
# outcome after its commit, which is a part of an error's message, or the rows.
QUERIES = {
    "SELECT v FROM t WHERE id = 1": [["never"]],
    "SELECT v FROM t WHERE id = 2": [],
}
HELD_WRITES = {
    "INSERT INTO t VALUES(1, 'x')": "UNIQUE",
    "INSERT OR FAIL INTO t VALUES(7, 'x'), (1, 'x')": "UNIQUE",
    "INSERT OR FAIL INTO t VALUES(1, 'x')": "UNIQUE",
    "INSERT OR ROLLBACK INTO t VALUES(1, 'x')": "UNIQUE",
    "INSERT INTO child VALUES(2)": "FOREIGN KEY",
    "INSERT INTO guarded VALUES('abort')": "taken",
    "INSERT INTO guarded VALUES('ignore')": [],
    "UPDATE t SET v = abs(-9223372036854775807 - id) WHERE id = 1": "overflow",
    "INSERT INTO t VALUES(1, 'x') ON CONFLICT DO NOTHING": [],
    "INSERT INTO t VALUES(1, 'x') ON CONFLICT DO UPDATE SET v = 'x' WHERE v != 'never'": [],
    "INSERT OR IGNORE INTO t VALUES(1, 'x')": [],
    "UPDATE t SET v = 'x' WHERE id = 2": [],
    "DELETE FROM t WHERE id = 2 RETURNING v": [],
}
# In a transaction, these are provisional until its end.
CHANGING_WRITES = {
    "INSERT INTO t VALUES(1, 'x') ON CONFLICT DO UPDATE SET v = 'x'": [],
    "UPDATE t SET v = v || '!' WHERE id = 1 RETURNING v": [["never!"]],
}
# It leaves the uncommitted page in SQLite's cache, where the VFS sees no read.
CACHE = [sql("BEGIN IMMEDIATE"), sql("UPDATE t SET v = 'x' WHERE id = 3")]


def outside():
    return [Scenario([sql(text)]) for text in HELD_WRITES | CHANGING_WRITES]


def as_first_write():
    return [Scenario([sql(text)], before=[sql("BEGIN")]) for text in HELD_WRITES]


def after_a_write():
    deferred = [sql("BEGIN IMMEDIATE"), sql("INSERT INTO later VALUES(2)"), sql("COMMIT")]
    return [Scenario([*CACHE, sql(text)]) for text in QUERIES | HELD_WRITES] + [Scenario(deferred)]


class Checks:
    def assertFailed(self, scenario):
        """The last step has failed for no other reason, and nothing is left."""
        *earlier, last = scenario.answers
        self.assertTrue(all("value" in answer for answer in earlier), scenario)
        self.assertIn(last, (INTERRUPTED, ABORTED), scenario.steps)
        if any(sql(text) == scenario.steps[-1] for text in HELD_WRITES | CHANGING_WRITES):
            self.assertEqual(scenario.writer.value(sql("SELECT changes()")), [[0]], scenario.steps)
        self.assertEqual(scenario.writer.value(sql("SELECT * FROM t")), COMMITTED, scenario.steps)

    def fail_all(self, method, scenarios, **options):
        self.start(method, scenarios, **options)
        self.run_scenarios(scenarios)
        for scenario in scenarios:
            self.assertFailed(scenario)

    def assertRollsBackOnce(self, scenarios):
        for s in scenarios:
            self.assertEqual(s.writer.attempt(sql("ROLLBACK")), DONE, s.steps)
            self.assertIn("no transaction", s.writer.attempt(sql("ROLLBACK"))["message"])


class Outside(Checks):
    """A mixin for LaterWritersCase, which needs `method`."""

    def test_outside_a_transaction(self):
        self.fail_all(self.method, outside())


class Inside(Checks):
    def test_the_first_write_of_a_transaction(self):
        scenarios = as_first_write()
        self.fail_all(self.method, scenarios)
        self.assertRollsBackOnce(s for s in scenarios if "OR ROLLBACK" not in s.steps[-1])

    def test_after_a_write_of_the_transaction(self):
        provisional = [Scenario([*CACHE, sql(text), sql(end)])
                       for text, end in zip(CHANGING_WRITES, ("COMMIT", "ROLLBACK"))]
        scenarios = after_a_write() + provisional
        self.fail_all(self.method, scenarios)
        self.assertRollsBackOnce(s for s in scenarios if "OR ROLLBACK" not in s.steps[-1])


@needs_vfs
class CompiledIn(Outside, Inside, LaterWritersCase):
    method = "compiled-in"

    def test_the_results_arrive_when_the_earlier_transaction_commits(self):
        expected = QUERIES | HELD_WRITES | CHANGING_WRITES
        scenarios = [Scenario([*CACHE, sql(text)]) for text in expected]
        self.start(self.method, scenarios)
        self.run_scenarios(scenarios, commits=True)
        for scenario, outcome in zip(scenarios, expected.values()):
            if isinstance(outcome, str):
                self.assertIn(outcome, scenario.answers[-1]["message"])
            else:
                self.assertEqual(scenario.answers[-1], {"value": outcome})

    def test_a_trace_callback_that_only_waits_would_fail(self):
        texts = "INSERT INTO t VALUES(1, 'x')", "INSERT OR IGNORE INTO t VALUES(1, 'x')"
        alone, ignored = Scenario([sql(texts[0])]), Scenario([*CACHE, sql(texts[1])])
        self.start(self.method, [alone, ignored], rules=["guest.replace:1+:error"])
        self.run_scenarios([alone, ignored])
        self.assertIn("UNIQUE", alone.answers[-1]["message"])
        self.assertEqual(ignored.answers[-1], DONE)


@needs_vfs
class Shared(Outside, Inside, LaterWritersCase):
    method = "shared"


@needs_vfs
@marmot.expensive
class Extension(Outside, Inside, LaterWritersCase):
    method = "extension"


@needs_vfs
@marmot.expensive
class NodeSqlite(Outside, Inside, LaterWritersCase):
    method = "node:sqlite"


@needs_vfs
class WithoutProgressHandlers(Outside, LaterWritersCase):
    method = "better-sqlite3"

    def test_a_transaction_joins_no_chain(self):
        scenarios = [Scenario([sql("BEGIN IMMEDIATE"), sql("COMMIT")]),
                     Scenario([sql("DELETE FROM audit"), sql("COMMIT")], before=[sql("BEGIN")])]
        self.start(self.method, scenarios)
        self.assertEqual(len(self.run_once(scenarios, commits=True)), 2)
        self.assertEqual([s.answers for s in scenarios], [[DONE, DONE]] * 2)


TRACE = "db.set_trace_callback(events.append)"
PROGRESS = "db.set_progress_handler(lambda: events.append('progress'), 1)"
IGNORED = sql("INSERT OR IGNORE INTO t VALUES(1, 'x')")
DUPLICATE = sql("INSERT INTO t VALUES(1, 'x')")


@needs_vfs
class OtherCalls(Checks, LaterWritersCase):
    """The program uses Python's module with the bare extension."""

    def test_the_programs_own_hooks(self):
        traced = [Scenario([*CACHE, IGNORED], setup=[TRACE]), Scenario([*CACHE, TRACE, IGNORED])]
        counted = [Scenario([DUPLICATE], setup=[PROGRESS]), Scenario([*CACHE, PROGRESS, IGNORED])]
        no_queries = "db.set_authorizer(lambda action, *_: action == module.SQLITE_SELECT)"
        denied = Scenario([*CACHE, no_queries, DUPLICATE, "db.set_authorizer(None)"])
        scenarios = [*traced, *counted, denied]
        self.start("extension", scenarios)
        self.run_scenarios(scenarios)
        for s in *traced, *counted:
            self.assertIn(s.answers[-1], (INTERRUPTED, ABORTED), s.steps)
            s.writer.value("events.clear()")
            s.writer.value(sql("SELECT 7"))
            self.assertIn("SELECT 7" if s in traced else "progress", s.writer.value("events"))
        self.assertEqual(denied.answers[-2], INTERRUPTED)

    def test_blobs_cursors_and_savepoints(self):
        blob = "db.blobopen('t', 'v', {}).read()"
        returning = "events.append(db.execute('UPDATE t SET v = v RETURNING id'))"
        cursor = "events.append(db.execute('SELECT name FROM sqlite_schema'))"
        scenarios = [
            Scenario([*CACHE, blob.format(1)]),
            Scenario([*CACHE, blob.format(2)]),
            Scenario([CACHE[0], returning, blob.format(1)]),
            Scenario([CACHE[0], cursor, IGNORED]),
            Scenario([*CACHE, sql("CREATE TEMP TABLE copy AS SELECT * FROM t")]),
        ]
        serialized = [Scenario([*steps, "db.serialize()", sql("COMMIT")]) for steps in (CACHE, CACHE[:1])]
        nested = Scenario([*CACHE, sql("SAVEPOINT part"), DUPLICATE, sql("ROLLBACK TO part"),
                           sql("DELETE FROM t"), sql("ROLLBACK")])
        self.start("extension", [*scenarios, *serialized, nested])
        self.run_scenarios([*scenarios, *serialized, nested])
        for s in scenarios:
            self.assertIn(s.answers[-1], (INTERRUPTED, ABORTED), s.steps)
        for s in serialized:
            self.assertEqual((s.answers[-2].get("value"), s.answers[-1]), (None, ABORTED))
        self.assertEqual([a.get("code") for a in nested.answers[-4:]], [9, 1, 4, None])


# The callback of sqlite3_trace() or sqlite3_profile() must see each of 1,100 queries,
# which outlast the hooks. The first write waits for the test, and so gets those hooks.
DEPRECATED = """
import ctypes, sys
from ctypes import byref, c_char_p, c_void_p
c, db, seen = ctypes.CDLL("libsqlite3.so.0"), c_void_p(), []
c.sqlite3_open(b":memory:", byref(db))
c.sqlite3_enable_load_extension(db, 1)
assert not c.sqlite3_load_extension(db, sys.argv[1].encode(), b"sqlite3_marmot_default_init", None)
c.sqlite3_open(sys.argv[2].encode(), byref(db))
c.sqlite3_busy_timeout(db, 60000)
callback = ctypes.CFUNCTYPE(None, c_void_p, c_char_p)(lambda _, text: seen.append(text))
getattr(c, sys.argv[3])(db, callback, None)
assert not c.sqlite3_exec(db, b"DELETE FROM audit", None, None, None)
seen.clear()
for _ in range(1100):
    c.sqlite3_exec(db, b"SELECT ?", None, None, None)
assert seen == [sys.argv[4].encode()] * 1100, (len(seen), set(seen))
"""


@needs_vfs
class DeprecatedCallbacks(LaterWritersCase):
    def test_they_keep_working_during_and_after_the_hooks(self):
        self.nodes = self.cluster(1, start=False)
        marmot.make_database(self.nodes[1].path(), SCHEMA)
        holder = self.nodes.start().session(1)
        for function, text in ("sqlite3_trace", "SELECT NULL"), ("sqlite3_profile", "SELECT ?"):
            holder.sql("BEGIN IMMEDIATE")
            program = marmot.spawn(
                [marmot.PYTHON, "-c", DEPRECATED, marmot.EXTENSION, self.nodes[1].path(), function, text],
                env=marmot.environment(False))
            self.assertTrue(self.await_waiting([program]))
            holder.sql("COMMIT")
            self.assertEqual(program.wait(60), 0)


SETUPS = {
    "": None,
    "db.execute('ATTACH ? AS more', [':memory:'])": "attached or temporary",
    "db.set_progress_handler(lambda: 0, 100)": "its own progress handler",
    "cursor = db.execute('VALUES(1), (2), (3)')": "a query is open",
    "other = sqlite3.connect(uri, uri=True)": "shares its cache",
}
PROGRAM = """
import sqlite3, sys
loader = sqlite3.connect(":memory:")
loader.enable_load_extension(True)
loader.load_extension(sys.argv[1])
uri = f"file:{sys.argv[2]}?vfs=marmot&cache=shared"
db = sqlite3.connect(uri, uri=True)
exec(sys.argv[3])
with db:
    db.execute("INSERT INTO rows VALUES('doctor', 1)")
"""


@needs_vfs
class Doctor(LaterWritersCase):
    def test_it_says_why_a_connection_takes_no_part(self):
        node = self.rows_cluster(1)[1]

        def doctor(setup, *flags):
            return marmot.run([marmot.MARMOT, "doctor", "-run", *flags, "-pane", f"localhost:{node.pane}",
                               "env", "-u", "LD_PRELOAD", marmot.PYTHON, "-c", PROGRAM, marmot.EXTENSION,
                               node.path(), setup]).stdout

        for setup, reason in SETUPS.items():
            [seen] = json.loads(doctor(setup, "-json"))["databases"].values()
            self.assertEqual((seen["commits"], seen["group_commit"]), (1, reason is None), setup)
            if reason is None:
                self.assertIsNone(seen["no_group_commit_reason"])
            else:
                self.assertIn(reason, seen["no_group_commit_reason"])
                self.assertIn(reason, " ".join(doctor(setup).split()))
