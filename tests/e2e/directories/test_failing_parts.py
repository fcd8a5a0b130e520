"""A path or a watch that fails is a condition, and the other databases keep working."""

import os
import pathlib
import unittest

import marmot
import skips
from case import ROWS, Case
from marmot import eventually
from singleton import Supervisor, role

import pane

COUNT = "SELECT count(*) FROM rows"
INSERT = "INSERT INTO rows VALUES(1, 1)"
# Permissions apply to root without these capabilities.
CAPABILITIES = "-dac_override,-dac_read_search"
UNPRIVILEGED = (
    [] if os.geteuid() else ["setpriv", "--bounding-set", CAPABILITIES, "--inh-caps", CAPABILITIES]
)


def conditions(node):
    found = pane.ask(node, "/health").json()["conditions"]
    return {one["name"]: " ".join(one["messages"]) for one in found}


class Parts(Case):
    injects_failures = True

    def assertReports(self, node, name, text):
        eventually(lambda: text in conditions(node).get(name, ""))
        self.assertIn(text, conditions(node).get(name, ""), conditions(node))

    def assertRecovers(self, node, name):
        self.assertBecomes(lambda: conditions(node).get(name), None)
        self.assertBecomes(lambda: pane.ask(node, "/health").status, 200)

    def insert(self, path):
        with marmot.Session(path) as session:
            self.writes(session, INSERT)

    def assertRows(self, path, count):
        self.assertBecomes(lambda: marmot.read_plain(path, COUNT), [(count,)])


