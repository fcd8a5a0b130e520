"""Calls of libc that overwrite a file without open() or write()."""

import marmot
from case import ROWS, Case

OVERWRITES = """
import ctypes, os, sys
libc, long = ctypes.CDLL(None), ctypes.c_int64
libc.tmpfile.restype = libc.freopen.restype = ctypes.c_void_p
name, PUNCH_HOLE = sys.argv[1].encode(), 3
if libc.fallocate(os.open(name, os.O_RDWR), PUNCH_HOLE, long(0), long(9)) == 0:
    print("fallocate")
if libc.creat(name, 0o600) >= 0:
    print("creat")
if libc.freopen(name, b"w", ctypes.c_void_p(libc.tmpfile())):
    print("freopen")
try:
    output = os.POSIX_SPAWN_OPEN, 1, name, os.O_WRONLY | os.O_TRUNC, 0
    os.waitpid(os.posix_spawnp("true", ["true"], {}, file_actions=[output]), 0)
    print("posix_spawn")
except PermissionError:
    pass
"""


class Overwrites(Case):
    def successful_calls(self, path):
        preload = f"LD_PRELOAD={marmot.PRELOAD}"
        done = marmot.run(["env", preload, marmot.PYTHON, "-c", OVERWRITES, path])
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout.split()

    def test_they_fail_only_on_a_replicated_database(self):
        node = self.cluster(1, databases=(), start=False, flags=("-shards", "1"))[1]
        replicated, plain = node.folder / "app.db", node.folder / "plain.db"
        for path in replicated, plain:
            marmot.make_database(str(path), ROWS)
        node.start("-db-path", f"app={replicated}").wait_log(r"\bready db=app\b")
        self.assertEqual(self.successful_calls(replicated), [])
        node.stop()
        before = replicated.read_bytes()
        self.assertEqual(self.successful_calls(replicated), [])
        self.assertEqual(replicated.read_bytes(), before)
        self.assertEqual(
            self.successful_calls(plain),
            ["fallocate", "creat", "freopen", "posix_spawn"],
        )
