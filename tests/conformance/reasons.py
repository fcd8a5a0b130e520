"""Reads reasons.txt, which describes its own format."""

import fnmatch
import pathlib

PATH = pathlib.Path(__file__).with_name("reasons.txt")


def matches(name, patterns):
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


class Reasons:
    def __init__(self):
        self.omitted = []  # Each entry is (reason, file patterns).
        self.skipped = []  # Each entry is (reason, file, line range).
        self.failures = []  # Each entry is (reason, file pattern, test patterns).
        kind = reason = None
        for number, line in enumerate(PATH.read_text().splitlines(), 1):
            words = line.split()
            if not words or words[0].startswith("#"):
                continue
            if words[0] in ("OMIT", "SKIP", "FAIL"):
                kind, reason = line.split(maxsplit=1)
            elif kind == "OMIT":
                self.omitted.append((reason, words))
            elif kind == "SKIP" and words[0].endswith(":"):
                self.skipped += [(reason, words[0][:-1], lines) for lines in words[1:]]
            elif kind == "FAIL" and words[0].endswith(":"):
                self.failures.append((reason, words[0][:-1], words[1:]))
            else:
                raise SystemExit(f"{PATH}:{number}: expected a heading or 'FILE: ...'")

    def for_omission(self, file):
        """Returns why a file is left out, or None if it runs."""
        return next((why for why, files in self.omitted if matches(file, files)), None)

    def skipped_lines(self, file):
        return [lines for _, name, lines in self.skipped if name == file]

    def for_failure(self, file, test):
        """Returns why a test may fail, or None if it must pass."""
        test = test.removeprefix(f"{file}-")
        for why, pattern, tests in self.failures:
            if matches(file, [pattern]) and matches(test, tests):
                return why
        return None
