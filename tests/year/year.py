"""One seed: a recommended deployment goes through ordinary events under load.

run.py starts this program with a directory and the options as JSON. The exit status
is 0 only if no oracle found a fault. Each oracle_*.py states its rules.

Each of three hosts has its own network namespace and ext4 disk, an archive, change
events and four clients (programs.py). A round has one or two events (events.py), an
outage of up to 24 s, and a recovery, while chores (chores.py) change whole databases.
Odd seeds use short Raft logs. A seed does not fix the timing, so a failure may need
several attempts to recur.

A FAULT line fails the seed, and so does a process that crashes or hangs. A NOTE line
reports a gap in the change events, a corrupt saved copy, a removal that needed a second
attempt, or an error message from a restore that was nevertheless complete.

The directory of a failed seed has the diary, every transaction in history/, the
archive, and for each host node.log, library.log and its files in disk.tar.
"""

import collections
import itertools
import json
import pathlib
import random
import sys
import time
import traceback
from typing import NamedTuple

import operation
import oracle_history
import oracle_logs
import plan
import schema
from chores import Chores, run_steps
from connections import KINDS
from deployment import SHORT_LOGS, Deployment
from diary import Diary
from events import Events
from ledgers import Ledgers
from model import Model
from oracle_archive import ArchiveOracle
from oracle_changes import ChangesOracle, read_events
from oracle_files import FilesOracle
from oracle_settling import SettlingOracle
from programs import Programs

FIRST_TENANTS = 5
RECOVERY_SECONDS = 2  # Chores continue this long after the end of an outage.
CALM_SECONDS = 8  # Clients continue this long after the last round.


class Options(NamedTuple):
    seed: int
    seconds: float  # No round begins after this time. The short run ignores it.
    short: bool
    events: list
    chores: list
    keep: bool

    def kinds(self):
        return [kind for kind in KINDS if not (self.short and kind == "go")]


