"""An upgrade of `-files` from 1.0.0, which kept its state inside the directory."""


import marmot
from mirrored_files import FilesCase, start_node, tree


class Upgrade(FilesCase):
    def stop(self, app, node):
        supervisor = app.supervisors.pop(node)
        supervisor.process.terminate()
        supervisor.process.wait(marmot.DEADLINE)

    def write(self, app, name):
        (app.directory() / name).parent.mkdir(exist_ok=True)
        (app.directory() / name).write_text(name)
        for node in app.supervisors:
            self.assertArrives(app, node)

    @marmot.expensive
    def test_the_state_is_converted_and_nothing_is_lost(self):
        cluster = self.cluster(3, databases=(), start=False, flags=["-db-subdirs"])
        first, second, third = cluster.nodes
        self.use_release(cluster.nodes, marmot.release("1.0.0"))
        for node in [start_node(node) for node in cluster.nodes]:
            node.wait_ready()
        app = self.running(cluster)
        self.write(app, "d/key")
        (app.directory(second) / "d/own").write_text("saved by 1.0.0")
        old = app.directory(second) / ".marmot-files"
        self.assertBecomes(lambda: len(list(old.glob("saved/*/d/own"))), 1)
        [saved] = [p.relative_to(old / "saved") for p in old.glob("saved/*/d/own")]

        self.stop(app, second)
        (app.directory() / "d/key").write_text("changed meanwhile")
        self.write(app, "d/from-old")

        # Version 1.0.0 leaves out an SQLite file, and keeps an edit after a stop.
        marmot.make_database(app.directory() / "map.gpkg", "CREATE TABLE t(a)", "delete")
        app.directory().chmod(0o2751)
        for node in third, first:
            self.stop(app, node)
        (app.directory() / "d/key").write_text("edited after the stop")
        expected = tree(app.directory())
        cluster.stop()
        self.use_release(cluster.nodes)
        for node in cluster.nodes:
            start_node(node)
        app.start(first.wait_ready())
        self.assertEqual(app.wait_for_start(), expected)
        app.start(second, third)
        for node in second, third:
            self.assertArrives(app, node)
            self.assertBecomes(lambda n=node: app.directory(n).stat().st_mode & 0o7777, 0o2751)
        self.assertEqual((app.saved(second) / saved).read_text(), "saved by 1.0.0")
        self.assertVerdict(second, "healthy", f"{app.saved(second)} has files")
        for node in cluster.nodes:
            self.assertFalse((app.directory(node) / ".marmot-files").exists())
        for node in first, third:
            self.assertFalse(app.saved(node).exists())
        app.switch_to(second)
        self.write(app, "e/from-new")
