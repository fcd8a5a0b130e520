"""Stores each request as a row, with the host's name and the security label of this process.

It knows nothing about Marmot. With an argument, it stores that name and exits."""

import contextlib
import pathlib
import socket
import sqlite3
import sys

LABEL = pathlib.Path("/proc/self/attr/current")


def store(name):
    label = LABEL.read_text("ascii").strip("\n\0") if socket.gethostname() == "db1" else ""
    with contextlib.closing(sqlite3.connect("/srv/shop/shop.db", timeout=60)) as db, db:
        db.execute("CREATE TABLE IF NOT EXISTS t(name, label)")
        db.execute("INSERT INTO t VALUES(?, ?)", (name, label))
    return label


def answer(request):
    """GET /NAME stores a row. GET /=PATH connects to a socket."""
    if request.startswith("="):
        with socket.socket(socket.AF_UNIX) as other:
            other.connect(request[1:])
        return "connected"
    return store(request) if request else ""


def serve():
    with socket.create_server(("", 8008)) as listener:
        while True:
            with contextlib.suppress(OSError, IndexError), listener.accept()[0] as client:
                request = client.recv(4096).decode().split()[1][1:]
                try:
                    client.sendall(f"HTTP/1.0 200 OK\r\n\r\n{answer(request)}".encode())
                except (OSError, sqlite3.Error) as error:
                    print(error, flush=True)
                    client.sendall(b"HTTP/1.0 500 Failed\r\n\r\n")


if len(sys.argv) > 1:
    store(sys.argv[1])
else:
    serve()
