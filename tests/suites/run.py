"""Other projects' own test suites on replicated databases: run.py [NAME...]

Each suite runs twice: on plain SQLite, and on databases that three nodes manage
together. The counts must be the same. What the suites need is installed under
build/suites, from PyPI, npm, the Go module proxy and Debian's sources; nothing of
it is kept here.

Prints two lines a suite; exit status 1 when counts differ.
"""

import re
import shutil
import sys
import time

import drivers
from common import (
    WORK,
    MissingError,
    managed_folder,
    marmot,
    need,
    nodes,
    plain_folder,
    program,
)

VENV = WORK / "venv"
DJANGO, SQLALCHEMY = "5.1.4", "2.0.36"
PERL = "libdbd-sqlite3-perl"

# What the ORM, the schema editor, transactions and the back end itself use.
# The rest of Django's suite is about templates, forms and the like.
DJANGO_TESTS = [
    "aggregation", "aggregation_regress", "annotations", "async",
    "backends", "basic", "bulk_create", "constraints", "custom_managers",
    "custom_pk", "datatypes", "dates", "db_functions", "db_typecasts",
    "db_utils", "defer", "delete", "delete_regress", "expressions",
    "expressions_case", "expressions_window", "fixtures",
    "force_insert_update", "foreign_object", "from_db_value",
    "generic_relations", "get_or_create", "indexes", "inspectdb",
    "introspection", "inline_formsets", "known_related_objects", "lookup",
    "m2m_through", "many_to_many", "many_to_one", "max_lengths",
    "migrations", "model_fields", "model_inheritance", "multiple_database",
    "null_queries", "ordering", "prefetch_related", "queries", "raw_query",
    "save_delete_hooks", "schema", "select_for_update", "select_related",
    "servers", "timezones", "transaction_hooks", "transactions",
    "unmanaged_models", "update", "update_only_fields",
]

DJANGO_SETTINGS = """
import os
def database(name):
    file = os.path.join(os.environ["SUITE_FOLDER"], name)
    options = {"timeout": 20}
    if os.environ.get("SUITE_MODE"):
        options["transaction_mode"] = os.environ["SUITE_MODE"]
    return {"ENGINE": "django.db.backends.sqlite3", "NAME": file + ".db",
            "TEST": {"NAME": file + "_test.db"}, "OPTIONS": options}
DATABASES = {"default": database("default"), "other": database("other")}
SECRET_KEY = "x"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
USE_TZ = False
"""


# ---- the suites ----------------------------------------------------------

def python(*packages):
    if not (VENV / "bin" / "pip").exists():
        need(marmot.PYTHON, "-m", "venv", VENV)
    need(VENV / "bin" / "pip", "install", "-q", *packages)
    return VENV / "bin" / "python"


def source(package, version):
    """The unpacked source of a package on PyPI, which has its tests."""
    letters = package[0] + package[0].upper()
    pattern = f"[{letters}]{package[1:]}-{version}"
    found = list(WORK.glob(pattern))
    if not found:
        need(VENV / "bin" / "pip", "download", "-q", "--no-deps", "--no-binary",
             package, "-d", WORK, f"{package}=={version}")
        archive, = WORK.glob(pattern + ".tar.gz")
        need("tar", "xf", archive, "-C", WORK)
        found = [archive.with_name(archive.name.removesuffix(".tar.gz"))]
    return found[0]


def django(folder, managed, mode=""):
    interpreter = python(f"django=={DJANGO}", "tblib", "jinja2", "pyyaml")
    tests = source("django", DJANGO) / "tests"
    (tests / "suite_settings.py").write_text(DJANGO_SETTINGS)
    text = program([interpreter, "runtests.py", "--settings=suite_settings",
                    "--parallel=1", "--noinput", *DJANGO_TESTS], tests, managed,
                   SUITE_FOLDER=folder, SUITE_MODE=mode)
    return text, re.findall(r"^(Ran \d+ tests|OK.*|FAILED.*)", text, re.MULTILINE)


def django_immediate(folder, managed):
    return django(folder, managed, "IMMEDIATE")


def sqlalchemy(folder, managed):
    interpreter = python(f"sqlalchemy=={SQLALCHEMY}", "pytest")
    text = program([interpreter, "-m", "pytest", "-q", "-p", "no:logging",
                    "--maxfail=1000", "test/dialect/test_sqlite.py",
                    "test/dialect/test_suite.py", "--dburi",
                    f"sqlite:///{folder}/test.db"],
                   source("sqlalchemy", SQLALCHEMY), managed)
    return text, re.findall(r"\d+ (?:passed|failed|errors?)", text)


