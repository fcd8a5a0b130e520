"""Calls load() of the Python module in the source tree, with the extension $BUILT_EXTENSION."""

import importlib
import os
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../dist/python"))
marmot_sqlite = importlib.import_module("marmot_sqlite")
marmot_sqlite.library_path = lambda: os.environ["BUILT_EXTENSION"]
marmot_sqlite.load()
