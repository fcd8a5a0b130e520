"""A connection for each way in which a program can use SQLite.

Each class opens an existing database, and has close() and rows(sql), a generator of
the statement's rows. Errors of SQLite are raised as SqlError.
"""

import contextlib
import ctypes
import functools
import importlib
import json
import os
import socket
import sqlite3
from typing import NamedTuple

BUSY_MS = 3000
SQLITE_OK, SQLITE_ROW, SQLITE_DONE = 0, 100, 101
SQLITE_TEXT = 3
SQLITE_OPEN_READWRITE = 2


class SqlError(Exception):
    """An error of SQLite, with its extended result code."""

    def __init__(self, code, message):
        super().__init__(message)
        self.code = code


class SharedConnection:
    """Python's sqlite3 module, which links the system's SQLite."""

    def __init__(self, path):
        with self._translated():
            self._db = sqlite3.connect(
                f"file:{path}?mode=rw",
                uri=True,
                timeout=BUSY_MS / 1000,
                isolation_level=None,
            )

    @contextlib.contextmanager
    def _translated(self):
        try:
            yield
        except sqlite3.Error as error:
            raise SqlError(error.sqlite_errorcode, str(error)) from None

    def rows(self, sql):
        with self._translated():
            yield from self._db.execute(sql)

    def close(self):
        self._db.close()


class CompiledInConnection:
    """The apsw module from PyPI, which contains its own SQLite."""

    def __init__(self, path):
        self._apsw = importlib.import_module("apsw")
        if not self._apsw.using_amalgamation:
            raise RuntimeError(f"{self._apsw.__file__} has no compiled-in SQLite")
        with self._translated():
            self._db = self._apsw.Connection(str(path), flags=SQLITE_OPEN_READWRITE)
        self._db.set_busy_timeout(BUSY_MS)

    @contextlib.contextmanager
    def _translated(self):
        try:
            yield
        except self._apsw.Error as error:
            raise SqlError(error.extendedresult, str(error)) from None

    def rows(self, sql):
        with self._translated():
            yield from self._db.execute(sql)

    def close(self):
        self._db.close()


@functools.cache
def _load_sqlite():
    library = ctypes.CDLL("libsqlite3.so.0")
    library.sqlite3_errmsg.restype = ctypes.c_char_p
    library.sqlite3_column_text.restype = ctypes.c_char_p
    return library


class DlsymConnection:
    """The system's SQLite, whose functions are found with dlopen() and dlsym()."""

    def __init__(self, path):
        self._c, self._db = _load_sqlite(), ctypes.c_void_p()
        code = self._c.sqlite3_open_v2(
            bytes(path), ctypes.byref(self._db), SQLITE_OPEN_READWRITE, None
        )
        if code != SQLITE_OK:
            error = self._error(code)
            self.close()
            raise error
        self._c.sqlite3_busy_timeout(self._db, BUSY_MS)
        self._c.sqlite3_extended_result_codes(self._db, 1)

    def _error(self, code):
        return SqlError(code, self._c.sqlite3_errmsg(self._db).decode())

    def _column(self, statement, index):
        if self._c.sqlite3_column_type(statement, index) == SQLITE_TEXT:
            return self._c.sqlite3_column_text(statement, index).decode()
        return self._c.sqlite3_column_int(statement, index)

    def rows(self, sql):
        statement = ctypes.c_void_p()
        code = self._c.sqlite3_prepare_v2(
            self._db, sql.encode(), -1, ctypes.byref(statement), None
        )
        if code != SQLITE_OK:
            raise self._error(code)
        try:
            while (code := self._c.sqlite3_step(statement)) == SQLITE_ROW:
                columns = range(self._c.sqlite3_column_count(statement))
                yield [self._column(statement, index) for index in columns]
            if code != SQLITE_DONE:
                raise self._error(code)
        finally:
            self._c.sqlite3_finalize(statement)

    def close(self):
        self._c.sqlite3_close(self._db)


def go_socket_name():
    """Returns the abstract Unix socket of this process's Go program."""
    return f"year-go-{os.getpid()}"


class GoConnection:
    """A connection within the Go program, which go/main.go describes."""

    def __init__(self, path):
        with socket.socket(socket.AF_UNIX) as server:
            server.connect("\0" + go_socket_name())
            self._stream = server.makefile("rw")
        try:
            self._request(f"file:{path}?mode=rw&_pragma=busy_timeout({BUSY_MS})")
        except SqlError:
            self.close()
            raise

    def _request(self, text):
        print(json.dumps(text), file=self._stream, flush=True)
        line = self._stream.readline()
        if not line:
            raise RuntimeError("the Go program has exited")
        reply = json.loads(line)
        if reply["code"] != SQLITE_OK:
            raise SqlError(reply["code"], reply["error"])
        return reply["rows"] or []

    def rows(self, sql):
        yield from self._request(sql)

    def close(self):
        self._stream.close()


class Kind(NamedTuple):
    """A kind of client."""

    connect: type
    preload: bool = True
    writes: bool = True
    provisional: bool = False  # It runs with MARMOT_RESULTS=provisional.
    own_sqlite: bool = False  # It gets a plain I/O error for an unknown outcome.


KINDS = {
    "shared": Kind(SharedConnection),
    "provisional": Kind(SharedConnection, provisional=True),
    "dlsym": Kind(DlsymConnection),
    "compiled-in": Kind(CompiledInConnection, own_sqlite=True),
    "go": Kind(GoConnection, preload=False, own_sqlite=True),
    "plain": Kind(SharedConnection, preload=False, writes=False),
}
