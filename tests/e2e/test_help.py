"""What the program says of itself, and the pages that are made of it."""

import json
import re
import shlex

import marmot
import names
from case import Case

COMPLETE = """. cli/marmot.bash
marmot() {{ "$MARMOT" "$@"; }}
COMP_WORDS=({}) COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
_marmot
echo "${{COMPREPLY[@]}}"
"""


def printed(*args):
    done = marmot.run([marmot.MARMOT, *args])
    if done.returncode != 0:
        raise AssertionError(done.stdout)
    return done.stdout


class Help(Case):
    def test_the_pages_say_what_the_program_says(self):
        done = marmot.run([marmot.ROOT / "scripts/reference", "-check", marmot.MARMOT])
        self.assertEqual((done.returncode, done.stdout), (0, ""))

    def test_every_command_is_there_and_explained(self):
        known = json.loads(printed("help", "-json"))
        page = printed("help", "-all")
        for command in known["commands"]:
            name = command["name"]
            self.assertIn(f"\n  {name}", page)
            # tests/unit/node/test_command_lines.c parses the examples.
            example = f"example: marmot {name} {command['example']}".strip()
            self.assertRegex(printed("help", name), rf"^{re.escape(example)}\nusage: +marmot {name}")
            self.assertEqual(printed(name, "-help"), printed("help", name))
        for flag in known["flags"] + known["command_flags"]:
            self.assertRegex(page, rf"\n  -{flag['name']}\s")

    def test_the_overview_fits_a_screen_and_omits_only_internal_commands(self):
        page, bare = printed("help"), marmot.run([marmot.MARMOT])
        self.assertEqual((bare.returncode, bare.stdout), (2, page))
        self.assertEqual([printed(flag) for flag in ("-help", "--help", "-h")], [page] * 3)
        self.assertLessEqual(len(page.splitlines()), 50)
        self.assertLess(max(map(len, page.splitlines())), 80)
        tasks, others, _ = re.split(r"Other commands:|\n\n(?=marmot help)", page)
        listed = re.findall(r"(?m)^  (\S+)", tasks) + others.replace(",", " ").split()
        known = [command["name"] for command in json.loads(printed("help", "-json"))["commands"]]
        self.assertCountEqual([*listed, "scaler", "companion", "compose-unit"], known)
        for name in "drill", "doctor", "follow", "follow-token":
            self.assertIn(f"\n  {name} ", tasks)

    def test_import_names_the_route_from_an_archive(self):
        self.assertIn("marmot restore -o FILE URL/DB", " ".join(printed("help", "import").split()))

    def test_help_node_lists_the_flags_of_a_node(self):
        flags = [flag["name"] for flag in json.loads(printed("help", "-json"))["flags"]]
        self.assertEqual(re.findall(r"(?m)^  -(\S+)", printed("help", "node")), flags)

    def test_make_help_names_only_targets_in_groups(self):
        make = "make", "--no-print-directory", "-C", marmot.ROOT
        *groups, _ = marmot.run([*make, "help"]).stdout.strip().split("\n\n")
        rules = marmot.run([*make, "-npq", "help"]).stdout
        targets = set(re.findall(r"(?m)^([\w.-]+):", rules))
        self.assertGreater(len(groups), 1)
        for group in groups:
            self.assertRegex(group, r"^\w.*:(\n  .*)+$")
            named = " ".join(re.findall(r"(?m)^  (\S+(?: \S+)*)", group)).split()
            self.assertEqual(set(named) - targets, set())

    def test_help_describes_every_flag(self):
        known = json.loads(printed("help", "-json"))
        for flag in known["flags"] + known["command_flags"]:
            if flag["name"] not in ("json", "help"):
                word = "all" if flag["name"] == "all" else "-" + flag["name"]
                text = " ".join(printed("help", word).split())
                self.assertIn(f": -{flag['name']} ", text)
                self.assertIn(" ".join(flag["more"].split()), text)
        self.assertEqual(printed("help", "peers"), printed("help", "--peers"))
        self.assertEqual(marmot.run([marmot.MARMOT, "help", "-exe"]).returncode, 2)

    def test_help_lists_only_the_flags_that_a_command_uses(self):
        self.assertIn("-keep cluster|local", printed("help", "connect"))
        self.assertNotIn("-keep", printed("help", "status"))
        self.assertIn("[connect]", printed("help", "-keep"))

    def test_the_code_asks_for_exactly_the_flags_of_the_table(self):
        rows = {flag["name"] for flag in json.loads(printed("help", "-json"))["command_flags"]}
        code = names.sources("cli") + names.sources("node")
        asked = set(re.findall(r'(?:call_has|call_value|take_port)\([\w>&.-]+,\s*"([^"]*)"', code))
        indirect = {"local", "help", "test-commit"}
        indirect |= {"files", "files-exclude", "files-db", "files-wait"}
        self.assertEqual(asked | indirect, rows)

    def test_a_flag_of_another_command_is_refused(self):
        pane = "-pane", f"localhost:{self.rows_cluster(1)[1].pane}"
        done = marmot.run([marmot.MARMOT, "verify", "-at", "1 hour ago", *pane])
        self.assertEqual(done.returncode, 2)
        self.assertIn("-at is not a flag of this command", done.stdout)
        done = marmot.run([marmot.MARMOT, "drop", "-yes", "-dry-run", "main", *pane])
        self.assertEqual(done.returncode, 2)
        self.assertIn("see marmot help drop", done.stdout)
        self.assertIn("main", printed("list", *pane))

    def test_the_example_of_a_node_works(self):
        node = self.cluster(1, start=False)[1]
        example = re.match(r"example: marmot (.*)", printed("help", "node"))[1]
        script = f"""cd {node.folder} && echo 'CREATE TABLE t(a); PRAGMA marmot_status' |
            {marmot.MARMOT} {example} -bind {node.address()} -bind-pane none"""
        done = marmot.run(["sh", "-c", script])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertRegex(done.stdout, r"(?m)^node=1 ")

    def test_commands_take_the_path_of_a_database(self):
        node = self.rows_cluster(1)[1]
        (node.folder / "link").symlink_to(node.folder)
        path, copy = node.folder / "link/main.db", node.folder / "copy.db"
        pane = "-pane", f"localhost:{node.pane}"
        for command in "list", "verify":
            self.assertIn("main", printed(command, path, *pane))
        for command in "backup", "restore":
            self.assertIn("main", printed(command, path, copy, *pane))
        self.assertEqual(printed("status", path, *pane).count("\nmain "), 1)
        done = marmot.run([marmot.MARMOT, "drop", "-yes", copy, *pane])
        self.assertIn(f"no database at {copy}", done.stdout)
        printed("rename", path, "other", *pane)
        self.assertIn("other", printed("drop", "-yes", path, *pane))

    def test_the_version_in_every_way_to_ask(self):
        version = printed("version")
        self.assertRegex(version, r"^marmot \d+\.\d+\.\d+\+\d+\.\w+(\.modified)?\n$")
        self.assertEqual(version, printed("--version"))
        self.assertEqual(version, printed("-version"))

    def complete(self, *words):
        script = COMPLETE.format(" ".join(map(shlex.quote, ("marmot", *words))))
        done = marmot.run(
            ["bash", "-c", f"cd {marmot.ROOT} && {script}"],
            env={"MARMOT": marmot.MARMOT},
        )
        return done.stdout.split()

    def test_bash_completes_commands_and_flags(self):
        self.assertEqual(self.complete("sh"), ["shuffle", "shards"])
        self.assertEqual(self.complete("-secr"), ["-secret-file"])
        self.assertEqual(self.complete("-node-id", "1", "-db"),
                         ["-db-path", "-db-dir", "-db-subdirs", "-db-exclude"])
        self.assertEqual(self.complete("status", "-ti"), ["-timeout"])
        self.assertEqual(self.complete("connect", "-k"), ["-keep"])
        self.assertEqual(self.complete("status", "-k"), [])
        self.assertEqual(self.complete("help", "ver"), ["verify", "version"])
        self.assertEqual(self.complete("help", "no"), ["node"])
        self.assertEqual(self.complete("help", "-kee"), ["-keep"])
        self.assertEqual(self.complete("co"), ["connect"])
        self.assertEqual(self.complete("backup", "f"), [])