class Year:
    """Connects the parts of a run, and decides their order."""

    def __init__(self, options, deployment, diary):
        self.options, self.deployment, self.diary = options, deployment, diary
        seed = options.seed
        self.rand = random.Random(f"timing {seed}")
        self.model = model = Model()
        self.ledgers = ledgers = Ledgers(diary, deployment.scratch)
        self.programs = Programs(deployment, diary, seed, options.kinds())
        self.chores = Chores(deployment, model, ledgers, diary, seed, options.chores)
        self.events = Events(
            deployment, self.programs, diary, seed, self.read_lost_disk
        )
        self.settling = SettlingOracle(deployment, model, diary)
        self.files = FilesOracle(deployment, model, ledgers, diary)
        self.archive = ArchiveOracle(deployment, model, ledgers, diary)
        self.changes = ChangesOracle(diary)

    def run(self):
        """Plays rounds until the time is over or an oracle fails, and judges the run."""
        self.deployment.start()
        settled = self.settling.check() and self.create_databases() and self.settle()
        for number, round_ in enumerate(self.rounds(), 1):
            if self.diary.failed():
                break
            what = f"{' and '.join(round_.events)}, {round_.outage_seconds} s"
            self.diary.progress(f"round {number}: {what}")
            settled = self.play(round_)
        settled_at = time.time() if settled else None
        time.sleep(CALM_SECONDS)
        self.diary.progress("stopping the clients, and checking the results")
        self.programs.stop()
        self.check_cluster(settled)
        self.check_history(settled_at)

    def rounds(self):
        if self.options.short:
            return plan.SHORT_ROUNDS
        end = time.monotonic() + self.options.seconds
        rounds = plan.random_rounds(self.options.seed, self.options.events)
        return itertools.takewhile(lambda _: time.monotonic() < end, rounds)

    def create_databases(self):
        host = self.deployment.hosts[0]
        change = {name: f"first-{name}" for name in schema.TENANTS[:FIRST_TENANTS]}
        change[schema.MAIN] = schema.MAIN_IDENTITY
        for name, identity in change.items():
            step = "sql", host.databases / name, schema.create(identity)
            answer = run_steps(host, step)
            if answer.outcome != operation.OK:
                self.diary.fault("a healthy cluster cannot create a database", answer)
                return False
        self.model.apply(change)
        return True

    def play(self, round_):
        """Returns True if the cluster has settled after the round."""
        with self.chores.running():
            for event in round_.events:
                self.lead_up()
                self.events.cause(event)
            time.sleep(round_.outage_seconds)
            self.diary.write("HEAL")
            self.deployment.heal()
            self.programs.start_missing()
            time.sleep(RECOVERY_SECONDS)
        settled = self.settle()
        if settled and round_.checks_archive:
            self.archive.check_present()
        return settled

    def lead_up(self):
        """Raises the load just before an event, so that it interrupts transactions."""
        time.sleep(self.rand.uniform(1, 3))
        self.programs.set_rush(True)
        time.sleep(self.rand.uniform(0.8, 1.1))
        self.programs.set_rush(False)

    def settle(self):
        if not self.settling.check():
            return False
        for host in self.deployment.hosts:
            host.in_service = True
            self.ledgers.learn_saved_copies(host)
        self.programs.start_missing()
        return True

    def read_lost_disk(self, host):
        """A disk can have the only saved copy with a database's last commits."""
        self.ledgers.learn_saved_copies(host)
        self.changes.follow(host.name, read_events(host))

    def check_cluster(self, settled):
        self.deployment.restart_nodes()
        for host in self.deployment.hosts:
            self.ledgers.learn_saved_copies(host)
        if settled:
            self.check_settled_cluster()
        else:
            self.learn_unsettled_files()
        for host in self.deployment.hosts:
            self.deployment.check_exit(host)
        for host in self.deployment.all_hosts:
            log = host.log.read_text(errors="replace")
            self.diary.report(oracle_logs.check(host.name, log))

    def check_settled_cluster(self):
        live = self.files.check()
        keys = live[schema.MAIN].keys
        for host in self.deployment.hosts:
            self.changes.follow(host.name, read_events(host), len(keys))
        self.changes.check_committed(keys)
        self.archive.check_present(live)
        self.archive.check_past()

    def learn_unsettled_files(self):
        """The history is still judged, against whatever the hosts have."""
        for host, name in itertools.product(
            self.deployment.hosts, self.model.identities
        ):
            source = f"{name} on {host.name}"
            self.ledgers.learn(host.databases / name, source, may_be_corrupt=True)

    def check_history(self, settled_at):
        history = oracle_history.History(
            operations=operation.read_all(self.programs.history),
            ledgers=self.ledgers.keys,
            ended=self.model.ended,
            backups=self.chores.backups,
            kinds=self.options.kinds(),
            settled_at=settled_at,
        )
        self.diary.report(oracle_history.check(history))
        count_operations(history, self.diary)


def count_operations(history, diary):
    """Adds totals to the summary, and a table of the clients' errors to the diary."""
    errors = collections.Counter()
    for op in history.operations:
        diary.count("transactions", op.outcome)
        if op.error:
            message = op.error.partition(" /")[0]  # A path would make each one unique.
            errors[op.kind, op.stage, op.code, message] += 1
    for op in history.commits:
        diary.count("commits", op.kind)
    for op in history.reads:
        diary.count("reads", op.kind)
    for (kind, stage, code, message), count in sorted(errors.items()):
        diary.write(f"{count:5} errors of {kind} clients at {stage}: {code} {message}")


def main(directory, options):
    diary = Diary(directory / "diary")
    diary.write(str(options))
    deployment = Deployment(directory, diary, SHORT_LOGS if options.seed % 2 else ())
    try:
        Year(options, deployment, diary).run()
    except Exception:  # noqa: BLE001 - The diary must show why the run ended.
        diary.fault("the test could not continue", traceback.format_exc(limit=-4))
    finally:
        deployment.close(save_disks=options.keep or diary.failed())
    for line in diary.summary():
        diary.write(line)
        print(f"    {line}")
    return int(diary.failed())


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1]), Options(**json.loads(sys.argv[2]))))
