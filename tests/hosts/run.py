"""Three hosts in an afternoon, in a few minutes: run.py [-package FILE]
[-old FILE] [-base FOLDER] [-route|-no-route|-confined] [-ci] [-prepare] [-jobs N] [PATTERN...]

Packages are installed on hosts that are made for it (hosts.py). -package is the
one that is tested; without it `make deb` makes it. -old is the package that
clusters are upgraded from; without it the commit RELEASED is built. -base is a folder with a Debian, which is made
when it is missing and kept for the next time. Needs root, and what
`scripts/install-deps hosts` brings.

The tests of the setup commands build the tarball, and use it on Debian 13. With
-route, only they run, and no package is built. -no-route runs all the others.
MARMOT_TARBALL names another tarball for them, and MARMOT_HOSTS_DEBIAN=12 gives
their hosts Debian 12.

-confined selects the tests of confined_hosts.py, which boot a virtual machine.
-ci selects the tests of ci.txt, and skips them if this machine cannot boot hosts.
-jobs runs that many tests at once, because they mostly wait. Heavy tests take turns.
-prepare only builds what the tests need. The totals are appended to the file
$MARMOT_COUNTS, and the names of failed tests to $MARMOT_FAILED.
"""

import argparse
import fnmatch
import os
import pathlib
import platform
import shutil
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

import booted
import hosts
import route
from pocketbase import build_pocketbase

ROOT = pathlib.Path(__file__).resolve().parents[2]
INSIDE = "MARMOT_HOSTS_INSIDE"
ONLY = "MARMOT_HOSTS_ONLY"  # A process of -jobs runs the test with this id.
RELEASED = "769583fb"  # 1.3.0
# The package is built on this system, so the hosts need the same version.
DEBIAN = platform.freedesktop_os_release()["VERSION_ID"]


def options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-package")
    parser.add_argument("-old")
    parser.add_argument("-base", default=f"/var/cache/marmot/hosts-{DEBIAN}")
    part = parser.add_mutually_exclusive_group()
    part.add_argument("-route", action="store_true")
    part.add_argument("-no-route", action="store_true")
    part.add_argument("-confined", action="store_true")
    parser.add_argument("-ci", action="store_true")
    parser.add_argument("-prepare", action="store_true")
    parser.add_argument("-jobs", type=int, default=1)
    parser.add_argument("patterns", nargs="*")
    given = parser.parse_args()
    if given.ci:
        lines = (ROOT / "tests/hosts/ci.txt").read_text("utf-8").splitlines()
        given.patterns += [line for line in lines if line and not line.startswith("#")]
    given.route |= given.ci or given.confined
    return given


