"""A file that is moved onto the path while the node closes the database must
not receive the frames of the old WAL."""

import os
import signal

import marmot
from case import ROWS
from failpoints import ALL, FailCase

THEIRS = [("theirs", 1)]


class ClosingFile(FailCase):
    def setUp(self):
        super().setUp()
        self.nodes = self.fail_cluster()
        self.node = self.nodes[2]
        self.other = self.nodes.folder / "other.db"
        marmot.make_database(
            self.other, ROWS + ";INSERT INTO rows VALUES('theirs', 1)")
        self.closing = self.restart_with(self.node, "file.closing:1:pause")
        self.writes(self.nodes.session(1), "INSERT INTO rows VALUES('ours', 1)")
        self.assertSees(self.node, [("ours", 1)], ALL)

    def move_during_the_close(self):
        self.assertStops(self.node.process, self.node.env["MARMOT_FAIL"])
        os.replace(self.other, self.node.path())
        self.node.process.send_signal(signal.SIGCONT)

    def assert_saved(self):
        self.assertSees(self.node, [("ours", 1)], ALL)
        saved = self.node.folder.glob("main.db.before-marmot-*[0-9]")
        self.assertIn(THEIRS, [marmot.read_plain(path, ALL) for path in saved])

    def test_a_file_that_arrives_during_an_orderly_stop_is_saved(self):
        content = self.other.read_bytes()
        self.closing.on()
        self.node.process.terminate()
        self.move_during_the_close()
        self.assertEqual(self.node.process.wait(marmot.DEADLINE), 0)
        self.assertTrue((self.node.folder / "main.db").read_bytes() == content,
                        "the node wrote to the file")
        self.start_again(self.node)
        self.assert_saved()

    def test_a_file_that_arrives_at_the_end_of_an_install_is_saved(self):
        self.assertEqual(self.node.stop(), 0)
        marmot.make_database(self.node.path(),
                             "INSERT INTO rows VALUES('offline', 1)")
        applied = self.armed(self.node, "image.applied:1:pause")
        self.node.env = applied.environment()
        applied.on()
        self.node.start()
        self.move_during_the_close()
        # The node finds the file when it reopens the path, or later through its watch.
        self.node.wait_log(r"(?s) replaced db=main .* replaced db=main .*\bready db=main\b")
        self.assert_saved()
