"""Loading the extension: its entry points, several SQLites, and mistakes."""

import ctypes
import shutil

import marmot
from case import Case

SQLITE = "libsqlite3.so.0"
DEFAULT = "sqlite3_marmot_default_init"
COUNT = "SELECT count(*) FROM rows"

# A driver on ctypes, which can name an entry point and choose its SQLite.
DRIVER = f"""
import _ctypes, ctypes, mmap, os, sys
INSERT = "INSERT INTO rows VALUES(1, 1)"

class Connection:
    def __init__(self, name, lib=None, vfs=None, flags=6):
        self.lib = lib or ctypes.CDLL({SQLITE!r})
        self.lib.sqlite3_errmsg.restype = ctypes.c_char_p
        self.db = ctypes.c_void_p()
        if self.lib.sqlite3_open_v2(name.encode(), ctypes.byref(self.db), flags,
                                    vfs and vfs.encode()):
            sys.exit(self.lib.sqlite3_errmsg(self.db).decode())

    def load(self, entry=None, path={str(marmot.EXTENSION)!r}):
        message = ctypes.c_char_p()
        self.lib.sqlite3_enable_load_extension(self.db, 1)
        if self.lib.sqlite3_load_extension(self.db, path.encode(), entry and entry.encode(),
                                           ctypes.byref(message)):
            print(message.value.decode())
        return self

    def run(self, sql):
        if self.lib.sqlite3_exec(self.db, sql.encode(), None, None, None):
            print(self.lib.sqlite3_errmsg(self.db).decode())
        return self

    def close(self):
        self.lib.sqlite3_close(self.db)

def load(entry=None, lib=None):
    Connection(":memory:", lib).load(entry).close()
"""


def program(text, *arguments, **options):
    return marmot.run([marmot.PYTHON, "-c", DRIVER + text, *arguments], **options)


def sqlite_copies(folder, count):
    """Returns files that the loader takes for separate libraries."""
    ctypes.CDLL(SQLITE)
    with open("/proc/self/maps") as maps:
        real = next(line.split()[-1] for line in maps if "libsqlite3.so" in line)
    return [shutil.copy(real, folder / f"copy{i}.so") for i in range(count)]


class Loading(Case):
    def assertQuiet(self, done):
        self.assertEqual((done.returncode, done.stdout), (0, ""))

    def test_plain_paths_replicate_and_other_databases_stay_local(self):
        cluster = self.rows_cluster(2)
        local = cluster.folder / "local.db"
        for preload in False, True:
            self.assertQuiet(program(f"""
load()
load({DEFAULT!r})
load()
Connection(sys.argv[1]).run(INSERT)
Connection(sys.argv[2]).run("CREATE TABLE IF NOT EXISTS rows(a, b);" + INSERT)
""", cluster[1].path(), local, preload=preload))
        self.assertSees(cluster[2], [(2,)], COUNT)
        self.assertEqual(marmot.read_plain(local, COUNT), [(2,)])

    def test_each_of_several_sqlites_loads_it(self):
        """The program closes the library's descriptors, as a daemon does."""
        cluster = self.rows_cluster(2)
        self.assertQuiet(program(f"""
for name in sys.argv[2:]:
    lib = ctypes.CDLL(name)
    load(None, lib)
    Connection(sys.argv[1], lib, "marmot").run(INSERT).close()
    os.closerange(3, 100)
    load({DEFAULT!r}, lib)
    Connection(sys.argv[1], lib).run(INSERT).close()
""", cluster[1].path(), *sqlite_copies(cluster.folder, 3)))
        self.assertSees(cluster[2], [(6,)], COUNT)

    def test_a_driver_that_is_unloaded_loads_it_again(self):
        cluster = self.rows_cluster(2)
        self.assertQuiet(program("""
taken = []
for _ in range(3):
    lib = ctypes.CDLL(sys.argv[2])
    load(None, lib)
    Connection(sys.argv[1], lib, "marmot").run(INSERT).close()
    _ctypes.dlclose(lib._handle)
    taken.append(mmap.mmap(-1, 1 << 20))  # where the driver was
""", cluster[1].path(), *sqlite_copies(cluster.folder, 1)))
        self.assertSees(cluster[2], [(3,)], COUNT)

    def test_a_second_installation_leaves_the_sqlite_to_the_first(self):
        cluster = self.rows_cluster(2)
        other = shutil.copy(f"{marmot.EXTENSION}.so", cluster.folder / "libmarmot.so")
        self.assertQuiet(program(f"""
load()
Connection(":memory:").load({DEFAULT!r}, sys.argv[2])
Connection(sys.argv[1]).run(INSERT)
""", cluster[1].path(), other))
        self.assertSees(cluster[2], [(1,)], COUNT)

    def test_a_further_sqlite_is_refused_if_the_library_is_gone(self):
        cluster = self.cluster(1, start=False)
        gone = shutil.copy(f"{marmot.EXTENSION}.so", cluster.folder / "libmarmot.so")
        done = program("""
Connection(":memory:").load(None, sys.argv[1])
os.remove(sys.argv[1])
Connection(":memory:", ctypes.CDLL(sys.argv[2])).load(None, sys.argv[1])
""", gone, *sqlite_copies(cluster.folder, 1))
        self.assertIn("cannot duplicate libmarmot.so", done.stdout)
