"""What applications and operators do to whole databases while the events happen."""

import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import random
import re
import sqlite3
import tempfile
import threading
import time
from typing import NamedTuple

import marmot
import schema
from diary import clock
from host import PoweredOff
from operation import OK, REFUSED, UNKNOWN
from oracle_history import Backup

STEPS_PROGRAM = pathlib.Path(__file__).resolve().with_name("chore_steps.py")
WORKERS = 3
# The weight of each chore. Its name is that of a method of Chores.
CHORES = {
    "create": 3,
    "build": 2,
    "rename": 2,
    "delete": 2,
    "migrate": 1,
    "vacuum": 1,
    "bulk": 1,
    "checkpoint": 1,
    "backup": 1,
    "restore": 1,
}
KEEP_IDENTITY = ("migrate", "vacuum", "bulk", "checkpoint", "backup")
# No event excuses these errors.
WRONG_ANSWER = re.compile(r"malformed|not a database|already exists|Traceback")


class Answer(NamedTuple):
    outcome: str
    message: str = ""


def run_steps(host, *steps):
    """Runs chore_steps.py with the client library, and returns its Answer."""
    command = [marmot.PYTHON, "-S", STEPS_PROGRAM, json.dumps(steps, default=str)]
    result = host.run(command, host.environment(preload=True))
    outcome, _, message = result.output.partition(" ")
    if outcome in (OK, REFUSED, UNKNOWN):
        return Answer(outcome, message)
    return Answer(UNKNOWN, "killed" if result.killed else result.output)


def sql_step(host, name, script):
    """Returns a step that runs a script in a database that must exist."""
    return "sql", f"file:{host.databases / name}?mode=rw", script


def choose_names(chore, rand, used, vacant):
    """Returns the names for a chore, or None if no suitable name is free."""

    def pick(names):
        return rand.choice(names) if names else None

    def target(source=None):
        """Most moves go to a vacant name. The others may replace a database."""
        others = [name for name in used + vacant if name != source]
        return pick(vacant if rand.random() < 0.7 else others)

    if chore == "create":
        names = [pick(vacant)]
    elif chore == "build":
        names = [target()]
    elif chore == "rename":
        source = pick(used)
        names = [source, target(source)]
    elif chore in KEEP_IDENTITY and rand.random() < 0.5:
        names = [schema.MAIN]
    else:
        names = [pick(used)]
    return names if all(names) else None


