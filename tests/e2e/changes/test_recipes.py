"""The programs of docs/guides/CHANGE-EVENTS.md, as they are typed from there."""

import re
import sqlite3

import marmot
from case import Case

import pane

ARTICLES = """
CREATE TABLE articles(id INTEGER PRIMARY KEY, title, body);
INSERT INTO articles VALUES(1, 'Marmots', 'They whistle'), (2, 'Mice', 'They do not');
"""


class Recipes(Case):
    def start(self):
        """A node with the three programs, for a database that is older."""
        cluster = self.cluster(1, start=False)
        node, text = cluster[1], (marmot.ROOT / "docs/guides/CHANGE-EVENTS.md").read_text()
        marmot.make_database(node.path(), ARTICLES)
        programs = re.findall(
            r"^```python\n# /srv/(\S+)\n(.*?)^```", text, re.DOTALL | re.MULTILINE
        )
        self.assertEqual(len(programs), 3)
        flags = ["-changes", node.folder / "changes"]
        for name, program in programs:
            path = cluster.folder / name
            path.write_text(program.replace("/srv/", f"{cluster.folder}/"))
            flags += ["-publish", f"exec:{marmot.PYTHON} {path}"]
        (cluster.folder / "cache").mkdir()
        node.env = {
            "PATH": f"{marmot.MARMOT.parent}:/usr/bin:/bin",
            "MARMOT_PANE": f"localhost:{node.pane}",
        }
        node.start(*flags).wait_ready()
        return cluster

    def found(self, cluster, word):
        index = sqlite3.connect(cluster.folder / "index.db")
        try:
            return [
                row[0]
                for row in index.execute(
                    "SELECT rowid FROM found WHERE found MATCH ? ORDER BY rowid", [word]
                )
            ]
        except sqlite3.OperationalError:  # not made yet
            return None
        finally:
            index.close()

    def wait_sent(self, node):
        def all_sent():
            sinks = pane.status(node)["sinks"]
            return len(sinks) == 3 and all(sink["behind"] == 0 for sink in sinks)

        self.assertTrue(marmot.eventually(all_sent, every=0.2))

    def test_an_audit_a_cache_and_a_search_index(self):
        cluster = self.start()
        node, folder, session = cluster[1], cluster.folder, cluster.session(1)
        # The programs start with the first event.
        session.sql("INSERT INTO articles VALUES(3, 'Moles', 'They dig')")
        self.assertTrue(
            marmot.eventually(lambda: self.found(cluster, "they") == [1, 2, 3])
        )
        self.wait_sent(node)
        pages = [folder / "cache" / f"{i}.html" for i in (1, 2, 3)]
        for page in pages:
            page.write_text("old")
        session.sql("UPDATE articles SET body = 'They sleep' WHERE id = 2")
        session.sql("DELETE FROM articles WHERE id = 1")
        self.wait_sent(node)
        self.assertEqual(self.found(cluster, "they"), [2, 3])
        self.assertEqual(self.found(cluster, "sleep"), [2])
        self.assertEqual([page.exists() for page in pages], [False, False, True])
        told = sorted((node.folder / "changes/main").glob("*.jsonl"))
        audit = (folder / "audit.jsonl").read_bytes()
        self.assertEqual(audit, b"".join(file.read_bytes() for file in told))
        self.assertIn(b"imported or restored", audit.splitlines()[0])
        self.assertEqual(pane.command("drop", "-yes", "main", node=node).returncode, 0)
        self.assertBecomes(lambda: self.found(cluster, "they"), [])
        self.assertBecomes(pages[2].exists, False)
