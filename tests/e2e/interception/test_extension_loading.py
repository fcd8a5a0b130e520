"""Loading the extension: its entry points, several SQLites, and mistakes."""

import ctypes
import os
import shutil
import subprocess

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

COMPILED_IN = """
#include <sqlite3.h>
#include <unistd.h>
int main(int count, char **words)
{
    sqlite3 *db;
    sqlite3_config(SQLITE_CONFIG_URI, 0);
    return chdir(words[1]) ? 1 : sqlite3_open(words[2], &db);
}
"""


def program(text, *arguments, **options):
    return marmot.run([marmot.PYTHON, "-c", DRIVER + text, *arguments], **options)


def sqlite_copies(folder, count):
    """Returns files that the loader takes for separate libraries."""
    ctypes.CDLL(SQLITE)
    with open("/proc/self/maps") as maps:
        real = next(line.split()[-1] for line in maps if "libsqlite3.so" in line)
    return [shutil.copy(real, folder / f"copy{i}.so") for i in range(count)]


class ProgramCase(Case):
    def assertQuiet(self, done):
        self.assertEqual((done.returncode, done.stdout), (0, ""))


class Loading(ProgramCase):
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


class UriTakenForName(ProgramCase):
    """Debian's SQLite always parses names that begin with file:, unless told not to."""

    OPEN = """
os.chdir(sys.argv[1])
lib = ctypes.CDLL("libsqlite3.so.0")
lib.sqlite3_config(17, 0)  # SQLITE_CONFIG_URI
if sys.argv[3].startswith("sqlite3_"):
    load(sys.argv[3], lib)
Connection(sys.argv[2], lib).run("CREATE TABLE t(a)")
"""

    def names(self, node):
        return (f"file:{os.path.basename(node.path())}?vfs=marmot", f"file:{node.path()}?mode=rw&vfs=marmot",
                f"{node.path()}?vfs=marmot")

    def assertNoSuchFile(self, node):
        self.assertEqual(list(node.folder.glob("*vfs=*")), [])

    def test_the_open_fails_with_the_cause(self):
        node = self.rows_cluster(1)[1]
        for name in self.names(node):
            for method in "sqlite3_marmot_init", DEFAULT, "preload":
                done = program(self.OPEN, node.folder, name, method,
                               preload=method == "preload")
                self.assertIn("took a URI with vfs=marmot for a file name", done.stdout)
                self.assertEqual(done.returncode, 1)
        self.assertNoSuchFile(node)

    def test_a_compiled_in_sqlite_is_refused_and_the_node_logs_why(self):
        node = self.rows_cluster(1)[1]
        source, built = node.folder / "opens.c", node.folder / "opens"
        source.write_text(COMPILED_IN)
        subprocess.run(["gcc", "-o", built, source, "-l:libsqlite3.a", "-lm"], check=True)
        for name in self.names(node):
            done = marmot.run([built, node.folder, name], preload=True)
            self.assertEqual(done.returncode, 14, done.stdout)  # SQLITE_CANTOPEN
        self.assertBecomes(lambda: node.log().count("took a URI with vfs=marmot"), 3)
        self.assertNoSuchFile(node)

    def test_a_static_program_under_marmot_run_is_refused(self):
        node = self.rows_cluster(1)[1]
        source, built = node.folder / "opens.c", node.folder / "opens"
        source.write_text(COMPILED_IN)
        subprocess.run(["gcc", "-static", "-o", built, source, "-l:libsqlite3.a", "-lm"],
                       check=True, capture_output=True)
        for name in self.names(node):
            done = marmot.run([marmot.MARMOT, "run", "--", built, node.folder, name])
            self.assertEqual(done.returncode, 14, done.stdout)
        node.wait_log("took a URI with vfs=marmot")
        self.assertNoSuchFile(node)

    def test_earlier_commits_are_pointed_out(self):
        node = self.rows_cluster(1)[1]
        name = self.names(node)[0]
        self.assertQuiet(program(self.OPEN, node.folder, name, "without Marmot"))
        done = program(self.OPEN, node.folder, name, DEFAULT)
        self.assertIn("Earlier commits went to this file", done.stdout)

    def test_other_question_marks_are_part_of_the_name(self):
        folder = self.cluster(1, start=False).folder
        self.assertQuiet(program(self.OPEN, folder, "why?myvfs=marmot.db", DEFAULT))


