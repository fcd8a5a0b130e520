"""The program of every unit in shapes.py. It records what happens to it.

    probe.py DATABASE UNIT serve [OPTION...]    runs until it gets a signal
    probe.py DATABASE UNIT job [OPTION...]      answers a pending request, and exits
    probe.py DATABASE UNIT hook NAME [OPTION...]

The test controls it through files in NOTES. If `request` has a new text, the program
writes a row and a file, and records its environment. While `hang` exists, a
program that should stop hangs, unless it has the option `prompt`.
"""

import contextlib
import fcntl
import json
import os
import resource
import select
import signal
import socket
import sqlite3
import sys
import time

NOTES = "/srv/notes"
RELOADS = {signal.SIGHUP, signal.SIGUSR2}
STOPS = {signal.SIGTERM, signal.SIGINT, signal.SIGQUIT}
# These variables have another value in each run.
VOLATILE = {"INVOCATION_ID", "JOURNAL_STREAM", "MAINPID", "SYSTEMD_EXEC_PID"}
STATUS = ("Uid", "Gid", "Groups", "Umask", "SigIgn", "CapEff", "NoNewPrivs")

database, unit, mode, *words = sys.argv[1:]
options = dict(word.partition("=")[::2] for word in words)


def read(path):
    with contextlib.suppress(FileNotFoundError), open(path) as file:
        return file.read()
    return ""


def write(path, text):
    with open(f"{path}.new", "w") as file:
        file.write(text)
    os.rename(f"{path}.new", path)


def record(*events):
    fd = os.open(f"{NOTES}/events", os.O_WRONLY | os.O_APPEND)
    os.write(fd, "".join(json.dumps([unit, event]) + "\n" for event in events).encode())
    os.close(fd)


@contextlib.contextmanager
def connect(path):
    """SQLite creates the WAL as root, and then changes its owner. Another user who opens
    the WAL in between gets a read-only connection. To avoid that race, the plain host has
    a lock file that admits one connection at a time."""
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(FileNotFoundError):
            fcntl.flock(stack.enter_context(open(f"{NOTES}/lock")), fcntl.LOCK_EX)
        db = sqlite3.connect(path, timeout=60, isolation_level=None)
        yield stack.enter_context(contextlib.closing(db))


def execute(path, *statements):
    try:
        with connect(path) as db:
            for statement in statements:
                db.execute(statement)
    except sqlite3.Error as error:
        record(f"error: {error}")


def insert(text):
    if "outside" not in options:
        execute(database, f"INSERT INTO t VALUES('{unit}', '{text}')")


def notify(text):
    if "NOTIFY_SOCKET" in os.environ:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.sendto(text.encode(), os.environ["NOTIFY_SOCKET"])


def environment():
    for name, value in os.environ.items():
        if name in ("LISTEN_PID", "WATCHDOG_PID"):
            yield f"variable {name} is this process: {int(value) == os.getpid()}"
        elif not name.startswith("TRIGGER_"):  # systemd sets these only if it can.
            yield f"variable {name}={'' if name in VOLATILE else value}"
    for line in read("/proc/self/status").splitlines():
        if line.startswith(STATUS):
            yield " ".join(line.split())
    yield f"directory {os.getcwd()}"
    yield f"open files {resource.getrlimit(resource.RLIMIT_NOFILE)}"
    yield f"arguments {words}"


def insert_in_child(text):
    """The child has no variables with `clean`, and the user shop with `drop`."""
    command = [sys.executable, "-SI", __file__, database, unit, "insert", text]
    if "drop" in options:
        command = ["/usr/bin/setpriv", "--reuid=shop", "--regid=shop", "--init-groups", *command]
    os.spawnve(os.P_WAIT, command[0], command, {} if "clean" in options else os.environ)


def copy_directory():
    """Reads every file beside the database, as a backup of its directory does."""
    for entry in os.scandir(os.path.dirname(database)):
        try:
            if not entry.is_dir():
                with open(entry.path, "rb") as file:
                    file.read()
        except FileNotFoundError:
            pass
        except OSError as error:
            record(f"error: {error}")