class SecondService(Parts):
    """Each node has `main`, and `chat` in a directory of its own."""

    def chat(self, node):
        return node.folder / "chat" / "chat.db"

    def start(self, node):
        flags = "-db-path", f"chat={self.chat(node)}", "-db-dir", node.folder / "rest"
        return node.start_command([*UNPRIVILEGED, *node.command(*flags)])

    def begin(self, n, *flags):
        cluster = self.cluster(n, start=False, flags=("-shards", 2, *flags))
        for path in cluster[1].path(), self.chat(cluster[1]):
            marmot.make_database(path, ROWS)
        for node in cluster.nodes:
            self.chat(node).parent.mkdir(exist_ok=True)
            node.spare_reserve()
            (node.folder / "rest").mkdir()
            self.start(node)
        for node in cluster.nodes:
            node.wait_log("ready db=chat")
            node.wait_log("ready db=main")
        return cluster

    def test_a_directory_becomes_inaccessible_and_the_node_restarts(self):
        node = self.begin(1)[1]
        self.insert(self.chat(node))
        self.chat(node).parent.chmod(0)
        self.assertReports(node, "locked", "database chat")
        self.insert(node.path())
        self.assertEqual(node.stop(), 0)

        self.start(node).wait_ready()
        self.assertReports(node, "locked", "database chat cannot be attached")
        self.assertEqual(pane.ask(node, "/health?check=reads").status, 503)
        self.insert(node.path())
        self.chat(node).parent.chmod(0o700)
        self.assertRecovers(node, "locked")
        self.insert(self.chat(node))
        self.assertRows(self.chat(node), 2)
        self.assertEqual(list((node.folder / "rest").glob("chat*")), [])

    def test_a_copy_that_fell_behind_while_inaccessible_is_not_replaced(self):
        cluster = self.begin(3, "-max-log-entries", 20)
        first, _, node = cluster.nodes
        self.insert(self.chat(first))
        self.assertRows(self.chat(node), 1)
        self.chat(node).parent.chmod(0)
        self.assertReports(node, "locked", "database chat")
        self.insert(self.chat(first))
        node.stop()
        self.start(node).wait_ready()
        with marmot.Session(self.chat(first)) as session:
            for _ in range(50):
                self.writes(session, INSERT)
        self.wait_compacted(cluster, [node])
        self.chat(node).parent.chmod(0o700)
        self.assertRecovers(node, "locked")
        self.assertRows(self.chat(node), 52)
        self.assertEqual(list(self.chat(node).parent.glob("*before-marmot*")), [])

    def test_an_unwritable_file_does_not_delay_the_start(self):
        node = self.begin(1)[1]
        node.stop()
        self.chat(node).chmod(0)
        self.start(node).wait_ready()
        self.assertReports(node, "locked", "may not write")
        self.insert(node.path())
        self.chat(node).chmod(0o600)
        self.assertRecovers(node, "locked")
        self.insert(self.chat(node))

    def test_a_wrong_file_is_refused_until_it_is_moved_away(self):
        cluster = self.begin(1)
        node = cluster.add(2, [cluster[1]])
        marmot.make_database(self.chat(node), "CREATE TABLE other(a); INSERT INTO other VALUES(1)")
        self.start(node).wait_ready()
        self.assertReports(node, "locked", "another database than the cluster's")
        self.insert(node.path())
        self.chat(node).rename(node.folder / "other")
        self.assertRecovers(node, "locked")
        self.assertRows(self.chat(node), 0)

    def unmount(self, node):
        """Restarts the node without the directory. Returns a function that mounts it."""
        directory = self.chat(node).parent
        node.stop()
        away = directory.rename(node.folder / "away")
        self.start(node).wait_ready()
        self.assertReports(node, "locked", "database chat cannot be attached")
        return lambda: away.rename(directory)

    def test_a_late_disk_gets_the_commits_and_the_new_name(self):
        first, _, late = self.begin(3).nodes
        mount = self.unmount(late)
        self.assertEqual(pane.command("rename", "chat", "talk", node=first).returncode, 0)
        self.insert(self.chat(first))
        self.insert(late.path())
        mount()
        self.assertRecovers(late, "locked")
        self.assertRows(self.chat(late), 1)
        paths = {db["name"]: db["path"] for db in pane.status(late)["databases"]}
        self.assertEqual(paths, {"main": late.path(), "talk": str(self.chat(late))})

    def test_a_late_disk_does_not_bring_a_dropped_database_back(self):
        first, _, late = self.begin(3).nodes
        mount = self.unmount(late)
        self.assertEqual(pane.command("drop", "-yes", "chat", node=first).returncode, 0)
        mount()
        self.assertTrue(eventually(lambda: list(self.chat(late).parent.glob("*.dropped-*"))))
        self.assertRecovers(late, "locked")
        self.assertFalse(self.chat(first).exists())

    def test_a_singleton_does_not_start_beside_an_unattached_database(self):
        node = self.begin(1)[1]
        mount = self.unmount(node)
        supervisor = Supervisor(node, "sleep", 600)
        self.addCleanup(supervisor.kill)
        self.assertTrue(eventually(lambda: "not fit: database chat" in supervisor.log()))
        mount()
        self.assertBecomes(lambda: role(node)["code"], 200)

    def test_a_path_that_never_had_a_database_keeps_no_singleton_waiting(self):
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), ROWS)
        (node.folder / "rest").mkdir()
        self.start(node).wait_ready()
        self.assertReports(node, "locked", "database chat cannot be attached")
        supervisor = Supervisor(node, "sleep", 600)
        self.addCleanup(supervisor.kill)
        self.assertBecomes(lambda: role(node)["code"], 200)


