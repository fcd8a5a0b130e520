"""Restores of databases that were renamed, replaced and dropped."""

import pathlib
import shutil
import time

import drill
import marmot
from archive_renames import NAMES, BurstCase, RenameCase, RestartCase

import pane
from archive import state

THERE_AND_BACK = ("a.db", "b.db"), ("b.db", "a.db")


class Generated(RenameCase):
    """long_archive_renames.py runs more seeds."""


drill.add_seeds(Generated, [8])


class Bursts(BurstCase):
    """long_archive_renames.py runs more seeds."""


drill.add_seeds(Bursts, [0])


class Directed(RenameCase):
    def assert_has_every_state(self, name):
        for at, values in self.moments.items():
            for then in values.keys() & NAMES:
                self.assertEqual(self.text("-at", at, name=name), values[then])

    def test_a_name_has_the_states_from_all_names_in_between(self):
        self.write_and_move(*THERE_AND_BACK, ("a.db", "c.db"), ("c.db", "a.db"))
        self.assert_exact()
        self.assert_has_every_state("a.db")

    def test_a_database_that_took_the_name_later_is_not_restored(self):
        self.append("c.db")
        self.write_and_move(("a.db", "b.db"))
        self.append("b.db")
        at, expected = max(self.moments), self.values["b.db"]
        self.write_and_move(("c.db", "a.db"), ("a.db", "c.db"), ("b.db", "a.db"))
        self.assert_exact()
        self.assert_follows_each_database()
        self.command("restore", "a.db", self.url, "-at", at, node=self.node)
        self.assert_values(self.node, "a.db", expected)

    def test_a_txid_is_found_under_every_earlier_name(self):
        states = {}
        for old, new in *THERE_AND_BACK, ("a.db", "c.db"):
            for _ in range(2):
                self.append(old)
                states[self.flush(self.node, old)] = self.values[old]
            self.move(old, new)
            for txid, values in states.items():
                self.assertEqual(self.restore_one(new, "-txid", str(txid)), values)

    def test_another_name_in_the_url_gives_the_same_rows_live_as_in_a_file(self):
        self.write_and_move(("a.db", "b.db"))
        self.append("a.db")
        at = "-at", max(self.moments)
        self.command("restore", "b.db", f"{self.url}/a.db", *at, node=self.node)
        self.assert_values(self.node, "b.db", self.text(*at))

    def test_a_restore_from_an_earlier_history_can_be_undone(self):
        self.append("a.db")
        at, before = max(self.moments), self.values["a.db"]
        self.drop("a.db")
        self.append("a.db")
        said = self.command("restore", "a.db", self.url, "-at", at, node=self.node)
        self.assert_values(self.node, "a.db", before)
        _, found, undo = said.partition("to undo this, run: marmot ")
        self.assertTrue(found, said)
        self.command(*undo.splitlines()[0].split(), node=self.node)
        self.assert_values(self.node, "a.db", self.values["a.db"])

    def test_a_restore_by_a_former_name_warns(self):
        self.write_and_move(("a.db", "b.db"))
        flags = "-o", self.folder / "out", f"{self.url}/a.db"
        done = marmot.run([marmot.MARMOT, "restore", *flags], env=self.env)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertRegex(done.stdout, "warning: .* was renamed to b.db")

    def test_a_failure_among_all_databases_names_the_database(self):
        for path in self.objects("other.db/*/ltx/*/*.ltx"):
            path.write_bytes(b"")
        self.assertIn("marmot: other.db: ", self.restore_all(max(self.moments)))

    def test_a_recovery_needs_no_choice_after_a_history_in_between_expires(self):
        self.write_and_move(("a.db", "b.db"))
        self.append("a.db")
        history = state(self.node, "a.db")[0]["history"]
        self.drop("a.db")
        self.append("a.db")
        shutil.rmtree(*self.objects(f"a.db/{history}"))
        self.recover()

    def test_a_recovery_needs_no_choice_after_an_undone_swap(self):
        self.append("a.db")
        self.recover()
        self.write_and_move(("a.db", "b.db"), ("c.db", "a.db"), ("b.db", "a.db"))
        self.recover()
        self.assert_exact()

    @marmot.expensive
    def test_a_missing_or_empty_file_never_changes_a_result_silently(self):
        self.write_and_move(*THERE_AND_BACK)
        self.append("a.db")
        self.drop("a.db")
        self.node.stop()
        self.assert_exact()
        for path in self.objects("[ab].db/**/*"):
            is_file = path.is_file()
            with self.subTest(path=path), self.without(path):
                self.assert_never_silently_wrong()
                if is_file:
                    path.touch()
                    self.assert_never_silently_wrong()


