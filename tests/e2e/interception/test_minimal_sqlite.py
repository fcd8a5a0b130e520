"""Programs whose SQLite was built without threads and most optional functions."""

import subprocess

import marmot
from case import Case
from sqlite_versions import DEBIAN_13

# Prints the result of each statement. An empty one waits for a line of input.
PROGRAM = r"""
#include <sqlite3.h>
#include <stdio.h>

int main(int argc, char **argv)
{
    sqlite3 *loader, *db;

    if (sqlite3_threadsafe() || sqlite3_open(":memory:", &loader) ||
        sqlite3_enable_load_extension(loader, 1) ||
        (argv[2][0] && sqlite3_load_extension(loader, argv[2], 0, 0)) ||
        sqlite3_open_v2(argv[1], &db, SQLITE_OPEN_READWRITE, argv[2][0] ? "marmot" : 0))
        return 2;
    sqlite3_busy_timeout(db, 20000);
    for (int i = 3; i < argc; i++) {
        if (!argv[i][0])
            getchar();
        else
            puts(sqlite3_exec(db, argv[i], 0, 0, 0) ? "failed" : "ok");
        fflush(stdout);
    }
    return sqlite3_close(db);
}
"""
INSERT = "INSERT INTO rows VALUES('a', 1) RETURNING n"


class MinimalSqlite(Case):
    def assertSurvivesCrashOfNode(self, extension):
        node = self.rows_cluster(1)[1]
        program = node.folder / "program"
        compiler = ["gcc", "-xc", "-", "-o", program, "-lsqlite3"]
        subprocess.run(compiler, input=PROGRAM, text=True, check=True)
        with marmot.spawn(
            [program, node.path(), extension, INSERT, f"BEGIN; {INSERT}", "", "COMMIT"],
            env=marmot.environment(not extension, LD_LIBRARY_PATH=DEBIAN_13 / "minimal"),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as running:
            self.assertEqual([running.stdout.readline() for _ in range(2)], ["ok\n"] * 2)
            node.kill()
            self.assertEqual(running.communicate("\n", marmot.DEADLINE)[0], "failed\n")
        self.assertEqual(running.returncode, 0)
        node.start().wait_ready()
        self.assertSees(node, [(1,)], "SELECT count(*) FROM rows")

    def test_the_extension_commits_and_reports_a_crash_of_the_node(self):
        self.assertSurvivesCrashOfNode(marmot.EXTENSION)

    def test_the_preloaded_library_commits_and_reports_a_crash_of_the_node(self):
        self.assertSurvivesCrashOfNode("")
