"""A small application that needs what real ones need. It knows nothing about Marmot.

`notes web` stores each POST as a file and a row. `notes worker` only needs its settings."""

import configparser
import contextlib
import fcntl
import http.server
import os
import pathlib
import signal
import socket
import sqlite3
import sys
import time

import notes_plugin

DATA = pathlib.Path("/srv/shop")
settings = configparser.ConfigParser()
settings.read_string(pathlib.Path("/etc/notes/notes.ini").read_text("ascii"))
DATABASE = settings.get("web", "database", fallback=DATA / "shop.db")


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, sql, *values):
        status = settings.getint("web", "status")
        if status == 200:
            with contextlib.closing(sqlite3.connect(DATABASE, timeout=10)) as db, db:
                db.execute(sql, values)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(notes_plugin.GREETING)

    def do_GET(self):
        self.answer("SELECT count(*) FROM notes")

    def do_POST(self):
        name = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if self.path == "/upload":
            (DATA / "files" / name).write_text(name, "ascii")
        self.answer("INSERT INTO notes VALUES(?)", name)

    def log_message(self, *_):
        pass


def serve():
    pathlib.Path("/etc/notes/key").read_bytes()
    if not os.path.exists(DATABASE):
        with contextlib.closing(sqlite3.connect(DATABASE)) as db:
            db.execute("CREATE TABLE notes(name)")
    (DATA / "files/notes.pid").write_text(f"{os.getpid()}\n", "ascii")
    (DATA / "files/admin.sock").unlink(missing_ok=True)
    with open(DATA / "files/notes.lock", "wb") as lock, socket.socket(socket.AF_UNIX) as admin:
        fcntl.flock(lock, fcntl.LOCK_EX)
        admin.bind(str(DATA / "files/admin.sock"))
        if settings.getboolean("web", "hangs"):
            signal.pause()
        time.sleep(settings.getint("web", "delay", fallback=0))
        address = "", settings.getint("web", "port")
        http.server.ThreadingHTTPServer(address, Handler).serve_forever()


if sys.argv[1] == "web":
    serve()
settings.getint("worker", "threads")
signal.pause()
