"""scripts/check-state finds a change of state outside the owning directory."""

import pathlib
import shutil
import tempfile
import unittest

import marmot


class Planted(unittest.TestCase):
    def check(self, name, text):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (root / "replication").mkdir()
        shutil.copy(marmot.ROOT / "replication" / "database.h", root / "replication")
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
        return marmot.run([marmot.ROOT / "scripts" / "check-state", root])

    def test_only_the_owner_may_change_a_member(self):
        for line in (
            "db->catalog.replaced = true;",
            "job->db->catalog.releases++;",
            "memset(&db->catalog, 0, 1);",
            "struct db_catalog *c = &db->catalog;",
        ):
            self.assertEqual(self.check("node/catalog/x.c", line).returncode, 0)
            done = self.check("node/admin/x.c", line)
            self.assertEqual(done.returncode, 1, line)
            self.assertIn("node/admin/x.c:1: only node/catalog/ changes", done.stdout)

    def test_a_catalog_entry_has_an_owner_behind_its_pointer(self):
        done = self.check("node/admin/x.c", "db->entry->pace.refused = true;")
        self.assertIn("node/admin/x.c:1: only node/core/ changes", done.stdout)

    def test_only_the_owner_may_include_its_state(self):
        line = '#include "node/copy/db_state.h"'
        self.assertEqual(self.check("node/copy/control/x.c", line).returncode, 0)
        self.assertIn("db_state.h is private", self.check("node/admin/x.c", line).stdout)

    def test_a_new_member_needs_an_owner(self):
        header = (marmot.ROOT / "replication" / "database.h").read_text()
        header = header.replace("struct database {", "struct database { int extra;")
        done = self.check("replication/database.h", header)
        self.assertIn("db->extra has no owner", done.stdout)
