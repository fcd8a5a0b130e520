"""Checks that the archive restores the model's databases, now and at past times."""

import datetime
import pathlib
import tempfile
import time
from typing import NamedTuple

from diary import clock, lasting

VERIFY_SECONDS_MAX = 20
RESTORE_SECONDS_MAX = 30


class Restore(NamedTuple):
    """The result of `marmot restore -all`."""

    copies: dict  # A name maps to its Copy.
    error: str | None


class Moment(NamedTuple):
    """A time at which the archive had these copies, and no chore was running."""

    time: float
    copies: dict


def identities(copies):
    return {name: copy.identity for name, copy in copies.items() if copy.identity}


def wrong_identities(expected, copies):
    """Returns the names whose copy is missing, unexpected or of another identity."""
    found = identities(copies)
    return {
        name: {"expected": expected.get(name), "found": found.get(name)}
        for name in sorted({*expected, *found})
        if expected.get(name) != found.get(name)
    }


def missing_rows(expected, copies):
    """Returns the names whose copy has a shorter ledger than that in `expected`."""
    return {
        name: f"{len(copies[name].keys)} of {len(copy.keys)} rows"
        for name, copy in expected.items()
        if name in copies and len(copies[name].keys) < len(copy.keys)
    }


class ArchiveOracle:
    """Every method needs a settled cluster on which no chore is running."""

    def __init__(self, deployment, model, ledgers, diary):
        self._deployment, self._model = deployment, model
        self._ledgers, self._diary = ledgers, diary
        self._moments = []

    def check_present(self, live=None):
        """Checks the latest state, and remembers it for check_past().

        If the clients have stopped, `live` has the copies that the archive must equal."""
        self._diary.count("archive checks", "present")
        if output := lasting(self._verify, VERIFY_SECONDS_MAX):
            self._diary.fault("marmot verify -archive fails", output)
        elif problem := lasting(self._record_moment, RESTORE_SECONDS_MAX):
            self._diary.fault("the archive has other databases", problem)
        elif live and (short := missing_rows(live, self._moments[-1].copies)):
            self._diary.fault("the archive lacks commits", short)
        else:
            self._diary.write("the archive matches the model")

    def check_past(self):
        """Checks that later events have not changed what an earlier time restores."""
        for moment in self._moments:
            self._diary.count("archive checks", "past")
            at = datetime.datetime.fromtimestamp(moment.time, datetime.UTC)
            copies, error = self._restore("-at", f"{at:%FT%T.%f}"[:-3] + "Z")
            wrong = wrong_identities(identities(moment.copies), copies)
            wrong = wrong or missing_rows(moment.copies, copies)
            when = f"at {clock(moment.time)}"
            if wrong:
                detail = f"{when}: {wrong}\n{error or ''}"
                self._diary.fault("the archive's past has changed", detail)
            elif error:
                detail = f"{when}: {error}"
                self._diary.note(
                    "a complete restore of the past reports an error", detail
                )

    def _verify(self):
        result = self._deployment.hosts[0].marmot("verify", "-archive")
        return _error_lines(result, success="restores to the live")

    def _record_moment(self):
        """Returns a description instead, if the archive differs from the model."""
        copies, error = self._restore()
        wrong = wrong_identities(self._model.live(), copies)
        if wrong or error:
            return f"{wrong}\n{error or ''}"
        self._moments.append(Moment(time.time(), copies))
        return None

    def _restore(self, *flags):
        deployment = self._deployment
        with tempfile.TemporaryDirectory(dir=deployment.scratch) as directory:
            target = pathlib.Path(directory) / "all"
            words = "restore", "-all", "-o", target, deployment.archive, *flags
            result = deployment.hosts[0].marmot(*words)
            copies = {
                path.name: self._ledgers.learn(path, f"{path.name} from the archive")
                for path in sorted(target.glob("*.db"))
            }
        return Restore(copies, _error_lines(result, success="has the content"))


def _error_lines(result, success):
    """Returns None, or the output of a failed command without its successful lines."""
    if result.status == 0:
        return None
    lines = [line for line in result.output.splitlines() if success not in line]
    return "\n".join([f"exit status {result.status}", *lines])
