"""Runs tests/lib/child.py with the bare extension $BARE_EXTENSION as the default VFS."""

import os
import runpy
import sqlite3
import sys

LIBRARY = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../lib")

loader = sqlite3.connect(":memory:")
loader.enable_load_extension(True)
loader.execute("SELECT load_extension(?, 'sqlite3_marmot_default_init')", (os.environ["BARE_EXTENSION"],))
sys.path.append(LIBRARY)
runpy.run_path(os.path.join(LIBRARY, "child.py"))