def deb_source(package):
    """From the same place as Debian's packages, without changing its lists."""
    found = [p for p in WORK.glob("DBD-SQLite-*") if p.is_dir()]
    if not found:
        lists = WORK / "apt" / "lists"
        (lists / "partial").mkdir(parents=True, exist_ok=True)
        targets = need("apt-get", "indextargets", "--format",
                       "deb-src $(SITE) $(RELEASE) $(COMPONENT)",
                       "Created-By: Packages")
        (WORK / "apt" / "sources.list").write_text(targets)
        options = ["-o", f"Dir::Etc::SourceList={WORK}/apt/sources.list",
                   "-o", "Dir::Etc::SourceParts=/dev/null",
                   "-o", f"Dir::State::Lists={lists}"]
        need("apt-get", *options, "update")
        need("apt-get", *options, "source", "--download-only", package, cwd=WORK)
        archive, = WORK.glob(f"{package}_*.orig.tar.gz")
        need("tar", "xf", archive, "-C", WORK)
        found = [p for p in WORK.glob("DBD-SQLite-*") if p.is_dir()]
    return found[0]


def dbd_sqlite(folder, managed):
    """Its tests delete their databases and make them again: under names that
    come back, so that each is a managed one."""
    for part in ("t", "inc"):
        if (deb_source(PERL) / part).exists():
            shutil.copytree(deb_source(PERL) / part, folder / part)
    helper = folder / "t" / "lib" / "SQLiteTest.pm"
    helper.write_text(helper.read_text().replace("$_[0] . $$", "$_[0]"))
    text = program(["prove", "t"], folder, managed)
    return text, re.findall(
        r"^(Files=\d+, Tests=\d+|Result: \w+|\S+\.t(?= .*Wstat))", text,
        re.MULTILINE)


def make_working_copy(folder):
    program(["svnadmin", "create", "repository"], folder, False)
    program(["svn", "checkout", f"file://{folder}/repository", "copy"], folder,
            False)
    return folder / "copy"


def commit_often(copy, managed):
    """How many of 40 commits are in the repository, and what was said else."""
    said = []
    for number in range(40):
        (copy / f"file{number % 7}").write_text(f"{number}\n")
        program(["svn", "add", "--force", "."], copy, managed)
        text = program(["svn", "commit", "-m", str(number)], copy, managed)
        said += re.findall(r"svn: E\d+: .*", text)
    head = program(["svn", "info", "--show-item", "revision",
                    f"file://{copy.parent}/repository"], copy, False)
    return "\n".join(said), [f"{head.strip()} commits", f"{len(said)} errors"]


def svn_plain():
    with plain_folder() as folder:
        return commit_often(make_working_copy(folder), False)


def svn_managed():
    """The database of the working copy is brought to the nodes."""
    with plain_folder() as folder:
        copy = make_working_copy(folder)
        with nodes(lambda node: ("-db-path", "wc=" + (
                f"{copy}/.svn/wc.db" if node.id == 1 else node.path()))) as c:
            c[1].wait_log(r"\bready db=wc\b")
            return commit_often(copy, True)


def on_folders(suite, *flags):
    """A suite that only needs a folder for its databases."""
    def plain():
        with plain_folder() as folder:
            return suite(folder, False)

    def managed():
        with managed_folder(*flags) as folder:
            return suite(folder, True)

    return plain, managed


SUITES = {"django": on_folders(django),
          "django-immediate": on_folders(django_immediate),
          "sqlalchemy": on_folders(sqlalchemy),
          "dbd-sqlite": on_folders(dbd_sqlite),
          "svn": (svn_plain, svn_managed),
          "better-sqlite3": on_folders(drivers.better_sqlite3),
          "go-sqlite3": on_folders(drivers.go_sqlite3),
          "modernc": on_folders(drivers.modernc)}


def compare(name):
    """Returns whether the counts are those of plain SQLite."""
    counts = []
    for kind, suite in zip(("plain", "managed"), SUITES[name]):
        began = time.monotonic()
        text, found = suite()
        counts.append([one for one in found if not drivers.is_known(one)])
        (WORK / f"{name}-{kind}.log").write_text(text)
        print(f"{name:17} {kind:8} {'; '.join(found) or 'no result'} "
              f"({time.monotonic() - began:.0f} s)", flush=True)
    return bool(counts[0]) and counts[0] == counts[1]


def main(names):
    unknown = [name for name in names if name not in SUITES]
    if unknown:
        print(f"suites: no suite {unknown[0]}: there are {', '.join(SUITES)}")
        return 2
    missing = [tool for tool in ("svn", "prove") if shutil.which(tool) is None]
    if missing:
        print(f"suites: {missing[0]} is missing: scripts/install-deps suites")
        return 1
    WORK.mkdir(parents=True, exist_ok=True)
    try:
        different = [name for name in names or SUITES if not compare(name)]
    except MissingError as why:
        print(f"suites: {why}")
        return 1
    for name in different:
        print(f"{name}: not as on plain SQLite: see {WORK}/{name}-*.log")
    return 1 if different else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