def make_package(source=ROOT):
    print(f"building the package in {source}", flush=True)
    done = subprocess.run(
        ["make", "-C", source, "deb"], check=False, text=True, capture_output=True
    )
    if done.returncode != 0:
        sys.exit(f"make deb failed: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return str(max(source.parent.glob("marmot_*.deb"), key=os.path.getmtime))


def make_released_package(base):
    """It is kept beside the base."""
    folder = pathlib.Path(f"{base}-{RELEASED}")
    for package in folder.glob("marmot_*.deb"):
        return str(package)
    source = folder / "source"
    shutil.rmtree(source, ignore_errors=True)
    subprocess.run(["git", "clone", "-q", "--no-checkout", ROOT, source], check=True)
    subprocess.run(["git", "-C", source, "checkout", "-q", RELEASED], check=True)
    return make_package(source)


def make_base(base, package):
    """A small Debian with what the package depends on, but not the package."""
    made = pathlib.Path(base + ".made")
    if made.exists():
        return
    if not os.path.isdir(f"{base}/usr"):
        subprocess.run([ROOT / "scripts/debian-root", DEBIAN, base], check=True)
    needs = subprocess.run(
        ["dpkg-deb", "-f", package, "Pre-Depends", "Depends"],
        check=True,
        text=True,
        capture_output=True,
    ).stdout
    needs = ", ".join(line.split(": ", 1)[1] for line in needs.splitlines())
    inside = ["chroot", base, "env", "DEBIAN_FRONTEND=noninteractive"]
    tools = ["systemd-standalone-sysusers", "systemd-standalone-tmpfiles"]
    for words in (
        ["update", "-q"],
        ["install", "-yq", "--no-install-recommends", *tools],
        ["satisfy", "-yq", "--no-install-recommends", needs],
        ["install", "-yq", "--no-install-recommends", "python3", "sqlite3", "iproute2"],
    ):
        done = subprocess.run(
            [*inside, "apt-get", *words], check=False, text=True, capture_output=True
        )
        if done.returncode != 0:
            sys.exit(f"apt-get {words}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    made.touch()


def prepare_packages(given):
    build_pocketbase()
    package = given.package or make_package()
    make_base(given.base, package)
    booted.make_base(given.base)
    return package, given.old or make_released_package(given.base)


def each_test(suite):
    for member in suite:
        yield from each_test(member) if isinstance(member, unittest.TestSuite) else [member]


def select_tests(given):
    loader = unittest.defaultTestLoader
    loader.testNamePatterns = [f"*{p}*" for p in given.patterns] or None
    files = "confined_hosts.py" if given.confined else "test*.py"
    tests = list(each_test(loader.discover(ROOT / "tests/hosts", files)))
    if loader.errors:
        sys.exit("".join(loader.errors))
    with_tarball = [] if given.no_route else [t for t in tests if isinstance(t, route.Route)]
    with_package = [] if given.route else [t for t in tests if not isinstance(t, route.Route)]
    for pattern in given.patterns:
        if not fnmatch.filter([test.id() for test in with_tarball + with_package], f"*{pattern}*"):
            sys.exit(f"no test matches {pattern}")
    if ONLY in os.environ:
        with_tarball = [test for test in with_tarball if test.id() == os.environ[ONLY]]
        with_package = [test for test in with_package if test.id() == os.environ[ONLY]]
    return with_tarball, with_package


def prepare_route(tests):
    route.make_base()
    if not route.GIVEN_TARBALL:
        subprocess.run(["make", "-s", f"-j{os.cpu_count()}", "-C", ROOT, "tarball"], check=True)
    for kind in dict.fromkeys(map(type, tests)):
        kind.prepare()


def append(variable, line):
    if variable in os.environ:
        with open(os.environ[variable], "a", encoding="utf-8") as file:
            print(line, file=file)


def skip(tests, reason):
    for test in tests:
        print(f"SKIP {test.id()}: this machine cannot boot hosts: {reason}")
    print(f"0 passed, 0 failed, {len(tests)} skipped")
    append("MARMOT_COUNTS", f"hosts 0 0 {len(tests)}")


def isolated_command():
    """Repeats this command in its own namespaces, below a shell that reaps orphans."""
    unshare = "unshare -n -m -p -f --kill-child --mount-proc --propagation private"
    return [*unshare.split(), "sh", "-c", '"$@"; exit', "sh", sys.executable, *sys.argv]


def run_concurrently(tests, jobs, not_run):
    """Gives each test a process with its own network, and exits."""

    def fails(test):
        done = subprocess.run(
            isolated_command(),
            env=os.environ | {ONLY: test.id()},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        print(done.stdout, flush=True)
        return done.returncode != 0

    heavy = [test for test in tests if getattr(test, "is_heavy", False)]
    series = [heavy, *([test] for test in tests if test not in heavy)]
    with ThreadPoolExecutor(jobs) as pool:
        failed = sum(pool.map(lambda members: sum(map(fails, members)), series))
    sys.exit(report(len(tests), failed, not_run))


def report(count, failed, not_run):
    """Prints the last line, and returns the exit status."""
    for test in not_run:
        print(f"not run: {test.id()}: {test.missing_input()}")
    more = f", {len(not_run)} not run" if not_run else ""
    print(f"{count - failed} passed, {failed} failed{more}")
    return failed > 0 or count == 0


def main():
    given = options()
    with_tarball, with_package = select_tests(given)
    not_run = [test for test in with_tarball if test.missing_input()]
    with_tarball = [test for test in with_tarball if test not in not_run]
    if INSIDE not in os.environ:
        if given.ci and (reason := booted.obstacle()):
            if not given.prepare:
                skip(with_tarball, reason)
            return
        if with_tarball:
            prepare_route(with_tarball)
        os.environ[INSIDE] = os.pathsep.join(prepare_packages(given) if with_package else ("", ""))
        if given.prepare:
            return
        if given.jobs > 1:
            run_concurrently(with_tarball + with_package, given.jobs, not_run)
        os.execvp("unshare", isolated_command())
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    hosts.package, hosts.old = os.environ[INSIDE].split(os.pathsep)
    hosts.base = given.base
    suite = unittest.TestSuite(with_tarball + with_package)
    result = unittest.TextTestRunner(verbosity=2, stream=sys.stdout).run(suite)
    # These tests run as root on hosts made for them, so no skip is expected.
    bad = result.failures + result.errors + result.skipped
    names = {test.id() for test, _ in bad}
    failed = len(names)
    for name in sorted(names):
        append("MARMOT_FAILED", f"FAIL {name} (make hosts)")
    append("MARMOT_COUNTS", f"hosts {result.testsRun - failed} {failed} {len(not_run)}")
    sys.exit(report(result.testsRun, failed, not_run))


if __name__ == "__main__":
    main()
