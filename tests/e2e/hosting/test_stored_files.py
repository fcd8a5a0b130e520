"""The node records samples of the files that a connected application writes."""

import pathlib
import tempfile
import uuid

import marmot
from connected import WITHOUT_LIBRARY, Connected

PROGRAM = """import os, sys
os.chdir(sys.argv[1])
for name in "sessions/a", "app.log", "mirrored/a", "app.pid":
    open(name, "w").close()
open("read")
open("a/relative", "w").close()
open("link/behind", "w").close()
os.close(os.open("b/exclusive", os.O_WRONLY | os.O_CREAT | os.O_EXCL))
os.close(os.open("below", os.O_WRONLY | os.O_CREAT, dir_fd=os.open("c", os.O_RDONLY)))
open("shortcut", "w").close()
os.link("read", "linked")
os.link("read", "c/linked", follow_symlinks=False)
os.rename("sessions/a", "d/renamed")
"""


class Samples(Connected):
    def make_tree(self, name):
        """The library ignores /tmp."""
        made = self.enterContext(tempfile.TemporaryDirectory(name, "marmot-", pathlib.Path.home()))
        top = pathlib.Path(made).resolve()
        for directory in *"abcd", "sessions", "disk", "mirrored/.marmot-files":
            (top / directory).mkdir(parents=True)
        (top / "read").touch()
        (top / "disk/target").touch()
        (top / "shortcut").symlink_to("disk/target")
        (top / "link").symlink_to("disk")
        return top

    def samples(self, top):
        record = self.node.raft / "stored-files"
        paths = record.read_bytes().decode().split("\0") if record.exists() else []
        return {path.removeprefix(f"{top}/") for path in paths if path.startswith(f"{top}/")}

    def test_written_files_are_sampled_with_and_without_the_library(self):
        expected = {"a/relative", "disk/behind", "b/exclusive", "c/below", "d/renamed"}
        expected |= {"sessions/a", "disk/target", "linked", "c/linked"}
        for name, words in ("preloaded", []), ("supervised", WITHOUT_LIBRARY):
            # A hash of the path chooses the slot, so a sample can displace another one.
            for _ in range(4):
                top = self.make_tree(name)
                command = marmot.MARMOT, "run", "--", *words, marmot.PYTHON, "-SB", "-c", PROGRAM, top
                marmot.run(command, env=self.env).check_returncode()
                self.assertBecomes(lambda top=top: "d/renamed" in self.samples(top), True)
                self.assertLessEqual(self.samples(top), expected)
                if self.samples(top) == expected:
                    break
            self.assertEqual(self.samples(top), expected)

    def test_a_sample_of_a_singleton_is_marked(self):
        top = self.make_tree("marked")
        for mark, env in (b"\0", {}), (b"\1", {"MARMOT_SINGLETON": f"1:{uuid.uuid4()}"}):
            for name, words in ("preloaded", []), ("supervised", WITHOUT_LIBRARY):
                path = top / f"a/{name}{len(env)}"
                command = marmot.MARMOT, "run", "--", *words, "cp", top / "read", path
                marmot.run(command, env=self.env | env).check_returncode()
                self.assertBecomes(lambda path=path: f"a/{path.name}" in self.samples(top), True)
                self.assertIn(bytes(path) + b"\0" + mark, (self.node.raft / "stored-files").read_bytes())

    def test_a_busy_cache_does_not_hide_an_upload(self):
        top = self.make_tree("busy")
        script = "for n in $(seq 600); do mkdir -p cache/$n; : >cache/$n/page; done; : >disk/upload"
        marmot.run([marmot.MARMOT, "run", "--", "sh", "-c", f"cd {top}; {script}"], env=self.env).check_returncode()
        self.assertBecomes(lambda: "disk/upload" in self.samples(top), True)
