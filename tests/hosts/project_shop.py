"""The application of test_projects.py. It keeps rows and uploads in /data.

    project_shop.py serve       answers on port 8080, and needs Redis if REDIS is set
    project_shop.py NAME        records that the job NAME has run
"""

import contextlib
import http.server
import os
import pathlib
import socket
import sqlite3
import sys
import time

DATABASE = os.environ.get("DATABASE", "/data/shop.db")
UPLOADS = pathlib.Path("/data/uploads")


def execute(sql, *values):
    with contextlib.closing(sqlite3.connect(DATABASE, timeout=30, isolation_level=None)) as db:
        db.execute("CREATE TABLE IF NOT EXISTS notes(name)")
        return db.execute(sql, values).fetchall()


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, body):
        if "REDIS" in os.environ:
            with socket.create_connection((os.environ["REDIS"], 6379), 5) as redis:
                redis.sendall(b"INCR requests\r\n")
                assert redis.recv(64).startswith(b":")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        kind, _, name = self.path[1:].partition("/")
        if kind == "notes":
            self.answer("\n".join(row for (row,) in execute("SELECT name FROM notes")).encode())
        elif kind == "files":
            self.answer((UPLOADS / name).read_bytes())
        else:
            self.answer(os.environ.get(name, "unset").encode())

    def do_POST(self):
        kind, _, name = self.path[1:].partition("/")
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if kind == "files":
            UPLOADS.mkdir(exist_ok=True)
            (UPLOADS / name).write_bytes(body)
        else:
            execute("INSERT INTO notes VALUES(?)", body.decode())
        self.answer(b"done")

    def log_message(self, *_):
        pass


if sys.argv[1] == "serve":
    execute("SELECT 1")
    http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
else:
    time.sleep(float(os.environ.get("JOB_SECONDS", "0")))
    execute("INSERT INTO notes VALUES(?)", sys.argv[1])
    print(sys.argv[1], "has run")
