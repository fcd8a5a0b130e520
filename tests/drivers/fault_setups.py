"""The setups of faults.py: each driver of DRIVERS.md with each integration method.

A setup's name is the driver, the method, and any words of SETTINGS. The methods are:

    preload     LD_PRELOAD, with the SQLite that the driver usually has.
    shared      LD_PRELOAD, with a build of the driver that links the shared SQLite.
    extension   The program loads libmarmot.so, and opens its database with vfs=marmot.
    module      The program calls marmot_sqlite.load().
    run         `marmot run`.
    supervised  `marmot run` without the library, as for a static program.
"""

import dataclasses

import marmot
import table

FAULTS = ("crash", "cut", "returning", "outage", "stop", "lock")
WRONG = ("LOST", "KEPT", "PARTIAL", "STUCK")
# For each driver that Marmot restarts, these programs use it.
RESTARTED = {"sqlx": ("sqlx", "sqlx 0.8"), "sqlite-jdbc": ("sqlite-jdbc", "Spring")}
WITHOUT_EXTENSION = ("@libsql/client", "modernc.org/sqlite", "ncruces/go-sqlite3", "Prisma")
PREFIXES = {
    "run": [marmot.MARMOT, "run", "--"],
    "supervised": [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"],
}
# The programs read the variables that are not Marmot's.
SETTINGS = {
    "continue": {"MARMOT_AFTER_FAILURE": "continue"},
    "deferred": {"DEFERRED": 1},  # Transactions are not immediate.
    "evict": {"EVICT": 1},  # The program replaces a connection that may be broken.
    "manual": {"MANUAL_COMMIT": 1},  # HikariCP's autoCommit is false.
}
VARIANTS = (
    "Python sqlite3, module",
    "Django, module",
    "SQLAlchemy, module",
    # These drivers fail in another way with these settings.
    "sqlx 0.8, preload, deferred",
    "sqlx 0.8, extension, deferred",
    "sqlx 0.8, supervised, deferred",
    "Spring, preload, deferred, manual",
    # These are the safe settings of DRIVERS.md.
    "sqlx, preload, continue",
    "sqlx, preload, continue, deferred",
    "sqlx 0.8, preload, continue, evict",
    "sqlx 0.8, preload, continue, deferred, evict",
    "Spring, preload, continue, evict",
    "Spring, preload, continue, deferred, manual, evict",
    "Spring, shared, deferred",
    "Spring, shared, deferred, manual",
    "Spring, extension, deferred",
    "Spring, extension, deferred, manual",
    "@libsql/client, preload, evict",
    "@libsql/client, run, evict",
)
# These setups must give wrong results in these faults, or DRIVERS.md is out of date.
UNSAFE = {
    "sqlx 0.8, preload, continue": ("crash",),
    "sqlx 0.8, preload, continue, deferred": ("crash",),
    "Spring, preload, continue": ("stop",),
    "Spring, preload, continue, deferred, manual": ("crash",),
    "Spring, shared": ("stop",),
    "Spring, extension": ("stop",),
}
# These may go wrong in these faults, as DRIVERS.md says, but sometimes recover.
UNRELIABLE = {
    "@libsql/client, preload": ("outage", "stop"),
    "@libsql/client, run": ("outage", "stop"),
}


@dataclasses.dataclass
class Setup:
    name: str
    command: list
    preload: bool
    variables: dict
    may_restart: bool  # The program may exit with status 75.
    must_restart: tuple  # It must do so in these faults.
    returning: bool  # RETURNING outside a transaction must be safe.
    unsafe: tuple
    unreliable: tuple

    def environment(self):
        return marmot.environment(self.preload, **self.variables)


def setup_for(name, drivers):
    family, method, *settings = name.split(", ")
    driver = drivers[f"{family}, shared" if method == "shared" else family]
    command = [*PREFIXES.get(method, ()), *driver.command]
    variables = {key: value for word in settings for key, value in SETTINGS[word].items()}
    if method == "extension":
        # better-sqlite3 takes URIs only with the second variable.
        variables.update(EXTENSION=f"{marmot.EXTENSION}.so", SQLITE_USE_URI=1)
        if family == "PHP PDO":
            command.insert(1, f"-dsqlite3.extension_dir={marmot.BUILD}")
    if method == "module":
        variables.update(MODULE=marmot.ROOT / "tests/lib/built_module.py", BUILT_EXTENSION=f"{marmot.EXTENSION}.so")
    shared = driver.method == "vfs" and method != "extension"
    system_calls = not shared and method != "extension"
    restarted = any(family in programs for programs in RESTARTED.values())
    may_restart = restarted and system_calls and "continue" not in settings
    ignores_timeout = family in RESTARTED["sqlite-jdbc"]
    return Setup(
        name,
        command,
        preload=method in ("preload", "shared"),
        variables=variables,
        may_restart=may_restart,
        must_restart=("outage", "stop") if may_restart and ignores_timeout else (),
        # The program of better-sqlite3 uses all(). With manual commits, all is in transactions.
        returning=(shared or family == "better-sqlite3") and "manual" not in settings,
        unsafe=UNSAFE.get(name, ()),
        unreliable=UNRELIABLE.get(name, ()),
    )


def check_manual():
    """The manual must name the drivers that the library restarts, and settings that are
    tested. Each of those drivers must have a setup that fails without the restart."""
    assert table.restarted_drivers() == list(RESTARTED), "the manual has other drivers"
    failing = {name.partition(",")[0] for name in UNSAFE if "continue" in name}
    for driver, programs in RESTARTED.items():
        assert failing.intersection(programs), f"nothing shows that {driver} needs the restart"
    table.require_safe_settings_used()


def setups():
    drivers = {driver.name: driver for driver in (*table.drivers(), *table.frameworks())}
    names = {*VARIANTS, *UNSAFE}
    for name, driver in drivers.items():
        if name.endswith(", shared"):
            names.add(name)
            continue
        names.add(f"{name}, run")
        if driver.method != "run":
            names.add(f"{name}, preload")
        if name not in WITHOUT_EXTENSION:
            names.add(f"{name}, extension")
    return [setup_for(name, drivers) for name in sorted(names, key=str.lower)]
