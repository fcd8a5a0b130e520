"""The setups of faults.py: each driver of DRIVERS.md with each integration method.

A setup's name is the driver, the method, and any words of SETTINGS. The methods are:

    preload     LD_PRELOAD, with the SQLite that the driver usually has.
    shared      LD_PRELOAD, with a build of the driver that links the shared SQLite.
    extension   The program loads libmarmot.so, and opens its database with vfs=marmot.
    module      The program calls marmot_sqlite.load().
    run         `marmot run`.
    no VFS      LD_PRELOAD with MARMOT_FIND_SQLITE=off.
    supervised  `marmot run` without the library, as for a static program.
"""

import dataclasses

import marmot
import table

FAULTS = ("crash", "cut", "returning", "outage", "stop", "lock")
WRONG = ("LOST", "KEPT", "PARTIAL", "STUCK")
PYTHON = "env PYTHONPATH=wheels /usr/bin/python3 frameworks.py"
NODE = "node/bin/node js/frameworks.mjs"
# These are the rows of the table "Frameworks and pools", in the form of table.PROGRAMS.
FRAMEWORKS = {
    "Django": ("frameworks.py", f"{PYTHON} django"),
    "SQLAlchemy": ("frameworks.py", f"{PYTHON} sqlalchemy"),
    # Debian 12's Python is too old for this setting.
    "SQLAlchemy with autocommit=False": (
        "frameworks.py",
        "env PYTHONPATH=wheels python3 frameworks.py sqlalchemy-pep-249",
    ),
    "Prisma": ("prisma/main.mjs", "node/bin/node prisma/main.mjs"),
    "TypeORM": ("js/frameworks.mjs", f"{NODE} typeorm"),
    "Knex": ("js/frameworks.mjs", f"{NODE} knex"),
    "Drizzle": ("js/frameworks.mjs", f"{NODE} drizzle"),
    "Spring": (
        "Jdbc.java",
        f"{table.JAVA}spring/jars/*:sqlite-jdbc.jar Spring",
        f"{table.JAVA}spring/jars/*:/usr/share/java/sqlite-jdbc.jar Spring",
    ),
    "sqlx 0.8": ("rust/src/bin/sqlx.rs", "bin/sqlx08", f"{table.RUST}sqlx08-shared"),
}
PURE_GO = ("modernc.org/sqlite", "ncruces/go-sqlite3")
WITHOUT_EXTENSION = ("@libsql/client", *PURE_GO, "Prisma")
WITH_SHARED_SQLITE = ("Python sqlite3", "PHP PDO", "Ruby sqlite3", "Perl DBD::SQLite", "Django",
                      "SQLAlchemy", "SQLAlchemy with autocommit=False")
SQLX, JDBC = ("sqlx", "sqlx 0.8"), ("sqlite-jdbc", "Spring")
RESTARTED_WITHOUT_VFS = (*SQLX, *JDBC, "better-sqlite3", "TypeORM")
# If the commit of RETURNING fails, these drop the error of sqlite3_reset(), or even of a step.
RESTARTED_AT_RESET = ("apsw", "Ruby sqlite3", "better-sqlite3", "node:sqlite", "Drizzle", "rusqlite",
                      "sqlite-jdbc")
