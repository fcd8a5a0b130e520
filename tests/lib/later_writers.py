"""Fails commits while later writers of any integration method build on them.

Each scenario has its own database, earlier writer and later writer, so that one
failure of the cluster serves many scenarios.
"""

import dataclasses
import json
import select
import signal
import subprocess
import time

import failpoints
import marmot
import packages
from marmot import eventually

from pane import ask

SCHEMA = """
CREATE TABLE t(id INTEGER PRIMARY KEY, v);
CREATE TABLE child(parent REFERENCES t);
CREATE TABLE later(parent REFERENCES t DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE guarded(action);
CREATE TABLE audit(action);
CREATE TRIGGER guard BEFORE INSERT ON guarded BEGIN
    INSERT INTO audit VALUES(new.action);
    SELECT raise(ABORT, 'taken') FROM t WHERE id = 1 AND new.action = 'abort';
    SELECT raise(IGNORE) FROM t WHERE id = 1 AND new.action = 'ignore';
END"""
COMMITTED = [[2, "old"], [3, "kept"]]
RESET = """BEGIN IMMEDIATE; DELETE FROM child; DELETE FROM later; DELETE FROM t;
INSERT INTO t VALUES(2, 'old'), (3, 'kept'); COMMIT"""
# This transaction never commits.
EARLIER = "BEGIN IMMEDIATE; INSERT INTO t VALUES(1, 'never'); DELETE FROM t WHERE id = 2"

# A later writer evaluates one expression for each line, and prints a line of JSON.
PYTHON = """
import json, os, sys
module, path = __import__(sys.argv[1]), sys.argv[2]
if "EXTENSION" in os.environ:
    loader = module.Connection(":memory:")
    loader.enable_load_extension(True)
    loader.load_extension(os.environ["EXTENSION"])
    path = f"file:{path}?vfs=marmot"
if sys.argv[1] == "apsw":
    db = module.Connection(path)
else:
    db = module.connect(path, isolation_level=None, uri=True)
def sql(text):
    return list(db.execute(text))
events = []
for line in sys.stdin:
    try:
        print(json.dumps({"value": eval(line)}, default=repr), flush=True)
    except module.Error as error:
        code = getattr(error, "sqlite_errorcode", None) or getattr(error, "result", 0)
        print(json.dumps({"code": code & 255, "message": str(error)}), flush=True)
"""
JAVASCRIPT = """
const driver = require(process.argv[1]), Database = driver.DatabaseSync ?? driver;
const loader = new Database(":memory:", { allowExtension: true });
loader.loadExtension(process.env.EXTENSION, "sqlite3_marmot_default_init");
const db = new Database(process.argv[2]);
const CODES = { SQLITE_ABORT_ROLLBACK: 4, SQLITE_INTERRUPT: 9 };
function sql(text) {
  const statement = db.prepare(text);
  return statement.reader === false ? (statement.run(), []) : statement.all().map(Object.values);
}
require("node:readline").createInterface({ input: process.stdin }).on("line", (line) => {
  try {
    console.log(JSON.stringify({ value: eval(line) }));
  } catch (error) {
    const code = CODES[error.code] ?? (error.errcode & 255 || error.code);
    console.log(JSON.stringify({ code, message: error.message }));
  }
});
"""


def command_of(method, path):
    """Returns a later writer's command and variables."""
    preload = {"LD_PRELOAD": failpoints.BUILD / "libmarmot-preload.so"}
    extension = {"EXTENSION": failpoints.BUILD / "libmarmot.so"}
    if method in ("better-sqlite3", "node:sqlite"):
        tools = marmot.ROOT / "build/node-tools"
        if not (tools / "node_modules").exists():
            packages.node_tools()
        return ([tools / "bin/node", "--no-warnings", "-e", JAVASCRIPT, method, path],
                {**extension, "NODE_PATH": tools / "node_modules"})
    module, variables = {
        "shared": ("sqlite3", preload),
        "extension": ("sqlite3", extension),
        "compiled-in": ("apsw", {**preload, "PYTHONPATH": marmot.MODULES}),
    }[method]
    return [marmot.PYTHON, "-B", "-c", PYTHON, module, path], variables


def sql(text):
    return f"sql({json.dumps(text)})"