class Chores:
    """Runs random chores, and keeps the model up to date.

    A chore's method takes a host and names. It returns an Answer, and the change to
    the model that takes effect if the chore succeeds."""

    def __init__(self, deployment, model, ledgers, diary, seed, selected):
        self.backups = []  # These backups claimed to be current.
        self._deployment, self._model = deployment, model
        self._ledgers, self._diary = ledgers, diary
        self._weights = {chore: CHORES[chore] for chore in selected}
        self._rand = random.Random(f"chores {seed}")
        self._serial = itertools.count(1)

    @contextlib.contextmanager
    def running(self):
        """Runs chores during the context, and then waits for those in progress."""
        over = threading.Event()
        pool = concurrent.futures.ThreadPoolExecutor(WORKERS)
        workers = [pool.submit(self._work, over) for _ in range(WORKERS)]
        try:
            yield
        finally:
            over.set()
            pool.shutdown(wait=False)
        for worker in workers:
            worker.result()

    def _work(self, over):
        while self._weights and not over.wait(self._rand.uniform(0, 1.5)):
            (chore,) = self._rand.choices(list(self._weights), self._weights.values())
            hosts = [h for h in self._deployment.hosts if h.powered and h.in_service]
            if hosts and (names := self._reserve(chore)):
                self._perform(chore, self._rand.choice(hosts), names)

    def _reserve(self, chore):
        return self._model.reserve(
            lambda used, vacant: choose_names(chore, self._rand, used, vacant)
        )

    def _perform(self, chore, host, names):
        """After an unknown outcome, the names stay reserved until the cluster settles."""
        what = f"{chore} {' '.join(names)} on {host.name}, begun {clock(time.time())}"
        try:
            answer, change = getattr(self, chore)(host, *names)
        except PoweredOff:
            answer, change = Answer(REFUSED, "the host has no power"), {}
        self._diary.write(f"  {what}: {answer.outcome} {change or ''} {answer.message}")
        self._diary.count(f"chores {answer.outcome}", chore)
        if WRONG_ANSWER.search(answer.message):
            self._diary.fault("a chore got a wrong answer", f"{what}: {answer.message}")
        if answer.outcome == OK:
            self._model.apply(change)
        if answer.outcome == UNKNOWN and change:
            self._model.doubt(change)
        else:
            self._model.release(names)

    def _new_identity(self):
        return f"id{next(self._serial)}"

    def create(self, host, name):
        identity = self._new_identity()
        pragmas = ["", "PRAGMA journal_mode=WAL;", "PRAGMA auto_vacuum=FULL;"]
        script = self._rand.choice(pragmas) + schema.create(identity)
        return run_steps(host, ("sql", host.databases / name, script)), {name: identity}

    def build(self, host, name):
        """Builds a database outside the directory, and moves it in."""
        identity = self._new_identity()
        draft = host.work / identity
        steps = (
            ("sql", draft, schema.create(identity)),
            ("rename", draft, host.databases / name),
        )
        return run_steps(host, *steps), {name: identity}

    def rename(self, host, old, new):
        change = {old: None, new: self._model.identities[old]}
        step = "rename", host.databases / old, host.databases / new
        return run_steps(host, step), change

    def delete(self, host, name):
        return run_steps(host, ("delete", host.databases / name)), {name: None}

    def migrate(self, host, name):
        return run_steps(host, sql_step(host, name, schema.MIGRATE)), {}

    def vacuum(self, host, name):
        script = "DELETE FROM big WHERE slot > 3; VACUUM"
        return run_steps(host, sql_step(host, name, script)), {}

    def bulk(self, host, name):
        """Writes one large row. The largest exceeds a short Raft log several times."""
        sizes = [300_000, 1_500_000, 13_000_000 if name == schema.MAIN else 10]
        script = schema.ballast(9, self._rand.choice(sizes))
        return run_steps(host, sql_step(host, name, script)), {}

    def checkpoint(self, host, name):
        script = "PRAGMA wal_checkpoint(TRUNCATE)"
        return run_steps(host, sql_step(host, name, script)), {}

    def backup(self, host, name):
        with self._backup_path() as path:
            return self._back_up(host, name, path), {}

    def restore(self, host, name):
        """Takes a backup, gives it a new identity, and restores it."""
        with self._backup_path() as path:
            answer = self._back_up(host, name, path)
            if answer.outcome != OK:
                return answer, {}
            identity = self._new_identity()
            with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
                db.execute("UPDATE head SET identity = ?", [identity])
            result = host.marmot("restore", "-yes", name, path)
        if result.status == 0:
            return Answer(OK), {name: identity}
        outcome = REFUSED if "nothing was changed" in result.output else UNKNOWN
        return Answer(outcome, result.output), {name: identity}

    @contextlib.contextmanager
    def _backup_path(self):
        with tempfile.TemporaryDirectory(dir=self._deployment.scratch) as directory:
            yield pathlib.Path(directory) / "backup.db"

    def _back_up(self, host, name, path):
        """Runs `marmot backup`. Its result is OK if the file has a ledger."""
        began = time.time()
        result = host.marmot("backup", name, path)
        if result.status != 0:
            return Answer(REFUSED, result.output)
        source = f"the backup of {name} on {host.name} at {clock(began)}"
        copy = self._ledgers.learn(path, source)
        warned = re.search("out of date|warning", result.output, re.IGNORECASE)
        if not warned:
            expected = self._model.identities[name]
            backup = Backup(source, began, expected, copy.identity, len(copy.keys))
            self.backups.append(backup)
        return Answer(OK if copy.identity else REFUSED, result.output if warned else "")