class Directories(Parts):
    def test_a_rename_whose_wal_cannot_follow_is_undone_and_repeated(self):
        cluster = self.cluster(2, databases=(), start=False)
        near, far = (node.folder / "data" for node in cluster.nodes)
        for node, data in zip(cluster.nodes, (near, far)):
            data.mkdir()
            node.start("-db-dir", data)
        for node in cluster.nodes:
            node.wait_ready()
        for name in "old", "other":
            with marmot.Session(str(near / f"{name}.db")) as session:
                self.writes(session, ROWS)
            self.assertRows(far / f"{name}.db", 0)
        (far / "new.db-shm").mkdir()
        with marmot.Session(str(far / "old.db")) as session:
            self.writes(session, INSERT)
            marmot.run(["mv", near / "old.db", near / "new.db"], preload=True)
            self.assertReports(cluster[2], "locked", "cannot rename")
            self.insert(far / "other.db")
            (far / "new.db-shm").rmdir()
            self.assertRecovers(cluster[2], "locked")
        self.insert(far / "new.db")
        self.assertRows(near / "new.db", 2)

    def test_a_db_dir_that_is_mounted_late_is_opened(self):
        cluster = self.cluster(3, start=False, flags=("-shards", 2))
        first, _, late = cluster.nodes
        marmot.make_database(first.path(), ROWS)
        for name in "kept.db", "dropped.db":
            marmot.make_database(first.folder / "dir" / name, ROWS)
        for node in cluster.nodes:
            (node.folder / "dir").mkdir(exist_ok=True)
            node.start("-db-dir", node.folder / "dir")
        for name in "main", "kept.db", "dropped.db":
            late.wait_log(f"ready db={name}")
        late.stop()
        directory = late.folder / "dir"
        away = directory.rename(late.folder / "away")
        late.start("-db-dir", directory).wait_ready()
        self.assertReports(late, "locked", "Mount its disk")
        self.insert(late.path())
        self.insert(first.folder / "dir/kept.db")
        self.assertEqual(pane.command("drop", "-yes", "dropped.db", node=first).returncode, 0)
        self.assertFalse(directory.exists())

        away.rename(directory)
        self.assertRecovers(late, "locked")
        self.assertRows(directory / "kept.db", 1)
        self.assertTrue(eventually(lambda: list(directory.glob("dropped.db.dropped-*"))))
        with marmot.Session(directory / "new.db") as session:
            self.writes(session, ROWS)
        first.wait_log("ready db=new.db")

    def test_an_unusable_directory_of_changes_degrades_the_node(self):
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), ROWS)
        changes = node.folder / "changes"
        changes.touch()
        node.start("-changes", changes).wait_ready()
        self.assertReports(node, "changes-failing", str(changes))
        self.insert(node.path())
        changes.unlink()
        self.assertRecovers(node, "changes-failing")

        def has_events():
            self.insert(node.path())
            return '"op":"c"' in pane.command("changes", "main", node=node).stdout

        self.assertTrue(eventually(has_events))


class Watches(Parts):
    """The node runs in a user namespace, which has its own limits."""

    def count_watches(self, node):
        files = pathlib.Path(f"/proc/{node.process.pid}/fdinfo").iterdir()
        try:
            return sum(file.read_text().count("inotify wd:") for file in files)
        except FileNotFoundError:
            return None

    def check(self, limit):
        if skips.no_user_namespaces():
            self.skipTest("users may not create namespaces")
        node = self.cluster(1, databases=(), start=False)[1]
        path, file = node.folder / "dir/a.db", f"/proc/sys/user/{limit}"
        marmot.make_database(path, ROWS)
        node.spare_reserve()
        limited = "unshare", "-Ur", "sh", "-ec", f'echo 0 > {file}; exec "$@"', "sh"
        command = node.command("-db-dir", path.parent, "-read-your-writes=auto")
        node.start_command([*limited, *command]).wait_ready()
        self.assertReports(node, "not-watched", f"{path.parent}, so")
        self.assertReports(node, "not-watched", f"{path}, so")
        marmot.make_database(path.parent / "b.db", ROWS)
        node.wait_log("ready db=b.db")
        self.insert(path)

        inside = "nsenter", "-U", "--preserve-credentials", "-t", node.process.pid
        self.assertEqual(marmot.run([*inside, "sh", "-c", f"echo 9 > {file}"]).returncode, 0)
        self.assertRecovers(node, "not-watched")
        # The directory is watched twice, and the unused database once.
        self.assertTrue(eventually(lambda: (self.count_watches(node) or 0) >= 3))

    def test_no_watch_is_left(self):
        self.check("max_inotify_watches")

    def test_no_instance_is_left(self):
        self.check("max_inotify_instances")


if __name__ == "__main__":
    unittest.main()
