"""Like child.py, but calls the C functions that Python's sqlite3 does not use.

    child_c_api.py PATH BUSY_MS

The functions are looked up in the global scope, as a linked program does. If
$CHILD_LIBRARY is set, they are looked up in that library, which is loaded with
RTLD_DEEPBIND and may define module_NAME to make the call itself.
"""

import ctypes
import marshal
import os
import sys
from ctypes import POINTER, byref, c_char_p, c_int, c_int64, c_void_p

NAMES = {5: "SQLITE_BUSY", 9: "SQLITE_INTERRUPT"}
SQLITE_SELECT = 21


def load(library):
    if not library:
        ctypes.CDLL("libsqlite3.so.0", ctypes.RTLD_GLOBAL)
        return ctypes.CDLL(None)
    module = ctypes.CDLL(library, os.RTLD_DEEPBIND)
    for name in "sqlite3_step", "sqlite3_exec":
        if hasattr(module, "module_" + name):
            setattr(module, name, module["module_" + name])
    return module


c, db = load(os.environ.get("CHILD_LIBRARY")), c_void_p()


@ctypes.CFUNCTYPE(c_int, c_void_p, c_int)
def authorizer(_, action):
    return action == SQLITE_SELECT


def execute(sql, parameters=()):
    assert not parameters
    return c.sqlite3_exec(db, sql.encode(), None, None, None), []


def step():
    statement = c_void_p()
    c.sqlite3_prepare_v2(db, b"SELECT tag FROM rows", -1, byref(statement), None)
    c.sqlite3_step(statement)
    return c.sqlite3_finalize(statement), None


def exec_callback():
    tags = []

    @ctypes.CFUNCTYPE(c_int, c_void_p, c_int, POINTER(c_char_p))
    def take(_, count, values):
        tags.extend(values[:count])
        return 0

    return c.sqlite3_exec(db, b"SELECT tag FROM rows", take, None, None), tags


def get_table():
    table, rows, columns = POINTER(c_char_p)(), c_int(-1), c_int(-1)
    rc = c.sqlite3_get_table(db, b"SELECT tag FROM rows", byref(table),
                             byref(rows), byref(columns), None)
    assert rc == 0 or (bool(table), rows.value, columns.value) == (False, 0, 0)
    return rc, table[1:rows.value + 1] if table else []


def blob_open():
    blob, tag = c_void_p(), ctypes.create_string_buffer(5)
    rc = c.sqlite3_blob_open(db, b"main", b"rows", b"tag", c_int64(1), 0, byref(blob))
    rc = rc or c.sqlite3_blob_read(blob, tag, len(tag), 0) or c.sqlite3_blob_close(blob)
    return rc, [tag.raw]


def serialize():
    """Tries without a copy first, as Python does. Returns whether it got the pages."""
    c.sqlite3_serialize.restype = c_void_p
    return 0, any(c.sqlite3_serialize(db, b"main", None, flags) for flags in (1, 0))


def deny_queries():
    return c.sqlite3_set_authorizer(db, authorizer, None), None


def misuse():
    """The codes for NULL arguments and for a connection that failed to open."""
    failed = c_void_p()
    c.sqlite3_open(b"/dev/null/none", byref(failed))
    return 0, [c.sqlite3_step(None),
               c.sqlite3_exec(None, b"SELECT 1", None, None, None),
               c.sqlite3_exec(failed, b"SELECT 1", None, None, None),
               c.sqlite3_exec(db, None, None, None, None),
               c.sqlite3_exec(db, b" -- nothing", None, None, None)]


def main():
    commands = {f.__name__: f for f in (exec_callback, get_table, blob_open,
                                        step, serialize, deny_queries, misuse)}
    c.sqlite3_open(sys.argv[1].encode(), byref(db))
    c.sqlite3_busy_timeout(db, int(sys.argv[2]))
    while sys.stdin.buffer.peek(1):
        request = marshal.load(sys.stdin.buffer)
        rc, value = commands.get(request.pop("do"), execute)(**request)
        marshal.dump({"error": NAMES.get(rc, str(rc)), "message": "", "seconds": 0}
                     if rc else {"value": value}, sys.stdout.buffer)
        sys.stdout.flush()


main()
