"""Sessions that reach their node by each integration method."""

import marmot

# The program keeps the system's SQLite, but only the supervisor serves it.
SUPERVISED = [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"]
# "system-calls" is a compiled-in SQLite that does not get the VFS.
METHODS = "shared", "compiled-in", "system-calls", "supervised"


def session_with(case, method, path, env=(), **options):
    """Returns a Session that is closed when the test `case` ends."""
    env = dict(env)
    if method == "system-calls":
        env.update(MARMOT_FIND_SQLITE="off")
    if method in ("compiled-in", "system-calls"):
        if not marmot.MODULES.exists():
            case.skipTest("run scripts/get/python-modules")
        env.update(CHILD_APSW=1, PYTHONPATH=marmot.MODULES, PYTHONDONTWRITEBYTECODE=1)
    if method == "supervised":
        options.update(via=SUPERVISED, preload=False)
    return case.enterContext(marmot.Session(path, env=env, **options))
