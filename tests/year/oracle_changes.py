"""Checks that the change events of the main database are its ledger, apart from gaps."""

import json

import schema

ROW_OPERATIONS = ("c", "u", "d")


def read_events(host):
    """Yields a host's events. A power cut or a full disk can leave a partial line."""
    for path in sorted((host.changes / schema.MAIN).glob("*.jsonl")):
        with path.open(errors="replace") as lines:
            for line in lines:
                if line.startswith("{") and line.endswith("}\n"):
                    yield json.loads(line)


class ChangesOracle:
    """Collects the rows that any host has emitted."""

    def __init__(self, diary):
        self._diary = diary
        self._emitted = {}  # (sequence, key) maps to the name of a host.

    def follow(self, name, events, rows=None):
        """Checks that the events of the host `name` insert consecutive rows.

        If `rows` is given, the events must end with that row or with a gap."""
        last = 0  # It is None after a gap, when any row can follow.
        for event in events:
            if event["op"] == "gap":
                last = None
                if event["source"].get("since"):
                    self._diary.note("the change events have a gap", f"{name}: {event}")
            elif event["op"] in ROW_OPERATIONS and event["source"]["table"] == "ledger":
                row = event["after"]
                if event["op"] != "c" or last not in (None, row["sequence"] - 1):
                    detail = f"{name}, after row {last}: {event}"
                    self._diary.fault("the change events are not the ledger", detail)
                    return
                last = row["sequence"]
                self._emitted[last, row["key"]] = name
        if rows is not None and last not in (None, rows):
            detail = f"{name} ends with row {last} of {rows}"
            self._diary.fault("the change events end early", detail)

    def check_committed(self, keys):
        """Checks that every emitted row is in the ledger with these keys."""
        if not self._emitted:
            self._diary.fault("no host emitted a change event", schema.MAIN)
        for row in sorted(self._emitted.keys() - set(enumerate(keys, 1))):
            detail = f"{self._emitted[row]} emitted {row}"
            self._diary.fault("a change event has no commit", detail)