RESTARTED_AT_STEP = ("PHP PDO", "Perl DBD::SQLite")
PREFIXES = {
    "run": [marmot.MARMOT, "run", "--"],
    "supervised": [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"],
}
# The programs read the variables that are not Marmot's.
SETTINGS = {
    "all": {"FETCH": "all"},  # The program fetches all rows of RETURNING, and not just one.
    "iterate": {"FETCH": "iterate"},  # It leaves an iterator after the first row.
    "ignore": {"FETCH": "ignore"},  # It runs the statement without fetching a row.
    "audit": {"AUDIT": 1},  # It writes after a failed COMMIT, and before any ROLLBACK.
    "continue": {"MARMOT_AFTER_FAILURE": "continue"},
    "deferred": {"DEFERRED": 1},  # Transactions are not immediate.
    "evict": {"EVICT": 1},  # The program replaces a connection that may be broken.
    "manual": {"MANUAL_COMMIT": 1},  # HikariCP's autoCommit is false.
}
VARIANTS = (
    "Python sqlite3, module",
    "Django, module",
    "SQLAlchemy, module",
    "TypeORM, preload, audit",
    "Knex, preload, audit",
    # These drivers fail in another way with these settings.
    "sqlx 0.8, preload, deferred, all",
    "sqlx 0.8, supervised, deferred, all",
    "Spring, preload, deferred, manual",
    "Spring, shared, deferred, manual",
    # These are the other ways to fetch a row.
    *(f"{name}, preload, {way}" for name in ("better-sqlite3", "node:sqlite", "bun:sqlite")
      for way in ("all", "iterate", "ignore")),
    *(f"{name}, preload, all" for name in ("apsw", "Drizzle", "mattn/go-sqlite3", "rusqlite", *SQLX,
                                           "sqlite-jdbc")),
    *(f"{name}, extension, all" for name in WITH_SHARED_SQLITE[:4]),
    "Perl DBD::SQLite, extension, iterate",
    *(f"{name}, run, all" for name in PURE_GO),
    # Without the VFS, these must either handle a failed ROLLBACK or be restarted.
    *(f"{name}, no VFS, all" for name in ("apsw", "node:sqlite", "bun:sqlite", "mattn/go-sqlite3",
                                          "rusqlite", "better-sqlite3", "sqlx 0.8", "sqlite-jdbc")),
    "TypeORM, no VFS",
    "Spring, no VFS",
    # The manual of 1.3.0 advised this.
    "@libsql/client, preload, evict",
    "@libsql/client, run, evict",
)
# These setups must give wrong results in these faults, which shows that each restart is needed.
UNSAFE = {
    "sqlx 0.8, no VFS, continue, all": ("crash",),
    "TypeORM, no VFS, continue": ("crash",),
    "Spring, no VFS, continue, deferred, manual": ("crash",),
    "Spring, preload, continue": ("stop",),
}
# These may go wrong in these faults, as DRIVERS.md says, but sometimes recover.
UNRELIABLE = {
    f"{name}, {method}": ("returning",) for name in SQLX for method in ("preload", "run", "extension")
}


@dataclasses.dataclass
class Setup:
    name: str
    command: list
    preload: bool
    variables: dict
    may_restart: set  # The program may exit with status 75 in these faults.
    must_restart: set
    unsafe: tuple
    unreliable: tuple

    def environment(self):
        return marmot.environment(self.preload, **self.variables)


def restarts(family, method, settings):
    """Returns the faults in which a program may be restarted, and those in which it must be."""
    if "continue" in settings:
        return set(), set()
    if method in ("no VFS", "supervised"):
        may = set(FAULTS) if family in RESTARTED_WITHOUT_VFS else set()
        return may, may if family in JDBC else may & {"crash"}
    if family == "Spring" and "deferred" not in settings:
        return {"cut", "returning", "outage", "stop"}, {"stop"}
    commits_first = method in ("shared", "module") or (family in WITH_SHARED_SQLITE and method != "extension")
    drops_error = family in RESTARTED_AT_STEP or (family in RESTARTED_AT_RESET and "all" not in settings)
    if drops_error and not commits_first:
        return {"returning"}, set()
    return set(), set()


def setup_for(name, programs):
    family, method, *settings = name.split(", ")
    command = [*PREFIXES.get(method, ()), *programs[family][2 if method == "shared" else 1].split()]
    variables = {key: value for word in settings for key, value in SETTINGS[word].items()}
    if method == "extension":
        # better-sqlite3 takes URIs only with the second variable.
        variables.update(EXTENSION=f"{marmot.EXTENSION}.so", SQLITE_USE_URI=1)
        if family == "PHP PDO":
            command.insert(1, f"-dsqlite3.extension_dir={marmot.BUILD}")
    if method == "module":
        variables.update(MODULE=marmot.ROOT / "tests/lib/built_module.py", BUILT_EXTENSION=f"{marmot.EXTENSION}.so")
    if method == "no VFS":
        variables.update(MARMOT_FIND_SQLITE="off")
    preload = method in ("preload", "shared", "no VFS")
    return Setup(name, command, preload, variables, *restarts(family, method, settings),
                 unsafe=UNSAFE.get(name, ()), unreliable=UNRELIABLE.get(name, ()))


def check_manual():
    """The manual must list the frameworks, and give only settings that the programs use."""
    programs = table.HERE / "programs"
    rows = table.rows_under("Frameworks and pools")
    assert [row[0].replace("`", "") for row in rows] == list(FRAMEWORKS), "the table has other frameworks"
    for (*_, timeout, transactions), (source, *_) in zip(rows, FRAMEWORKS.values()):
        table.require_used(f"{timeout} {transactions}", programs / source)
    rows = table.rows_under("Safe settings")
    assert rows, "the manual has no safe settings"
    for *_, setting in rows:
        table.require_used(setting, *(file for file in programs.rglob("*") if file.is_file()))


def setups():
    programs = table.PROGRAMS | FRAMEWORKS
    names = {*VARIANTS, *UNSAFE}
    for name, (_, _, *shared) in programs.items():
        names.add(f"{name}, run")
        if shared:
            names.add(f"{name}, shared")
        if name not in PURE_GO:
            names.add(f"{name}, preload")
        if name not in WITHOUT_EXTENSION:
            names.add(f"{name}, extension")
    return [setup_for(name, programs) for name in sorted(names, key=str.lower)]
