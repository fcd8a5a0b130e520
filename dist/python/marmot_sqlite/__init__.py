"""Replicated SQLite databases for the standard sqlite3 module.

After the import, deleting, renaming or exclusively creating a replicated database
takes effect on all hosts, or raises OSError.
"""

import contextlib
import functools
import os
import pathlib
import sqlite3
from typing import Any

__all__ = ["connect", "library_path", "load"]

_BUNDLE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "bundle")
_VFS_ENTRY_POINT = "sqlite3_marmot_default_init"
_FILES_ENTRY_POINT = "sqlite3_marmot_files_init"


def library_path() -> str:
    """Return the path of the SQLite extension for the libc of this process."""
    musl = os.path.join(_BUNDLE, "lib", "musl", "libmarmot.so")
    if _uses_musl() and os.path.exists(musl):
        return musl
    return os.path.join(_BUNDLE, "lib", "libmarmot.so")


@functools.cache
def load() -> None:
    """Make Marmot the default VFS of the sqlite3 module in this process.

    A database that is opened afterwards is replicated if a node manages it, and
    is otherwise local. Raises sqlite3.OperationalError if loading fails.
    """
    _load_extension(_FILES_ENTRY_POINT)
    _load_extension(_VFS_ENTRY_POINT)
    # With musl or without ctypes, commits are replicated one at a time.
    if not _uses_musl():
        with contextlib.suppress(ImportError):
            _enable_group_commit()


def connect(path: str | bytes | os.PathLike[Any], **options: Any) -> sqlite3.Connection:
    """Call load(), and open a replicated database.

    The options are those of sqlite3.connect(). Raises sqlite3.OperationalError
    unless a node manages the file.
    """
    load()
    name = os.fsdecode(path)
    if not (options.pop("uri", False) and name.startswith("file:")):
        name = pathlib.Path(name).absolute().as_uri()
    name = name.partition("#")[0]
    uri = f"{name}{'&' if '?' in name else '?'}vfs=marmot"
    connection: sqlite3.Connection = sqlite3.connect(uri, uri=True, **options)
    return connection


def _load_extension(entry_point: str) -> None:
    if hasattr(sqlite3.Connection, "enable_load_extension"):
        with contextlib.closing(sqlite3.connect(":memory:")) as loader:
            loader.enable_load_extension(True)
            # The method load_extension() takes an entry point only since Python 3.12.
            loader.execute("SELECT load_extension(?, ?)", (library_path(), entry_point))
    else:
        _load_with_ctypes(entry_point.encode())


def _uses_musl() -> bool:
    with open("/proc/self/maps", "rb") as maps:
        return b"/ld-musl-" in maps.read()


def _enable_group_commit() -> None:
    """Route the module's calls to SQLite through the library that LD_PRELOAD would load."""
    import _sqlite3
    import ctypes

    directory = os.path.dirname(library_path())
    # PyDLL keeps the interpreter's lock, so that no thread sees half of the change.
    library = ctypes.PyDLL(os.path.join(directory, "libmarmot-preload.so"))
    driver = getattr(_sqlite3, "__file__", None)
    library.marmot_preload_adopt(driver and os.fsencode(driver))


def _load_with_ctypes(entry_point: bytes) -> None:
    """Call SQLite directly, for a Python that was built without load_extension()."""
    import _sqlite3
    import ctypes

    # A module without a file is part of the interpreter.
    sqlite = ctypes.CDLL(getattr(_sqlite3, "__file__", None))
    if not hasattr(sqlite, "sqlite3_load_extension"):
        raise sqlite3.OperationalError(
            "the SQLite of this Python cannot load extensions. Use another build of Python"
        )
    loader, message = ctypes.c_void_p(), ctypes.c_char_p()
    path = os.fsencode(library_path())
    try:
        if (
            sqlite.sqlite3_open(b":memory:", ctypes.byref(loader))
            or sqlite.sqlite3_enable_load_extension(loader, 1)
            or sqlite.sqlite3_load_extension(loader, path, entry_point, ctypes.byref(message))
        ):
            raise sqlite3.OperationalError(os.fsdecode(message.value or b"out of memory"))
    finally:
        sqlite.sqlite3_free(message)
        sqlite.sqlite3_close(loader)


# A program may delete a database before it opens one. load() reports a failure.
with contextlib.suppress(sqlite3.Error, ImportError, OSError):
    _load_extension(_FILES_ENTRY_POINT)
