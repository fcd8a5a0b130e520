"""Commands take a node by its host name, and remove asks before it hits a running node."""

import json
import os
import pty
import subprocess
import termios

import marmot
from case import ROWS
from members import FEW, MemberCase

import pane

ALL = dict.fromkeys((1, 2, 3), "voter")
QUESTION = r"^node 3 \(127\.0\.0\.3:\d+\) is running\. .*\? \[y/N\] "


class NodeArguments(MemberCase):
    def setUp(self):
        """Nodes 1 and 2 are on the host 127.0.0.1, and node 3 has its own."""
        self.hosts = self.cluster(3, flags=FEW, start=False)
        third = self.hosts[3]
        third.address = lambda: f"127.0.0.3:{third.port}"
        self.hosts.start()
        self.writes(self.hosts.session(1), ROWS)
        self.assertBecomes(self.connected, [True, True])

    def connected(self):
        return [peer["connected"] for peer in pane.status(self.hosts[1])["peers"][1:]]

    def command(self, *words):
        done = pane.command(*words, node=self.hosts[1])
        return done.returncode, done.stdout

    def remove_on_terminal(self, typed, *flags):
        """Returns the exit status, and what the command has shown on the terminal."""
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        modes = termios.tcgetattr(terminal)
        modes[3] &= ~termios.ECHO
        termios.tcsetattr(terminal, termios.TCSANOW, modes)
        os.write(keyboard, typed)
        words = marmot.MARMOT, "remove", "127.0.0.3", "-pane", f"localhost:{self.hosts[1].pane}"
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), terminal)
        done = subprocess.run([*words, *flags], **streams, timeout=90, check=False)
        os.write(terminal, b"\0")
        shown = b""
        while not shown.endswith(b"\0"):
            shown += os.read(keyboard, 4096)
        return done.returncode, shown.decode()

    def assertRemoved(self, result):
        self.assertEqual(result[0], 0, result[1])
        self.assertRegex(result[1], r"node 3 \(127\.0\.0\.3:\d+\) is no longer a member")
        self.assertMembers(self.hosts[1], {1: "voter", 2: "voter"})

    def assertRemovedWithoutQuestion(self, result):
        self.assertRemoved(result)
        self.assertNotIn("[y/N]", result[1])

    def test_every_command_takes_a_host_and_refuses_an_ambiguous_one(self):
        path = self.hosts[3].path()
        program = marmot.spawn([marmot.MARMOT, "run", "-singleton", path, "--", "sleep", "999"])
        self.addCleanup(program.wait)
        self.addCleanup(program.terminate)
        self.assertBecomes(
            lambda: [one["running"] for one in pane.status(self.hosts[1])["singletons"]], [True]
        )
        commands = ["switchover", "main"], ["move", "0"], ["demote"], ["promote"], ["remove"]
        for words in commands:
            for name in "127.0.0.1", "localhost":
                status, said = self.command(*words, name)
                self.assertEqual(status, 1, said)
                self.assertRegex(said, "matches several nodes: node 1 .*, node 2 ")
        self.assertEqual(self.members(self.hosts[1]), ALL)
        for words in commands:
            status, said = self.command(*words, "127.0.0.3")
            self.assertEqual(status, 0, said)
            self.assertIn("node 3 (127.0.0.3:", said)
            program.terminate()
            program.wait()
        described = json.loads(pane.command("help", "-json").stdout)["commands"]
        with_node = [one["name"] for one in described if "NODE" in one["arguments"]]
        self.assertCountEqual(with_node, [words[0] for words in commands])

    def test_the_commands_of_applications_check_the_name(self):
        for command in "stop", "resume", "drill":
            status, said = self.command(command, "a b")
            self.assertEqual(status, 2, said)
            self.assertIn("a b is not the name of an application", said)
            self.assertEqual(self.command(command, "unknown")[0], 1)

    def test_on_a_terminal_only_yes_removes_a_running_node(self):
        for typed in b"n\n", b"\n", b"yikes\n", b"\x04":
            status, shown = self.remove_on_terminal(typed)
            self.assertEqual(status, 1)
            self.assertRegex(shown, f"{QUESTION}.*was not removed")
            self.assertEqual(self.members(self.hosts[1]), ALL)
        result = self.remove_on_terminal(b"y\n")
        self.assertRegex(result[1], QUESTION)
        self.assertRemoved(result)

    def test_the_flag_yes_skips_the_question(self):
        self.assertRemovedWithoutQuestion(self.remove_on_terminal(b"n\n", "-yes"))

    def test_a_stopped_node_needs_no_question(self):
        self.hosts[3].stop()
        self.assertBecomes(self.connected, [True, False])
        self.assertRemovedWithoutQuestion(self.remove_on_terminal(b"n\n"))

    def test_a_script_is_not_asked(self):
        self.assertRemovedWithoutQuestion(self.command("remove", "127.0.0.3"))