class OwnConnection(ProgramCase):
    """The connection that loads the extension has opened the database itself."""

    def test_the_load_fails_and_so_do_writes_while_the_node_is_down(self):
        cluster = self.rows_cluster(1)
        path = cluster[1].path()
        cluster.stop()
        for opened in ("Connection(sys.argv[1])",
                       f"Connection(sys.argv[1]).run('BEGIN; {COUNT}')",
                       """Connection(":memory:").run(f"ATTACH '{sys.argv[1]}' AS a")"""):
            done = program(f"{opened}.load().run('SAVEPOINT s;' + INSERT + '; COMMIT').close()", path)
            self.assertRegex(done.stdout, "Load the extension on a connection to :memory:.*\n"
                                          "(database is locked|disk I/O error)\n")
        self.assertEqual(marmot.read_plain(path, COUNT), [(0,)])

    def test_a_uri_that_was_taken_for_a_name(self):
        folder = self.cluster(1, start=False).folder
        done = program("Connection(sys.argv[1]).load().run('CREATE TABLE t(a)')",
                       folder / "app.db?vfs=marmot")
        self.assertRegex(done.stdout, "took a URI .*\ndatabase is locked")

    def test_connections_that_lose_no_commit_may_load_it(self):
        cluster = self.rows_cluster(2)
        self.assertQuiet(program("""
Connection(sys.argv[1], flags=1).load().close()
Connection(sys.argv[2]).load().run("CREATE TABLE t(a)")
Connection(sys.argv[1], vfs="marmot").load().run(INSERT)
""", cluster[1].path(), cluster.folder / "local.db"))
        self.assertSees(cluster[2], [(1,)], COUNT)


class VfsBelow(ProgramCase):
    WRITE = """
Connection(":memory:").load(None, sys.argv[1])
load()
db = Connection(sys.argv[2], vfs="marmot")
for sql in sys.argv[3:]:
    db.run(sql)
db.close()
"""
    SECRET = "BEGIN; CREATE TABLE cards(a); INSERT INTO cards VALUES('4111' || '-1111'); COMMIT"

    def setUp(self):
        self.nodes = self.cluster(2)
        self.vfs = self.nodes.folder / "cipher_vfs.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", self.vfs,
                        marmot.ROOT / "tests/e2e/interception/cipher_vfs.c"], check=True)

    def write(self, *statements):
        return program(self.WRITE, self.vfs, self.nodes[1].path(), *statements)

    def refuses_each_key(self, *before):
        for mode in "xor", "stamp", "late":
            done = self.write(*before, f"PRAGMA key={mode}", self.SECRET)
            self.assertEqual(done.stdout, "attempt to write a readonly database\n")
        self.nodes[1].wait_log(r"write_refused .*VFS .*cipher.* does not pass pages")
        self.assertQuiet(self.write("CREATE TABLE later(a)"))
        self.assertSees(self.nodes[2], [("later",)],
                        "SELECT name FROM sqlite_schema WHERE name <> 'rows'")
        self.assertIntact(self.nodes[1])

    def test_one_that_changes_pages_cannot_create_a_database(self):
        self.refuses_each_key()

    def test_one_that_gets_its_key_later_can_write_until_then(self):
        self.refuses_each_key("CREATE TABLE IF NOT EXISTS rows(a, b); INSERT INTO rows VALUES(1, 1)")
        self.assertSees(self.nodes[2], [(3,)], COUNT)


class Cost(ProgramCase):
    """These compare the processor time of one process with and without a burden."""

    def assertCostsLittleMore(self, text, path):
        done = program(f"""
import socket, time
def cost(work):
    def once():
        began = time.process_time()
        for _ in range(50):
            work()
        return time.process_time() - began
    return min(once() for _ in range(5))
load({DEFAULT!r})
{text}""", path)
        self.assertLess(float(done.stdout), 2)

    def test_a_forked_worker_opens_as_fast_with_many_sockets(self):
        self.assertCostsLittleMore(f"""
if os.fork():
    sys.exit(os.wait()[1])
def work():
    Connection(sys.argv[1]).run({COUNT!r}).close()
before = cost(work)
clients = [socket.socket(socket.AF_UNIX) for _ in range(900)]
print(cost(work) / before)
""", self.rows_cluster(1)[1].path())

    def test_a_commit_costs_as_little_beside_a_long_wal(self):
        """A reader of the empty WAL keeps the node from checkpointing it."""
        self.assertCostsLittleMore(f"""
db = Connection(sys.argv[1])
before = cost(lambda: db.run(INSERT))
db.run("PRAGMA wal_checkpoint(TRUNCATE)")
reader = Connection(sys.argv[1]).run("BEGIN; {COUNT}")
db.run("INSERT INTO rows VALUES(zeroblob(4096 * 7000), 1)")
print(cost(lambda: db.run(INSERT)) / before)
""", self.rows_cluster(1)[1].path())