class FasterThanUploads(RenameCase):
    def replace(self, value):
        self.add(self.node, "next.db", value)
        self.values["next.db"] = value
        self.move_file("next.db", "a.db")

    def test_a_recovery_restores_the_last_of_many_replacements(self):
        self.append("a.db")
        self.node.stop()
        self.node.start("-db-dir", self.node.folder / "data", "-archive-rate", 20)
        self.node.wait_ready()
        for value in "123456":
            self.replace(value)
        self.flush(self.node, "a.db")
        self.note_moment()
        self.recover()
        self.assert_exact()

    def test_a_replaced_database_is_kept_until_its_successor_is_archived(self):
        self.append("a.db")
        before = self.values["a.db"]
        with self.ending("a.db"):
            pathlib.Path(self.url, "next.db").touch()  # It makes the upload fail.
            self.add(self.node, "next.db", "1")
            self.node.wait_log("archive_failed db=next.db")
            self.replace("2")
        self.node.kill()
        self.values["a.db"] = before
        self.recover()
        self.assert_warns(self.node, "lacks the commits of a.db")

    def test_a_live_restore_says_that_another_database_has_the_name(self):
        self.append("a.db")
        at, then = max(self.moments.items())
        self.move("a.db", "b.db")
        self.append("a.db")
        said = self.command("restore", "-all", self.url, "-at", at, node=self.node)
        self.assertRegex(said, "another database has taken the name a.db.*is now b.db")
        self.assertEqual(said.count("another database"), 1)
        self.assert_values(self.node, "a.db", then["a.db"])

    def test_a_rename_uploads_no_file(self):
        files = self.objects("**/*.ltx")
        self.move("other.db", "a.db")
        self.recover()
        self.assertEqual(self.objects("**/*.ltx"), files)


class ExchangedNames(RenameCase):
    """marmot rename changes the names, and leaves the files where they are."""

    def setUp(self):
        super().setUp()
        self.append("a.db")
        self.append("b.db")
        for old, new in ("a.db", "c.db"), ("b.db", "a.db"), ("c.db", "b.db"):
            with self.ending(old):
                self.command("rename", old, new, node=self.node)
            self.flush(self.node, new)

    def test_a_live_restore_gives_each_file_its_own_rows(self):
        self.add(self.node, "a.db", "z")
        at = max(self.moments)
        self.command("restore", "-all", self.url, "-at", at, node=self.node)
        for name, values in self.values.items():
            self.assert_values(self.node, name, values)

    def test_a_recovery_gives_each_file_its_own_rows_and_name(self):
        self.note_moment()
        self.recover()
        paths = {d["name"]: d["path"] for d in pane.status(self.node)["databases"]}
        self.assertEqual(pathlib.Path(paths["a.db"]).name, "b.db")
        self.assertEqual(self.restore_all(max(self.moments)), self.values)


class UndoneSwap(RenameCase):
    """Another database has the name for a moment, while the archive is away."""

    def setUp(self):
        super().setUp()
        self.append("a.db")
        archive = pathlib.Path(self.url)
        with self.without(archive):
            self.move_file("a.db", "b.db")
            self.add(self.node, "a.db", "0")
            self.move_file("b.db", "a.db")
        self.flush(self.node, "a.db")
        self.note_moment()

    def test_a_recovery_restores_the_database(self):
        self.recover()
        self.assert_exact()


class NameDuringOutage(RenameCase):
    def test_a_name_that_came_and_went_does_not_restore_another_database(self):
        with self.without(pathlib.Path(self.url)):
            self.add(self.node, "a.db", "0")
            self.note_moment()
            time.sleep(1)  # The index omits names that last less than a second.
            self.command("drop", "a.db", "-yes", node=self.node)
        at = [*self.moments][-1]
        self.move("other.db", "a.db")
        flags = "-o", self.output(), f"{self.url}/a.db", "-at", at
        said = self.command("restore", *flags, status=1)
        self.assertIn("dropped or renamed before an upload", said)
        self.assertEqual(self.restore_one("a.db"), self.values["a.db"])


