"""Runs a script on both sides, and returns the differences."""

import functools
import os
import re

import permitted
from calls import FILES, OK, Difference, Step
from executors import ExecutionError
from sides import DEADLINE_MS, Plain, Replicated

NODES = (1, 2, 3)


def kind_of(text):
    """Removes the paths and numbers that vary between occurrences of a message."""
    return re.sub(r"\d+", "N", re.sub(r"\S*seed\d\S*", "DB", text))[:110]


def contrast(expected, actual):
    """Shows two results from the first row that differs."""
    start = os.path.commonprefix([expected.rows, actual.rows]).rfind(";") + 1
    return "".join(
        f"\n  {side:8} code {r.code} {r.message!r}, rows {r.rows[start:][:200]!r}, {r.state}"
        + "".join(f"\n           log: {line}" for line in r.log[:3])
        for side, r in (("plain:", expected), ("cluster:", actual))
    )


def mismatch(expected, actual):
    """Names the part of two results that differs, or returns None."""
    if expected.code != actual.code:
        return f"code {actual.code} instead of {expected.code}"
    for field in "rows", "message", "state":
        if getattr(expected, field) != getattr(actual, field):
            return f"different {field}"
    return None


def node_differences(testbed):
    return [Difference(f"node: {kind_of(e)}", e) for e in testbed.node_errors()]


def steps_of(calls, results):
    latest = {}
    for call, result in zip(calls, results, strict=True):
        yield Step(
            call, result, {c: r for c, r in latest.items() if c != call.connection}
        )
        if call.operation != "idle":
            latest[call.connection] = result


class Comparison:
    """One run of a script. `trace` has the steps that were compared.

    `diverged` is true if a permitted difference let only one side write, or if SQLite
    corrupted the plain file. The rest of the script cannot be compared then.
    """

    def __init__(self, testbed, method, seed, script, patience_ms=DEADLINE_MS):
        self.differences, self.trace, self.diverged = [], [], False
        prefix = testbed.begin_run(seed)
        self.plain = Plain(testbed, method, prefix)
        self.replicated = Replicated(testbed, method, prefix, script.schemas)
        self.commits = functools.cache(
            lambda schema: Plain(testbed, method, f"{prefix}{schema}-").find_commits(
                script.calls(), schema
            )
        )
        try:
            if self.compare_calls(script.calls(), patience_ms):
                self.compare_content(script.schemas)
            else:
                testbed.close_executors()
        except ExecutionError as error:
            self.report(kind_of(str(error)), f"after {len(self.trace)} calls: {error}")
            testbed.close_executors()
        self.differences += node_differences(testbed)

    def report(self, kind, detail):
        self.differences.append(Difference(kind, detail))

    def compare_calls(self, calls, patience_ms):
        """Returns false as soon as the two sides may be in different states."""
        steps = list(steps_of(calls, self.plain.execute(calls)))
        results = self.replicated.execute(
            (step.call, permitted.busy_timeout_ms(step, patience_ms)) for step in steps
        )
        for step in steps:
            self.trace.append(step)
            if not self.compare_result(step, next(results)):
                return False
        return True

    def compare_result(self, step, actual):
        call, expected, _ = step
        if actual == expected:
            return True
        if permitted.other_rows(step, actual):
            actual = actual._replace(rows=expected.rows)
        elif permitted.other_busy_code(self.trace, actual, self.commits):
            actual = actual._replace(code=expected.code)
        elif permitted.reset_on_one_side(self.trace, actual, self.commits):
            self.diverged = True
            return False
        detail = f"{call}{contrast(expected, actual)}"
        if kind := mismatch(expected, actual):
            self.report(f"{call.operation}: {kind}", detail)
            return False
        for kind in set(map(kind_of, actual.log)) - set(map(kind_of, expected.log)):
            self.report(f"sqlite3_log: {kind}", detail)
        return True

    def compare_content(self, schemas):
        for node in NODES:
            self.replicated.catch_up(node)
        for schema in schemas:
            expected = self.plain.dump(FILES[schema])
            if expected.code != OK or not expected.rows.startswith("ok;"):
                print(
                    f"{self.plain.prefix}{schema}: SQLite has corrupted the plain file"
                )
                self.diverged = True
                continue
            for node in NODES:
                actual = self.plain.dump(self.replicated.path(node, schema))
                if kind := mismatch(expected, actual):
                    detail = f"{schema} on node {node}{contrast(expected, actual)}"
                    self.report(f"final content: {kind}", detail)
            if len({self.replicated.pages(node, schema) for node in NODES}) > 1:
                self.report("the replicas have different pages", schema)
