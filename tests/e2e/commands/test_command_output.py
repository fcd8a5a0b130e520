"""Commands whose output cannot be written, or could control the terminal."""

import fcntl
import os
import shutil

import marmot
import skips
from case import Case

import pane


class Output(Case):
    def setUp(self):
        self.node = self.rows_cluster(1)[1]
        self.directory = self.node.folder / "output"
        self.directory.mkdir()

    def fails(self, script, message):
        done = marmot.run(
            ["sh", "-c", f"cd {self.directory} && {script}", marmot.MARMOT],
            env={"MARMOT_PANE": f"127.0.0.1:{self.node.pane}"},
        )
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn(message, done.stdout)
        self.assertEqual(list(self.directory.iterdir()), [])

    def test_a_lost_report_is_a_failure(self):
        for words in "status", "status -json", "list", "info":
            self.fails(f"$0 {words} >/dev/full", "the standard output")

    def test_a_backup_to_a_closed_output_is_a_failure(self):
        self.fails("$0 backup main - >&-", "the standard output is closed")

    def test_a_name_cannot_control_the_terminal(self):
        program = self.directory / "grün\x1b[2J\x9b"
        shutil.copy("/bin/true", program)
        escaped = r"grün\x1b[2J\u009b"
        for words in ["doctor", program], ["status", "-config", f"{program}\nforged"]:
            said = marmot.run([marmot.MARMOT, *words]).stdout
            self.assertIn(escaped, said)
            self.assertNotRegex(said, "[\x1b\x9b]|\nforged")

    def test_a_file_system_without_locks(self):
        if skips.static_node():
            self.skipTest("a static node ignores LD_PRELOAD")
        source, library = self.directory / "flock.c", self.directory / "flock.so"
        source.write_text("#include <errno.h>\nint flock() {errno = ENOLCK; return -1;}")
        built = marmot.run(["cc", "-shared", "-fPIC", "-o", library, source])
        self.assertEqual(built.returncode, 0, built.stdout)
        copy, part = self.directory / "copy", self.directory / "copy.part"
        part.write_text("another backup")
        env = {"LD_PRELOAD": library, "MARMOT_PANE": f"127.0.0.1:{self.node.pane}"}
        done = marmot.run([marmot.MARMOT, "backup", "main", copy], env=env)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(part.read_text(), "another backup")
        self.node.stop()
        self.node.env = {"LD_PRELOAD": library}
        self.node.start("-changes", self.directory).wait_ready()
        self.assertIn("changes_unlocked", self.node.log())

    def test_a_file_size_limit_is_reported(self):
        self.fails("ulimit -f 4 && $0 backup main copy", "File too large")

    def test_a_backup_reuses_only_an_abandoned_partial_file(self):
        copy, part = self.directory / "copy", self.directory / "copy.part"
        content = b"x" * 100_000
        part.write_bytes(content)
        with part.open() as running:
            fcntl.flock(running, fcntl.LOCK_EX)
            done = pane.command("backup", "main", copy, node=self.node)
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertEqual(part.read_bytes(), content)
        done = pane.command("backup", "main", copy, node=self.node)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(part.read_bytes(), content)
        copy.unlink()
        os.setxattr(part, "user.marmot.own", b"1")
        pane.command("backup", "main", copy, node=self.node).check_returncode()
        self.assertFalse(part.exists())
        self.assertLess(copy.stat().st_size, len(content))

    def test_a_stream_is_not_taken_for_a_file(self):
        self.fails("$0 backup main /dev/stdout", "not a regular file")
        done = pane.command("restore", "-o", "-", self.directory, node=self.node)
        self.assertEqual(done.returncode, 2, done.stdout)
        self.assertIn("the standard output", done.stdout)
