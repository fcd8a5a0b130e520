"""Checks that the cluster recovers without a person once an outage has ended."""

import time

import schema
from chores import run_steps, sql_step
from diary import lasting
from ledgers import read_identity
from operation import OK

HEALTH_SECONDS_MAX = 100
FILES_SECONDS_MAX = 40
WRITE_SECONDS_MAX = 60


class SettlingOracle:
    """Waits for health, for the model's files and for writes on every host."""

    def __init__(self, deployment, model, diary):
        self._deployment, self._model, self._diary = deployment, model, diary

    def check(self):
        """Returns True if the cluster has settled. No chore may be running."""
        began = time.monotonic()
        wrong_files = "the files differ from the model", self._wrong_files
        for what, problem, seconds in (
            ("the cluster stays unhealthy", self._unhealthy, HEALTH_SECONDS_MAX),
            (*wrong_files, FILES_SECONDS_MAX),
            ("a host cannot write", self._unwritable, WRITE_SECONDS_MAX),
            # A chore with an unknown outcome can take effect until writes succeed.
            (*wrong_files, FILES_SECONDS_MAX),
        ):
            if detail := lasting(problem, seconds):
                self._diary.fault(what, detail)
                self._record_status()
                return False
        self._model.settle()
        self._diary.progress(f"settled in {time.monotonic() - began:.1f} s")
        self._diary.write(f"the databases are {self._model.live()}")
        return True

    def _unhealthy(self):
        """Returns the verdicts of the nodes that are unhealthy or lack redundancy."""
        self._deployment.restart_nodes()
        verdicts = {}
        for host in self._deployment.hosts:
            overview = host.status().get("overview") or {}
            verdict = overview.get("verdict", {"state": "no answer"})
            if verdict["state"] != "healthy" or overview["may_lose"] == 0:
                verdicts[host.name] = verdict
        return verdicts

    def _wrong_files(self):
        hosts = self._deployment.hosts
        found = {
            name: [read_identity(host.databases / name) for host in hosts]
            for name in self._model.identities
        }
        for change in self._model.resolve(found):
            self._diary.write(f"a chore with an unknown outcome took effect: {change}")
        return self._model.differences(found)

    def _unwritable(self):
        """Writes to every database on every host, and returns the errors."""
        errors = {}
        for host in self._deployment.hosts:
            script = schema.ballast(0, 8)
            steps = [sql_step(host, name, script) for name in self._model.live()]
            answer = run_steps(host, *steps)
            if answer.outcome != OK:
                errors[host.name] = answer.message
        if errors:
            self._wrong_files()  # A late chore may have removed a database.
        return errors

    def _record_status(self):
        for host in self._deployment.hosts:
            output = host.marmot("status", "-all").output
            self._diary.write(f"marmot status on {host.name}:\n{output}")
