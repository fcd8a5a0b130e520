"""Runs apsw's tests: apsw_tests.py EXTENSION|- [PATTERN...]

Each test has its own process, and its own subdirectory of the working directory.
With EXTENSION, the process loads it as the default VFS. Prints one JSON line for each
test, with its name, its outcome and the traceback of a failure.
"""

import faulthandler
import importlib
import json
import os
import sys
import tempfile
import unittest

import apsw

TEST_SECONDS = 900


def flatten(suite):
    for item in suite:
        yield from flatten(item) if isinstance(item, unittest.TestSuite) else [item]


def run(test, extension):
    """Returns the outcome and the traceback."""
    faulthandler.enable()
    faulthandler.dump_traceback_later(TEST_SECONDS, exit=True)
    if extension != "-":
        loader = apsw.Connection(":memory:")
        loader.enable_load_extension(True)
        loader.load_extension(extension, "sqlite3_marmot_default_init")
        loader.close()
    result = unittest.TextTestRunner().run(unittest.TestSuite([test]))
    if failures := result.errors + result.failures:
        return "failed", "".join(text for _, text in failures)
    return "skipped" if result.skipped else "passed", ""


def run_in_child(name, test, extension):
    with tempfile.TemporaryFile("w+") as answer, tempfile.TemporaryFile("w+") as output:
        if (child := os.fork()) == 0:
            os.mkdir(name)
            os.chdir(name)
            for stream in sys.stdout, sys.stderr:
                os.dup2(output.fileno(), stream.fileno())
            json.dump(run(test, extension), answer)
            answer.flush()
            os._exit(0)
        status = os.waitpid(child, 0)[1]
        answer.seek(0)
        output.seek(0)
        return ("crashed", output.read()) if status else json.load(answer)


def main(extension, *patterns):
    module = importlib.import_module("apsw.tests.__main__")
    # The suite deletes its files between tests, which the extension cannot see.
    module.deltempfiles = module.del_temp_files = lambda: None
    sys.modules["apsw.tests.shelltest"].del_temp_files = lambda: None
    for test in flatten(unittest.defaultTestLoader.loadTestsFromModule(module)):
        name = ".".join(test.id().split(".")[-2:])
        if not patterns or any(pattern in name for pattern in patterns):
            print(json.dumps([name, *run_in_child(name, test, extension)]), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
