"""Programs with the shared SQLite of RHEL 8, RHEL 9 and Ubuntu 22.04."""

import subprocess
import unittest
from typing import ClassVar

import marmot
from case import SharedCase

# Debian's Python and shell need functions that these versions lack.
PROGRAM = r"""
#include <sqlite3.h>
#include <stdio.h>

int main(int argc, char **argv)
{
    sqlite3 *db;
    int rc = sqlite3_open(argv[1], &db);

    sqlite3_busy_timeout(db, 30000);
    for (int i = 2; i < argc && rc == SQLITE_OK; i++)
        rc = sqlite3_exec(db, argv[i], 0, 0, 0);
    printf("%s: %s", sqlite3_libversion(), sqlite3_errmsg(db));
    return rc;
}
"""
CONNECTED = {"MARMOT_REQUIRE": "1", "MARMOT_BEGIN": "reserve"}
VERSIONS = "3.26.0", "3.34.0", "3.37.1"
READ, COUNT = "SELECT n FROM counter", "UPDATE counter SET n = n + 1"


class OlderSqlite(SharedCase):
    prepared: ClassVar = {"main": "CREATE TABLE counter AS SELECT 0 AS n"}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.program = cls.shared.folder / "program"
        compiler = ["gcc", "-xc", "-", "-o", cls.program, "-lsqlite3"]
        subprocess.run(compiler, input=PROGRAM, text=True, check=True)

    def start(self, version, path, statements):
        library = marmot.ROOT / "build" / f"sqlite-{version}"
        return marmot.spawn(
            [self.program, path, *statements],
            env=marmot.environment(True, LD_LIBRARY_PATH=library, **CONNECTED),
            stdout=subprocess.PIPE,
            text=True,
        )

    def test_each_version_writes_on_all_hosts_at_once(self):
        for number, version in enumerate(VERSIONS, 1):
            begin = "BEGIN IMMEDIATE" if version == "3.26.0" else "BEGIN"
            statements = [f"{begin}; {READ}; {COUNT}; COMMIT"] * 20
            programs = [
                self.start(version, node.path(), statements)
                for node in self.shared.nodes
            ]
            for program in programs:
                output = program.communicate(timeout=60)[0]
                self.assertEqual(output, f"{version}: not an error")
            for node in self.shared.nodes:
                self.assertSees(node, [(60 * number,)], READ)

    def test_each_version_refuses_an_unmanaged_database(self):
        path = self.shared.folder / "unmanaged.db"
        marmot.make_database(path, self.prepared["main"])
        for version in VERSIONS:
            program = self.start(version, path, [COUNT])
            self.assertIn(version, program.communicate(timeout=60)[0])
            self.assertNotEqual(program.returncode, 0, version)
        self.assertEqual(marmot.read_plain(path, READ), [(0,)])


if __name__ == "__main__":
    unittest.main()