def upload(path, text):
    """Stores a file below a link, with relative names. No descriptor may remain."""
    real, link = f"{NOTES}/{unit}-{text}", f"{NOTES}/{unit}-{text}-link"
    os.mkdir(real)
    os.symlink(real, link)
    before = os.listdir("/proc/self/fd")
    directory = os.open(link, os.O_RDONLY)
    os.close(os.open("draft", os.O_WRONLY | os.O_CREAT | os.O_EXCL, dir_fd=directory))
    os.rename("draft", "upload", src_dir_fd=directory, dst_dir_fd=directory)
    os.close(directory)
    record(f"stored {os.listdir(real)}, same descriptors: {os.listdir('/proc/self/fd') == before}")
    write(path, text)


def answer(request):
    if request in ("", read(f"{NOTES}/{unit}.answered")):
        return
    (insert_in_child if options.keys() & {"clean", "drop"} else insert)(request)
    path = f"/srv/files/{unit} {request}"
    if "backup" in options:
        execute(database, f"VACUUM INTO '{path}'")
    elif "copy" in options:
        copy_directory()
        write(path, request)
    elif "uploads" in options:
        upload(path, request)
    elif "scratch" in options:
        execute(path, "CREATE TABLE scratch(a)")
    else:
        write(path, request)
    if "log" in options:
        with open("/proc/1/fd/1", "w") as log:
            print("logged", request, file=log)
    write(f"{NOTES}/{unit}.answered", request)
    record(*environment(), "answer")


def hang_if_asked():
    while "prompt" not in options and os.path.exists(f"{NOTES}/hang"):
        time.sleep(1)


def record_order(moment):
    if "needs" in options:
        pid = read(f"{NOTES}/{options['needs']}.pid")
        runs = options["needs"] in read(f"/proc/{pid or 0}/cmdline")
        record(f"{options['needs']} runs at the {moment}: {runs}")


def handle(number):
    if number in STOPS:
        hang_if_asked()
        if os.path.exists(f"{NOTES}/hang"):
            sys.exit()  # The kill could have come first, so this signal is not compared.
    record(f"signal {signal.Signals(number).name}")
    if number in RELOADS:
        return
    time.sleep(float(options.get("linger", 0)))
    record_order("stop")
    if "prompt" not in options:
        insert("exit")
    sys.exit(int(options.get("status", 0)))


def accept(listener):
    with contextlib.suppress(OSError), listener.accept()[0] as client:
        client.recv(4096)
        status = read(f"{NOTES}/{unit}.status").strip() or 200
        client.sendall(f"HTTP/1.0 {status} X\r\n\r\n".encode())


def daemonize():
    """Returns a descriptor in the daemon. The parent exits when that is closed."""
    reader, writer = os.pipe()
    if os.fork() != 0:
        os.close(writer)
        os.read(reader, 1)
        os._exit(0)
    os.setsid()
    return writer


def serve():
    signal.pthread_sigmask(signal.SIG_BLOCK, RELOADS | STOPS)
    parent = daemonize() if "fork" in options else None
    record_order("start")
    time.sleep(float(options.get("delay", 0)))
    listeners = [socket.socket(fileno=3)] if "LISTEN_FDS" in os.environ else []
    if "port" in options:
        listeners.append(socket.create_server(("127.0.0.1", int(options["port"]))))
    write(f"{NOTES}/{unit}.pid", str(os.getpid()))
    record("start")
    notify("READY=1")
    if parent is not None:
        os.close(parent)
    while True:
        # A signal that was sent before a request is handled before it.
        request = read(f"{NOTES}/request")
        while received := signal.sigtimedwait(RELOADS | STOPS, 0):
            handle(received.si_signo)
        answer(request)
        if "WATCHDOG_USEC" in os.environ:
            notify("WATCHDOG=1")
        for listener in select.select(listeners, [], [], 0.2)[0]:
            accept(listener)


def job():
    answer(read(f"{NOTES}/request"))
    time.sleep(float(options.get("linger", 0)))


def hook():
    if words[0] == "stop":
        hang_if_asked()
    time.sleep(float(options.get("delay", 0)))
    if "row" in options:
        insert(words[0])
    names = ("SERVICE_RESULT", "EXIT_CODE", "EXIT_STATUS") if "result" in options else ()
    record(" ".join(["hook", words[0], *(os.environ.get(name, "-") for name in names)]))


{"serve": serve, "job": job, "hook": hook, "insert": lambda: insert(words[0])}[mode]()
