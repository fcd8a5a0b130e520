"""-changes with renames that a node missed, and content that it cannot read."""

import unittest

import lines
import marmot
from managed_paths import CIPHER
from marmot import eventually

from pane import ask


def warnings(node):
    return "\n".join(ask(node, "/status").json()["health"]["warnings"])


def created(node, name):
    return [e["after"] for e in lines.read(node, name) if e["op"] == "c"]


class Schemas(lines.LinesCase):
    def test_a_node_that_joins_after_a_rename_skips_by_the_old_name(self):
        cluster = self.cluster(1, start=False, flags=("-max-log-entries", 16))
        first = cluster[1].start().wait_ready()
        session = cluster.session(1)
        session.sql("CREATE TABLE users(id INTEGER PRIMARY KEY, pw, mail)")
        pane = f"localhost:{first.pane}"
        done = marmot.run([marmot.MARMOT, "rename", "main", "shop", "-pane", pane])
        self.assertEqual(done.returncode, 0, done.stdout)
        for n in range(50):
            self.writes(session, f"PRAGMA user_version = {n}")
        self.wait_compacted(cluster)
        cluster.databases = ["shop"]
        late = cluster.add(2, [first], "replica")
        self.start(late, "-changes-skip=main.users.pw", "-changes-skip=typo.users.mail")
        late.wait_log(r"\bready db=shop\b")
        session.sql("INSERT INTO users VALUES(1, 'hidden', 'shown')")
        self.assertSees(late, [(1,)], "SELECT count(*) FROM users", "shop")
        self.assertEqual(created(late, "shop"), [{"id": 1, "mail": "shown"}])
        self.assertIn("the pattern applies to all databases", warnings(late))

    def test_renames_are_inferred_after_a_hole_in_the_events(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        flags = ("-changes-skip=main.users.pw", "-changes-skip=main.keys")

        def run(script):
            node.wait_ready()
            done = marmot.cli(node.path(), script, timeout_ms=20000)
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertEqual(node.stop(), 0)

        self.start(node, *flags)
        run("CREATE TABLE users(id, pw); CREATE TABLE keys(k); CREATE TABLE open(k)")
        node.start()
        run(
            "ALTER TABLE users RENAME TO people; ALTER TABLE people RENAME pw TO pin;"
            "ALTER TABLE keys RENAME TO vault; CREATE TABLE new(pin)"
        )
        self.start(node, *flags)
        run(
            "INSERT INTO people VALUES(1, 'hidden'); INSERT INTO vault VALUES(2);"
            "INSERT INTO open VALUES(3); INSERT INTO new VALUES(4)"
        )
        self.assertEqual(created(node, "main"), [{"id": 1}, {"k": 3}, {"pin": 4}])

    def test_a_rebuilt_table_skips_the_same_columns(self):
        node = self.cluster(1, start=False)[1]
        flags = ("-changes-skip=main.users.pw", "-changes-skip=main.keys")

        def run(script):
            self.start(node, *flags).wait_ready()
            done = marmot.cli(node.path(), script, timeout_ms=20000)
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertEqual(node.stop(), 0)

        run(
            "CREATE TABLE users(id, pw, a, b); INSERT INTO users VALUES(1, 'hidden', 0, 0);"
            "CREATE TABLE keys(k); INSERT INTO keys VALUES('hidden');"
            "CREATE TABLE wifi(id, pw); CREATE TABLE keys_log(at)"
        )
        for table, copy, columns in (
            ("users", "tmp", "id, pw AS PW, a, b, 0 AS c"),
            ("users", "_new_users", "id, pw"),
            ("keys", "keys2", "k, 0 AS added, 0 AS old"),
            ("keys", "new_keys", "k, added, old AS renamed"),
        ):
            run(
                f"CREATE TABLE {copy} AS SELECT {columns} FROM {table};"
                f"DROP TABLE {table}"
            )
            self.assertIn(f'changes_skip_copy db=main table="{copy}"', node.log())
            run(
                f"INSERT INTO {copy} SELECT * FROM {copy};"
                f"ALTER TABLE {copy} RENAME TO {table}"
            )
            if copy == "tmp":
                run("INSERT INTO wifi VALUES(2, 'shown'); INSERT INTO keys_log VALUES(3)")
        run("BEGIN; CREATE TABLE x AS SELECT * FROM users; DROP TABLE users; COMMIT")
        self.assertNotIn("hidden", str(lines.read(node)))
        for row in {"id": 1}, {"id": 2, "pw": "shown"}, {"at": 3}:
            self.assertIn(row, created(node, "main"))

    def test_an_unparsable_table_is_a_gap_of_its_own(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        self.start(node).wait_ready()
        session = cluster.session(1)
        session.sql("CREATE TABLE odd(a)")
        session.sql("CREATE TABLE plain(a)")
        # The session keeps its parsed schema, as if its SQLite were newer.
        session.sql("PRAGMA writable_schema = ON")
        session.sql("UPDATE sqlite_schema SET sql = sql || ' NOVEL' WHERE name = 'odd'")
        session.sql("CREATE TABLE other(a)")
        session.script(
            "BEGIN; INSERT INTO odd VALUES(1); INSERT INTO plain VALUES(2); COMMIT"
        )
        session.sql("INSERT INTO plain VALUES(3)")
        gap, *rows = lines.read(node)[-3:]
        self.assertEqual((gap["op"], gap["source"]["table"]), ("gap", "odd"))
        self.assertNotIn("since", gap["source"])
        self.assertEqual(gap["source"]["txid"], rows[0]["source"]["txid"])
        self.assertEqual([e["after"] for e in rows], [{"a": 2}, {"a": 3}])
        self.assertIn("cannot parse the CREATE statement: odd", warnings(node))

    @unittest.skipUnless(marmot.MODULES.exists(), "run scripts/get/python-modules")
    def test_an_encrypted_database_commits_and_has_only_gaps(self):
        cluster = self.cluster(2, start=False)
        for node in cluster.nodes:
            self.start(node)
        for node in cluster.nodes:
            node.wait_ready()

        def run(node, script):
            script = (
                "PRAGMA cipher_plaintext_header_size = 32;"
                f"PRAGMA busy_timeout = 20000; {script}"
            )
            command = [marmot.PYTHON, "-c", CIPHER, node.path(), script]
            return marmot.run(command, True).stdout

        insert = "INSERT INTO t VALUES(randomblob(3000));" * 20
        count = "SELECT count(*) FROM t"
        self.assertEqual(run(cluster[1], f"CREATE TABLE t(a); {insert}{count}"), "[(20,)]\n")
        self.assertTrue(eventually(lambda: run(cluster[2], count) == "[(20,)]\n"))
        self.assertEqual(run(cluster[2], insert + count), "[(40,)]\n")
        self.assertEqual({e["op"] for e in lines.read(cluster[2])}, {"gap"})
