"""Commands name the application's files that another host would lack."""

import json
import unittest

import marmot
from case import Case
from singleton import Supervisor, role

import pane

WRITES_FILES = """
import os, sqlite3, sys
sqlite3.connect(sys.argv[1], timeout=20).execute("CREATE TABLE t(a)")
os.chdir(sys.argv[2])
os.makedirs("mirrored/.marmot-files")
os.mkdir("staging")
for name, mode in ("state", "w"), (".key", "x"), ("log", "a"), (b"caf\\xe9", "w+"):
    open(name, mode).close()
for name in "part", "deleted", "app.pid", "mirrored/a", "staging/a", "/dev/null":
    open(name, "w").close()
os.rename("part", "upload")
os.rename("staging", "album")
os.remove("deleted")
"""


class LocalFiles(Case):
    def test_doctor_lists_the_files_that_remain(self):
        node = self.rows_cluster(1)[1]
        own = node.folder / "application"
        own.mkdir()
        program = marmot.PYTHON, "-S", "-c", WRITES_FILES, node.path(), own
        done = pane.command("doctor", "-run", "-json", *program)
        self.assertEqual(done.returncode, 0, done.stdout)
        names = "state", ".key", "log", r"caf\xe9", "upload", "album"
        self.assertEqual(json.loads(done.stdout)["files"], [f"{own}/{n}" for n in names])
        self.assertIn(json.dumps("other hosts do not get: " + ", ".join(names))[1:-1], done.stdout)

    def test_status_omits_mirrored_files(self):
        node = self.cluster(1, start=False, databases=())[1]
        data = node.folder / "data"
        (data / "uploads/.marmot-files").mkdir(parents=True)
        for file in "key", "uploads/a":
            (data / file).write_text("text " * 100)
        node.start("-db-dir", data)
        notice = "do not get them: key. "
        self.assertBecomes(lambda: notice in pane.command("status", node=node).stdout, True)

    def test_a_switchover_names_the_files_of_the_former_host(self):
        cluster = self.cluster(2, start=False)
        for node in cluster.nodes:
            (node.folder / "data").mkdir()
            node.path = lambda name="main", at=node.folder: f"{at}/data/{name}.db"
        data = cluster[1].folder / "data"
        for directory in "uploads/2027", "empty", "mirrored/.marmot-files":
            (data / directory).mkdir(parents=True)
        for file in ".key", "uploads/2027/a", "mirrored/a":
            (data / file).touch()
        for code in "app.py", "shop/views.py", "node_modules/a/LICENSE", "env/pyvenv.cfg":
            (data / code).parent.mkdir(parents=True, exist_ok=True)
            (data / code).touch()
        cluster.start()
        for node in cluster.nodes:
            self.addCleanup(Supervisor(node).kill)
            self.assertBecomes(lambda: role(cluster[1])["code"], 200)
        self.assertBecomes(lambda: role(cluster[1])["standbys"], 1)
        done = pane.command("switchover", "main", node=cluster[2])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertRegex(done.stdout, r"node 1 .*: (.key, uploads/|uploads/, .key)\. If")


if __name__ == "__main__":
    unittest.main()
