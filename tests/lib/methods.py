"""Sessions that reach their node by each integration method."""

import marmot

# The program keeps the system's SQLite, but only the supervisor serves it.
SUPERVISED = [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"]
METHODS = "shared", "compiled-in", "supervised"


def session_with(case, cluster, method, path, env=(), **options):
    """Returns a Session that is closed when the test `case` ends."""
    env = dict(env)
    if method == "compiled-in":
        env["LD_PRELOAD"] = marmot.alone(marmot.PRELOAD, cluster.folder)
    if method == "supervised":
        options.update(via=SUPERVISED, preload=False)
    return case.enterContext(marmot.Session(path, env=env, **options))
