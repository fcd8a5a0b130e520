"""Clusters that are lost, and recovered from their archive."""

import contextlib
import datetime
import pathlib
import time

from marmot import eventually

import pane
from archive import SiteCase

VALUES = "SELECT group_concat(v, '') FROM t"


class RecoveryCase(SiteCase):
    def write(self, node, value, file="a.db"):
        """Returns a time at which the archive has the value."""
        self.add(node, file, value)
        self.flush(node, file)
        time.sleep(0.005)
        return datetime.datetime.now(datetime.UTC).isoformat()

    def text(self, *flags, name="a.db"):
        return self.restored(VALUES, *flags, name=name)[0][0]

    def assert_warns(self, node, text):
        def warnings():
            return " ".join(pane.status(node)["health"]["warnings"])

        # A warning can end at any time, so a second look could miss it.
        if not eventually(lambda: text in warnings()):
            self.assertIn(text, warnings())

    @contextlib.contextmanager
    def without(self, path):
        aside = path.rename(self.folder / "aside")
        try:
            yield
        finally:
            aside.rename(path)

    def contents(self):
        files = [p for p in pathlib.Path(self.url).rglob("*") if p.is_file()]
        return {path: path.read_bytes() for path in files}
