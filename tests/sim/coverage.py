"""Prints which share of the lines in some directories a gcov build has run.

    coverage.py OBJECT_DIRECTORY PERCENT SOURCE_DIRECTORY...

The exit status is 1 if the share of a source directory is below PERCENT.
"""

import collections
import json
import pathlib
import subprocess
import sys


def read_counts(objects: pathlib.Path) -> dict[str, collections.Counter[int]]:
    """Returns how often each line of each source file has run."""
    counts: dict[str, collections.Counter[int]] = {}
    for notes in sorted(objects.rglob("*.gcno")):
        output = subprocess.run(["gcov", "--json-format", "--stdout", notes],
                                capture_output=True, check=True).stdout
        for source in json.loads(output)["files"]:
            name = source["file"].removeprefix("./")
            lines = counts.setdefault(name, collections.Counter())
            for line in source["lines"]:
                lines[line["line_number"]] += line["count"]
    return counts


def report(name: str, run: int, total: int) -> float:
    share = 100 * run / total if total else 0
    print(f"{share:5.1f}% {run:5} of {total:5}  {name}")
    return share


def main() -> int:
    counts = read_counts(pathlib.Path(sys.argv[1]))
    status = 0
    for directory in sys.argv[3:]:
        all_run = all_total = 0
        for name, lines in sorted(counts.items()):
            if name.startswith(directory + "/") and name.endswith(".c"):
                run = sum(count > 0 for count in lines.values())
                report("  " + name, run, len(lines))
                all_run += run
                all_total += len(lines)
        if report(directory, all_run, all_total) < float(sys.argv[2]):
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
