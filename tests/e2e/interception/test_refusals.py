"""A write that cannot be replicated fails, and the node's log says why.

Python with the system's SQLite stands in for other drivers: `ways` hides the VFS
from it. tests/drivers has the real ones."""

import json
import os
import resource
import subprocess
import unittest

import marmot
from case import ROWS, Case

import pane

RUN = [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"]
INSERT = "INSERT INTO rows VALUES('x', 1)"
COUNT = "SELECT count(*) FROM rows"
PRELUDE = f"""
import ctypes, fcntl, os, resource, shutil, socket, sqlite3, struct, sys, time
path, INSERT = sys.argv[1], {INSERT!r}
def connect(options=""):
    return sqlite3.connect(f"file:{{path}}?{{options}}", uri=True, timeout=20,
                           isolation_level=None)
def fails(action):
    try:
        action()
    except (OSError, sqlite3.Error):
        return True
    return False
"""
RAW_WRITES = """
page = bytes(4096)
for name in path, path + "-wal":
    for flags in os.O_RDWR, os.O_WRONLY:
        assert fails(lambda: os.open(name, flags | os.O_CREAT | os.O_TRUNC))
        for write in (lambda fd: os.write(fd, b"x"), lambda fd: os.pwrite(fd, page, 4096),
                      lambda fd: os.writev(fd, [page]), lambda fd: os.pwritev(fd, [page], 0)):
            assert fails(lambda: write(os.open(name, flags | os.O_CREAT))), (name, flags)
if "LD_PRELOAD" in os.environ:
    pipe, feed = os.pipe()
    os.write(feed, page * 2)
    plain = f"{path}.{os.getpid()}"
    shutil.copyfile(os.__file__, plain)
    source = os.open(plain, os.O_RDONLY)
    for change in (lambda name: os.sendfile(os.open(name, os.O_RDWR), source, 0, 9),
                   lambda name: os.copy_file_range(source, os.open(name, os.O_RDWR), 9, 9),
                   lambda name: os.splice(pipe, os.open(name, os.O_RDWR), 9),
                   lambda name: os.truncate(name, 0)):
        assert fails(lambda: change(path))
        change(plain)
assert fails(lambda: os.ftruncate(os.open(path, os.O_RDWR), 0))
directory, name = os.open(os.path.dirname(path), os.O_RDONLY), os.path.basename(path)
assert fails(lambda: os.open(name, os.O_WRONLY | os.O_TRUNC, dir_fd=directory))
assert not ctypes.CDLL(None).fopen(path.encode(), b"w")
if "LD_PRELOAD" in os.environ:  # GDAL reads the header through such a stream.
    libc = ctypes.CDLL(None)
    libc.fopen.restype = ctypes.c_void_p
    for mode in b"r+", b"rb+", b"r+be":
        stream = ctypes.c_void_p(libc.fopen(path.encode(), mode))
        assert stream and libc.fgetc(stream) == ord("S")
        assert os.get_inheritable(libc.fileno(stream)) != (b"e" in mode)
        libc.rewind(stream)
        assert libc.fputc(0, stream) == -1
        libc.fclose(stream)
        assert not libc.fopen(f"{path}-wal".encode(), mode)
assert fails(lambda: os.unlink(path))  # A failed copy deletes its target.
open(path, "a").close()
"""
COPIES = """
shutil.copy(sys.argv[2], path + "1")
with open(sys.argv[2], "rb") as source, open(path + "2", "w+b", buffering=0) as target:
    shutil.copyfileobj(source, target, 4096)
os.pwrite(os.open(path + ".other", os.O_RDWR | os.O_CREAT), bytes(4096), 0)
"""
PER_CONNECTION_LOCKS = """
db = connect()
db.execute(INSERT)
one, other = (os.open(path + "-shm", os.O_RDWR) for _ in range(2))
def lock(fd, kind):
    fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", kind, 0, 120, 1, 0))
lock(one, fcntl.F_WRLCK)
lock(other, fcntl.F_UNLCK)
assert fails(lambda: lock(other, fcntl.F_WRLCK))
lock(one, fcntl.F_UNLCK)
lock(other, fcntl.F_WRLCK)
lock(other, fcntl.F_UNLCK)
db.execute(INSERT)
"""
SERVER = """
soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
assert soft == min(hard, 1024)
if int(sys.argv[2]):
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
held = [socket.socket(socket.AF_UNIX) for _ in range(int(sys.argv[2]))]
for _ in range(int(sys.argv[3])):
    held.append(connect())
    held[-1].execute("UPDATE rows SET n = 0 WHERE 0")
held[-1].execute(INSERT)
"""
# The writer's own wait is the time for which SQLite blocks the reader.
WAITING_WRITER = """
reader, writer = connect(), connect()
reader.execute("SELECT * FROM rows").fetchall()
writer.execute("PRAGMA busy_timeout=0")
waits = []
for _ in range(3):
    began = time.monotonic()
    assert fails(lambda: writer.execute(INSERT))
    waits.append(time.monotonic() - began)
    time.sleep(0.25)  # A request that follows sooner counts as a retry.
assert min(waits) < 0.2, waits
"""


class Refusals(Case):
    def setUp(self):
        self.node = self.cluster(1, databases=(), start=False, flags=("-shards", "1"))[1]
        self.dbs = self.node.folder / "dbs"
        self.dbs.mkdir()
        self.path = self.dbs / "app.db"
        marmot.make_database(str(self.path), ROWS)
        self.node.start("-db-dir", self.dbs).wait_log(r"\bready db=app\.db\b")
        alone = marmot.alone(marmot.PRELOAD, self.node.folder)
        self.ways = {"libc": ["env", f"LD_PRELOAD={alone}"], "run": RUN}

    @staticmethod
    def python(way, script, *arguments):
        return marmot.run([*way, marmot.PYTHON, "-c", PRELUDE + script, *arguments])

    def assertPasses(self, way, script, *arguments):
        done = self.python(way, script, *arguments)
        self.assertEqual(done.returncode, 0, f"{way}: {done.stdout}")
        return done.stdout

    def assertLogged(self, way, script, path, reason):
        said = self.assertPasses(way, "print(os.getpid(), flush=True)\n" + script, path)
        pid = said.split()[0]
        # The supervisor reports a refused mode after the program and its pipe have ended.
        if "run" in way and not reason.endswith("_mode"):
            self.assertRegex(said, f"marmot: .*{reason}")
        self.node.wait_log(rf'write_refused path={path} why="python3 \(pid {pid}\): .*{reason}')
        self.assertRegex(
            pane.command("status", "-all", node=self.node).stdout,
            rf"(?m)^warning: a write to {path} was refused for python3 \(pid {pid}\): .*{reason}",
        )

    def test_raw_writes_fail_whether_the_node_is_up_or_down(self):
        for way in self.ways.values():
            self.assertLogged(way, RAW_WRITES, self.path, "marmot restore")
        self.node.stop()
        before = self.path.read_bytes()
        for way in self.ways.values():
            self.assertPasses(way, RAW_WRITES, self.path)
        self.assertEqual(self.path.read_bytes(), before)

    def test_the_program_does_not_overwrite_the_reason_in_a_redirected_file(self):
        log = self.node.folder / "output"
        script = f"assert fails(lambda: connect('vfs=unix-dotfile').execute({ROWS!r})); print('x' * 999)"
        self.assertPasses(["sh", "-c", f'"$@" >{log} 2>&1', "sh", *RUN], script, self.dbs / "new")
        self.assertRegex(log.read_text(), "^marmot: .*without SQLite's file locks")

    def test_an_engine_without_locks_cannot_create_a_database(self):
        script = f"assert fails(lambda: connect('vfs=unix-dotfile').execute({ROWS!r}))"
        for name, way in self.ways.items():
            self.assertLogged(way, script, self.dbs / name, "without SQLite's file locks")
            self.assertEqual((self.dbs / name).read_bytes(), b"")
            self.assertPasses(way, script.replace("fails", "not fails"), self.node.folder / name)

    def test_a_template_can_be_copied_to_a_new_name(self):
        template = self.node.folder / "template"
        marmot.make_database(str(template), ROWS)
        for name, way in self.ways.items():
            self.assertPasses(way, COPIES, self.dbs / name, template)
            for copy in "12":
                self.assertPasses(way, "connect().execute(INSERT)", self.dbs / (name + copy))
        self.assertNotIn("write_refused", self.node.log())

    def test_another_vfs_cannot_create_or_attach_a_database(self):
        way = ["env", f"LD_PRELOAD={marmot.PRELOAD}"]
        for number, options in enumerate(("vfs=unix", "vfs=unix-none", "vfs=unix&nolock=1")):
            script = f"""
uri = f"file:{{path}}?{options}"
db = sqlite3.connect(":memory:", uri=True, timeout=0)
db.execute("ATTACH ? AS other", [uri])
assert fails(lambda: db.execute("CREATE TABLE other.t(a)"))
assert fails(lambda: sqlite3.connect(uri, uri=True, timeout=0).execute("CREATE TABLE t(a)"))
assert os.path.getsize(path) == 0"""
            self.assertLogged(way, script, self.dbs / f"{number}.db", "VFS other than")

    def test_a_pragma_is_named_but_a_close_is_not(self):
        for way in self.ways.values():
            self.assertPasses(way, "for _ in range(3): connect().execute(INSERT)", self.path)
        self.assertNotIn("write_refused", self.node.log())
        for way in self.ways.values():
            for before, pragma in (("", "journal_mode=DELETE"), ("", "locking_mode=EXCLUSIVE"),
                                   (COUNT, "locking_mode=EXCLUSIVE")):
                script = f"""
db = connect()
assert fails(lambda: db.executescript(f"PRAGMA busy_timeout=0; {before}; PRAGMA {pragma}; {{INSERT}}"))
ctypes.CDLL(None).exit(0)  # The connection stays open."""
                self.assertLogged(way, script, self.path, pragma.split("=")[0])

    def test_exclusive_mode_leaves_no_hot_journal_in_a_new_database(self):
        for name, way in self.ways.items():
            self.assertLogged(way, f"""
db = connect()
db.executescript("PRAGMA locking_mode=EXCLUSIVE; {ROWS}")
assert fails(lambda: db.execute(INSERT))
assert not os.path.exists(path + "-journal")""", self.dbs / name, "locking_mode")
            self.assertPasses(way, "connect().execute(INSERT)", self.dbs / name)
        self.assertNotIn("unknown_state", self.node.log())

    def test_signals_do_not_interrupt_calls_on_ordinary_files(self):
        self.assertPasses(RUN[:3], """
import signal
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.0002, 0.0002)
for _ in range(500):
    open(path, "w").close()
    os.rename(path, path + "2")
    os.unlink(path + "2")
signal.setitimer(signal.ITIMER_REAL, 0)""", self.node.folder / "ordinary")

    def test_per_connection_locks_exclude_each_other(self):
        self.assertPasses(RUN, PER_CONNECTION_LOCKS, self.path)

    def test_a_module_that_binds_like_php_creates_a_database(self):
        script = "import os, sys; sys.setdlopenflags(os.RTLD_NOW | os.RTLD_DEEPBIND)" + PRELUDE
        done = marmot.run([*RUN[:3], marmot.PYTHON, "-c", f"{script}connect().execute({ROWS!r})",
                           self.dbs / "new.db"])
        self.assertEqual((done.returncode, done.stdout), (0, ""))

    def test_a_daemon_cannot_write_locally_with_its_parents_connection(self):
        self.node.stop()
        said = self.assertPasses(RUN, f"""
db = connect()
db.executescript("PRAGMA busy_timeout=0; {COUNT}")
if os.fork():
    os._exit(0)
time.sleep(0.3)  # The supervisor forgets the parent.
print(fails(lambda: db.execute(INSERT)), flush=True)
os._exit(0)""", self.path)
        self.assertRegex(said, r"^marmot: .*open the database after fork\(\)\nTrue\n$")

    def test_a_busy_server_keeps_writing(self):
        if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < 16384:
            self.skipTest("needs a hard limit of 16,384 descriptors")
        for load in (10000, 1000), (0, 100):
            self.assertPasses(["prlimit", "--nofile=1024:16384", *RUN], SERVER, self.path, *load)

    def test_an_open_beyond_the_limit_fails(self):
        way = ["prlimit", "--nofile=256", *RUN]
        self.assertPasses(way, SERVER, self.path, 0, 16)
        self.assertIn("unable to open", self.python(way, SERVER, self.path, 0, 17).stdout)
        self.node.wait_log("write_refused .*LimitNOFILE")

    def test_a_process_that_cannot_be_inspected_cannot_write(self):
        way = ["setpriv", "--bounding-set=-sys_ptrace"] * (os.geteuid() == 0) + RUN
        self.node.stop()
        said = self.assertPasses(way, """
ctypes.CDLL(None).prctl(4, 0)  # PR_SET_DUMPABLE
assert fails(lambda: connect().execute(INSERT))""", self.path)
        self.assertRegex(said, "cannot inspect python3.*CAP_SYS_PTRACE")
        self.assertPasses(way, """
fd = os.open(path, os.O_RDWR)
ctypes.CDLL(None).prctl(4, 0)
assert fails(lambda: os.pwrite(fd, bytes(4096), 0))""", self.path)

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_an_entrypoint_changes_its_user_without_ptrace(self):
        for directory in self.dbs, self.node.folder, self.node.folder.parent:
            directory.chmod(0o777)
        way = ["setpriv", "--bounding-set=-sys_ptrace", *RUN,
               "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
        self.path.chmod(0o666)
        self.node.stop()
        self.node.start("-db-dir", self.dbs).wait_ready()
        status, seen = self.doctor(way[:2], way[5:], "connect().execute(INSERT)", self.path)
        self.assertEqual((status, seen["commits"]), (0, 1))

    def test_a_program_that_bypasses_libc_deletes_through_the_node(self):
        self.assertPasses(RUN, """
connect().execute(INSERT)
wal = os.stat(path + "-wal")
os.unlink(path + "-wal")
assert os.stat(path + "-wal").st_ino == wal.st_ino
os.rename(path, path + "2")
assert os.path.exists(path + "2-marmot")""", self.path)
        self.assertEqual(marmot.read_plain(f"{self.path}2", COUNT), [(1,)])

    def test_a_new_file_at_an_old_path_is_another_database(self):
        self.assertPasses(RUN, f"""
old, unused = connect(), connect()
old.execute(INSERT)
os.rename(path, path + "2")
new = connect()
new.execute({ROWS!r})
new.execute(INSERT)
for db in old, unused:
    db.execute("PRAGMA busy_timeout=0")
    assert fails(lambda: db.execute(INSERT))
    db.close()
new.execute(INSERT)""", self.path)
        self.assertEqual(marmot.read_plain(self.path, COUNT), [(2,)])

    def test_ordinary_files_do_not_exhaust_the_supervisor(self):
        self.assertPasses(["prlimit", "--nofile=256", *RUN], """
for number in range(300):
    with open(f"{path}.{number}", "w+") as file:
        file.write("text")
connect().execute(INSERT)""", self.path)

    def doctor(self, before, way, script, path):
        done = subprocess.run(
            [*before, marmot.MARMOT, "doctor", "-run", "-json", "-pane", f"localhost:{self.node.pane}",
             *way, marmot.PYTHON, "-c", PRELUDE + script, path],
            capture_output=True, text=True, timeout=60, check=False)
        return done.returncode, json.loads(done.stdout)["databases"].get(str(path))

    def test_doctor_reports_what_it_saw(self):
        for method, way in ("vfs", []), ("libc", self.ways["libc"]), ("run", RUN[3:]):
            status, seen = self.doctor([], way, "connect().execute(INSERT)", self.path)
            self.assertEqual((status, seen["method"], seen["commits"], seen["group_commit"]),
                             (0, method, 1, method == "vfs"))
            status, seen = self.doctor([], way, f"connect().execute({COUNT!r})", self.path)
            self.assertEqual((status, seen["commits"]), (1, 0))
            status, seen = self.doctor([], way, f"connect().execute({ROWS!r})", self.node.folder / method)
            self.assertEqual((status, seen["managed"]), (1, False))
        status, seen = self.doctor([], [], "connect().execute(INSERT); open(path, 'w')", self.path)
        self.assertEqual(status, 1)
        self.assertIn("file locks", seen["refused"])
        self.assertEqual(self.doctor([], [], "", self.path), (1, None))

    def test_a_pool_does_not_wait_for_a_writer_on_another_node(self):
        cluster = self.rows_cluster(2, flags=("-shards", "1"))
        self.writes(cluster.session(2), "BEGIN IMMEDIATE")
        for way in self.ways.values():
            self.assertPasses(way, WAITING_WRITER, cluster[1].path())


if __name__ == "__main__":
    unittest.main()
