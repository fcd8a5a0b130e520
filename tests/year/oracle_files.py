"""Checks the live databases of a settled cluster after the clients have stopped."""

import hashlib
import sqlite3

import marmot
from diary import lasting

SECONDS_MAX = 20


class FilesOracle:
    """The copies must be identical and complete, and no other database may exist."""

    def __init__(self, deployment, model, ledgers, diary):
        self._deployment, self._model = deployment, model
        self._ledgers, self._diary = ledgers, diary

    def check(self):
        """Returns the Copy of each live database."""
        if names := lasting(self._unequal_copies, SECONDS_MAX):
            self._diary.fault("the hosts' copies differ", names)
        host = self._deployment.hosts[0]
        copies = {name: self._check_ledger(host, name) for name in self._model.live()}
        verify = host.marmot("verify")
        if verify.status != 0:
            self._diary.fault("marmot verify fails", verify.output)
        if names := lasting(self._leftovers, SECONDS_MAX):
            self._diary.fault("a database is left over", names)
        return copies

    def _unequal_copies(self):
        unequal = {}
        for name in self._model.live():
            digests = [
                _digest(host.databases / name) for host in self._deployment.hosts
            ]
            if len(set(digests)) > 1:
                unequal[name] = digests
        return unequal

    def _check_ledger(self, host, name):
        copy = self._ledgers.learn(host.databases / name, f"{name} on {host.name}")
        longest = len(self._ledgers.keys.get(copy.identity, ()))
        if len(copy.keys) < longest:
            detail = f"{name} has {len(copy.keys)} of {longest} rows"
            self._diary.fault("a live database lacks commits of another copy", detail)
        return copy

    def _leftovers(self):
        """Returns the health of databases that no chore names, such as `.incoming-ID`."""
        leftovers = {}
        for host in self._deployment.hosts:
            status = host.status()
            if not status:
                leftovers[host.name] = "unknown, because the node does not answer"
                continue
            for database in status["databases"]:
                if database["name"] not in self._model.identities:
                    leftovers[f"{database['name']} on {host.name}"] = database["health"]
        return leftovers


def _digest(path):
    try:
        return hashlib.sha256(marmot.pages(path)).hexdigest()[:16]
    except sqlite3.Error as error:
        return f"{path}: {error}"