class LaterWriter:
    def __init__(self, case, method, path, rules, variables):
        command, own = command_of(method, path)
        self.armed = case.armed(case.nodes[1], ",".join(["guest.chained:1+:delay=1", *rules]))
        self.process = marmot.spawn(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
            env=marmot.environment(False, **own, **variables, **self.armed.environment()))
        case.addCleanup(self.close)
        self.armed.on()

    def close(self):
        self.process.kill()
        self.process.communicate()

    def send(self, *expressions):
        self.process.stdin.write("".join(f"{e}\n" for e in expressions).encode())

    def receive(self):
        assert select.select([self.process.stdout], [], [], 60)[0], "no answer"
        line = self.process.stdout.readline()
        assert line, f"the program exited with status {self.process.wait()}"
        return json.loads(line)

    def attempt(self, expression):
        self.send(expression)
        return self.receive()

    def value(self, expression):
        answer = self.attempt(expression)
        assert "value" in answer, (expression, answer)
        return answer["value"]

    def has_chained(self):
        return any("guest.chained" in line for line in self.armed.acted())


@dataclasses.dataclass(eq=False)
class Scenario:
    """The later writer evaluates `setup` once. In each attempt, it evaluates
    `before`, and then `steps`, of which the first takes the write lock."""

    steps: list
    setup: list = ()
    before: list = ()
    writer: LaterWriter = None
    earlier: marmot.Session = None
    answers: list = None  # It has the outcome of each step.


class LaterWritersCase(failpoints.FailCase):
    def start(self, method, scenarios, rules=(), **variables):
        """Each later writer first meets the earlier one, as it would under load."""
        names = [f"db{n}" for n in range(len(scenarios))]
        self.nodes = self.cluster(3, start=False, databases=names, flags=["-shards", "1"])
        for name in names:
            marmot.make_database(self.nodes[1].path(name), SCHEMA)
        self.nodes.start()
        for name, s in zip(names, scenarios):
            s.earlier = self.nodes.session(1, name, busy_ms=30000)
            s.writer = LaterWriter(self, method, self.nodes[1].path(name), rules, variables)
        for s in scenarios:
            for expression in sql("PRAGMA busy_timeout = 30000"), sql("PRAGMA foreign_keys = 1"), *s.setup:
                s.writer.value(expression)
            s.earlier.sql("BEGIN IMMEDIATE")
            s.writer.send(sql("DELETE FROM audit"))
        self.await_waiting(scenarios)
        for s in scenarios:
            s.earlier.sql("COMMIT")
            self.assertIn("value", s.writer.receive())

    def await_waiting(self, scenarios):
        def waiting():
            return sum(d["writing"]["waiting"] for d in ask(self.nodes[1], "/status").json()["databases"])

        return eventually(lambda: waiting() == len(scenarios), 20)

    def run_once(self, scenarios, commits):
        """Returns the scenarios whose later writer has joined no chain."""
        for s in scenarios:
            self.assertTrue(eventually(lambda s=s: succeeds(s.earlier, RESET), 60))
            s.earlier.script(EARLIER)
            s.writer.armed.forget()
            for expression in s.before:
                s.writer.value(expression)
            s.writer.send(*s.steps)
        self.await_waiting(scenarios)
        for node in self.nodes.nodes[1:]:
            node.process.send_signal(signal.SIGSTOP)
        for s in scenarios:
            s.earlier.send("sql", sql="COMMIT")
        eventually(lambda: all(s.writer.has_chained() for s in scenarios), 1, every=0.01)
        missed = [s for s in scenarios if not s.writer.has_chained()]
        time.sleep(0.2)  # The later writers go on until they have to wait.
        self.resume() if commits else self.lose_commits()
        for s in scenarios:
            try:
                s.earlier.receive()
                has_committed = True
            except marmot.SqlError:
                has_committed = False
            s.answers = [s.writer.receive() for _ in s.steps]
            if has_committed != commits and s not in missed:
                self.assertTrue(commits, "the earlier transaction has committed")
                missed.append(s)  # A busy machine has caused an election.
        for s in missed:
            s.writer.attempt(sql("ROLLBACK"))
        return missed

    def run_scenarios(self, scenarios, commits=False):
        """The lease lasts 0.3 s, so a busy machine may need several attempts."""
        for _ in range(8):
            scenarios = self.run_once(scenarios, commits)
            if not scenarios:
                return
        self.fail(f"these writers joined no chain: {[s.steps for s in scenarios]}")

    def resume(self):
        for node in self.nodes.nodes[1:]:
            node.process.send_signal(signal.SIGCONT)

    def lose_commits(self):
        """The other nodes never hear of them, and commit something else."""
        for node in self.nodes.nodes:
            node.kill()
        for node in self.nodes.nodes[1:]:
            node.start()
        with marmot.Session(self.nodes[2].path("db0")) as other:
            self.writes(other, "INSERT INTO audit VALUES('other')", 60)
        self.nodes[1].start()


def succeeds(session, script):
    try:
        session.script(script)
    except marmot.SqlError:
        session.script("SAVEPOINT any; ROLLBACK")
        return False
    return True