class StopDuringOutage(RenameCase):
    def test_the_node_warns_only_if_a_rename_is_not_archived(self):
        warning = "stops before it has archived the last commits, drops or renames"
        self.move("other.db", "a.db")
        self.node.stop()
        self.assertNotIn(warning, self.node.log())
        self.start_site(self.nodes)
        self.append("a.db")
        with self.without(pathlib.Path(self.url)):
            self.move_file("a.db", "b.db")
            self.node.stop()
        self.assertIn(warning, self.node.log())


class RestartDuringOutage(RestartCase):
    def assert_archived(self):
        for name in self.values:
            self.flush(self.node, name)
        self.note_moment()
        self.nodes.stop()
        self.assert_exact()

    def drop_and_stop(self):
        self.append("a.db")
        with self.outage():
            self.command("drop", "a.db", "-yes", node=self.node)
            del self.values["a.db"]
            self.wait_noticed()
            self.node.stop()

    def test_a_drop_survives_a_stop(self):
        self.drop_and_stop()
        self.start_site(self.nodes)
        self.assert_archived()

    def test_renames_survive_crashes(self):
        self.append("a.db")
        self.append("c.db")
        with self.outage():
            for old, new in ("a.db", "b.db"), ("b.db", "c.db"):
                self.move_file(old, new)
                self.crash()
        self.assert_archived()

    def crash_after_a_moment(self):
        """Returns a time after the changes. The archive cannot date them."""
        self.note_moment()
        at, _ = self.moments.popitem()
        self.crash()
        return at

    def test_a_renamed_database_restores_to_a_time_before_the_crash(self):
        with self.outage():
            self.move_file("other.db", "a.db")
            self.assert_values(self.node, "a.db", self.values["a.db"])
            at = self.crash_after_a_moment()
        self.assert_archived()
        self.assertIn("the name a.db at an unrecorded time", self.restore_all(at))
        self.assertEqual(self.text("-at", at), self.values["a.db"])

    def test_a_reused_name_is_not_omitted_at_a_time_before_the_crash(self):
        self.append("a.db")
        for vacate in (
            lambda: self.command("drop", "a.db", "-yes", node=self.node),
            lambda: self.move_file("a.db", "b.db"),
        ):
            with self.outage():
                vacate()
                self.values["a.db"] = next(self.letters)
                self.add(self.node, "a.db", self.values["a.db"])
                at = self.crash_after_a_moment()
            for name in self.values:
                self.flush(self.node, name)
            self.assertIn("the name a.db at an unrecorded time", self.restore_all(at))
        self.assert_exact()

    def test_a_rename_back_survives_a_crash(self):
        self.append("a.db")
        with self.outage():
            for old, new in THERE_AND_BACK:
                self.move_file(old, new)
            self.crash()
        self.assert_archived()

    def test_a_returning_node_does_not_repeat_a_rename_that_was_undone(self):
        self.recover(3)
        self.append("a.db")
        absent = self.nodes[3]
        self.flush(absent, "a.db")
        with self.outage():
            self.move_file("a.db", "b.db")
            self.assert_values(absent, "b.db", self.values["b.db"])
            absent.kill()
        self.append("b.db")
        self.move("b.db", "a.db")
        absent.start("-db-dir", absent.folder / "data").wait_ready()
        self.assert_values(absent, "a.db", self.values["a.db"])
        self.flush(absent, "a.db")
        self.assert_archived()


class ManyRenames(RenameCase):
    def test_restores_follow_every_rename(self):
        for n in range(20):
            self.append(f"{n}.db")
            self.move_file(f"{n}.db", f"{n + 1}.db")
        self.flush(self.node, "20.db")
        at = sorted(self.moments)[1]
        self.assertEqual(self.text("-at", at, name="20.db"), self.moments[at]["0.db"])
        self.recover()
        self.append("new.db")  # It waits until every name has been considered.
        self.assertNotIn("not restored", str(pane.status(self.node)["health"]))
