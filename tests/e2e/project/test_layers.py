"""scripts/check-layers finds includes that break the rules of layers.mk."""

import pathlib
import shutil
import tempfile
import unittest

import marmot

FEATURES = ("archive", "changes", "follow", "hosting")


class Planted(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copy(marmot.ROOT / "layers.mk", self.root)
        for name in FEATURES:
            for parent in (".", "node", "cli"):
                (self.root / parent / name).mkdir(parents=True)
        (self.root / "node" / "main.c").write_text("#include <stdio.h>\n")

    def check(self, name, header):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f'#include "{header}"\n')
        done = marmot.run([marmot.ROOT / "scripts" / "check-layers", self.root])
        path.unlink()
        self.assertEqual(done.returncode, 1 if done.stdout else 0, done.stderr)
        return done.stdout

    def test_only_features_include_the_internals_of_a_feature(self):
        for header in ("archive/index.h", "changes/rows/line.h", "hosting/role/x.h"):
            feature = header.partition("/")[0]
            for parent in ("node", "cli"):
                self.assertEqual(self.check(f"{parent}/{feature}/x.c", header), "")
                self.assertIn("is internal", self.check(f"{parent}/x.c", header))

    def test_any_code_includes_what_a_feature_offers(self):
        self.assertEqual(self.check("node/core/x.c", "hosting/mirror/path.h"), "")
        self.assertEqual(self.check("cli/x.c", "hosting/contract/x.h"), "")

    def test_only_the_commands_of_the_node_include_cli(self):
        for name in ("node/recover.c", "node/options/x.c", "cli/x.c"):
            self.assertEqual(self.check(name, "cli/internal.h"), "")
        for name in ("node/x.c", "node/import/x.c", "node/follow/x.c"):
            self.assertIn("only USERS_cli", self.check(name, "cli/internal.h"))
        self.assertIn("must not include", self.check("import/x.c", "cli/internal.h"))

    def test_a_feature_has_three_directories(self):
        (self.root / "cli" / "changes").rmdir()
        found = self.check("node/x.c", "base/list.h")
        self.assertIn("lacks the directory cli/changes/", found)

    def test_the_header_of_the_node_includes_no_subsystem(self):
        self.assertEqual(self.check("node/node.h", "node/core/wake.h"), "")
        self.assertIn("stands above", self.check("node/node.h", "node/peers/x.h"))
        self.assertEqual(self.check("node/core/x.c", "node/node.h"), "")
        self.assertIn("stands above", self.check("node/options/x.c", "node/node.h"))
