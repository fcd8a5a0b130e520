"""Shows that the checks of copies, the model, the archive, events and logs can fail."""

import pathlib
import random
import tempfile
import unittest

import marmot
import oracle_logs
import schema
from diary import Diary
from ledgers import Copy, Ledgers
from model import Model
from oracle_archive import missing_rows, wrong_identities
from oracle_changes import ChangesOracle

GAP = {"op": "gap", "source": {"since": 1}}


class DiaryCase(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.diary = Diary(self.directory / "diary")

    def assertFaults(self, *expected):
        faults = [finding.what for finding in self.diary.findings if finding.fails]
        self.assertEqual(faults, list(expected))


class Copies(DiaryCase):
    def setUp(self):
        super().setUp()
        self.ledgers = Ledgers(self.diary, self.directory)

    def learn(self, keys, then=""):
        """Learns a database with one row for each letter, after the statement `then`."""
        path = self.directory / f"{keys}.db"
        payments = [schema.payment(random.Random(1), key) for key in keys]
        script = ["PRAGMA synchronous=OFF", schema.create("one"), *payments, then]
        marmot.make_database(path, ";".join(script))
        self.ledgers.learn(path, "a test")

    def test_the_longest_ledger_is_kept(self):
        for keys in "ab", "abc", "a":
            self.learn(keys)
        self.assertFaults()
        self.assertEqual(self.ledgers.keys, {"one": ("a", "b", "c")})

    def test_two_copies_must_not_disagree(self):
        self.learn("abc")
        self.learn("ax")
        self.assertFaults("a ledger has forked")

    def test_balances_must_follow_from_the_ledger(self):
        self.learn("ab", then="UPDATE bank SET balance = 100")
        self.assertFaults("a copy is corrupt")

    def test_rows_must_be_consecutive(self):
        self.learn("ab", then="UPDATE ledger SET sequence = 3 WHERE sequence = 2")
        self.assertFaults("a copy is corrupt")

    def test_a_copy_must_be_a_database(self):
        path = self.directory / "garbage.db"
        path.write_bytes(b"x" * 4096)
        self.ledgers.learn(path, "a test")
        self.assertFaults("a copy is corrupt")


class Files(unittest.TestCase):
    def setUp(self):
        self.model = Model()
        self.model.apply({"t0.db": "one"})

    def differences(self, t0, t1):
        """Compares the model with two hosts on which the names have these identities."""
        found = {name: [None, None] for name in self.model.identities}
        found |= {"t0.db": t0, "t1.db": t1}
        self.model.resolve(found)
        return list(self.model.differences(found))

    def test_every_host_must_have_the_database(self):
        self.assertEqual(self.differences(["one", None], [None, None]), ["t0.db"])

    def test_an_unknown_rename_may_happen_or_not(self):
        self.model.doubt({"t0.db": None, "t1.db": "one"})
        self.assertEqual(self.differences(["one", "one"], [None, None]), [])
        self.assertEqual(self.differences([None, None], ["one", "one"]), [])
        self.assertEqual(self.model.ended, {})

    def test_an_unknown_rename_must_not_happen_in_part(self):
        self.model.doubt({"t0.db": None, "t1.db": "one"})
        self.assertEqual(self.differences([None, None], [None, None]), ["t0.db"])

    def test_an_unknown_delete_must_not_happen_after_the_cluster_has_settled(self):
        self.model.doubt({"t0.db": None})
        self.model.settle()
        self.assertEqual(self.differences([None, None], [None, None]), ["t0.db"])

    def test_a_replaced_database_has_ended(self):
        self.model.apply({"t0.db": "two"})
        self.assertEqual(list(self.model.ended), ["one"])


class Archive(unittest.TestCase):
    def test_missing_extra_and_other_databases_are_wrong(self):
        expected = {"same": "1", "missing": "2", "other": "3"}
        copies = {"same": Copy("1"), "other": Copy("4"), "extra": Copy("5")}
        wrong = wrong_identities(expected, copies)
        self.assertEqual(list(wrong), ["extra", "missing", "other"])

    def test_only_a_shorter_ledger_lacks_rows(self):
        short, long = {"db": Copy("1", ("a",))}, {"db": Copy("1", ("a", "b"))}
        self.assertEqual(missing_rows(short, long), {})
        self.assertEqual(missing_rows(long, short), {"db": "1 of 2 rows"})


def row(sequence, op="c"):
    after = {"sequence": sequence, "key": f"row{sequence}"}
    return {"op": op, "after": after, "source": {"table": "ledger"}}


class Changes(DiaryCase):
    def check(self, *events, keys=("row1", "row2", "row3")):
        oracle = ChangesOracle(self.diary)
        oracle.follow("db1", events, len(keys))
        oracle.check_committed(keys)

    def test_a_gap_excuses_missing_rows(self):
        self.check(row(1), GAP, row(3))
        self.assertFaults()

    def test_a_row_must_not_be_skipped(self):
        self.check(row(1), row(3))
        self.assertFaults("the change events are not the ledger")

    def test_a_row_must_not_be_updated(self):
        self.check(row(1), row(2, op="u"), row(3))
        self.assertFaults("the change events are not the ledger")

    def test_the_last_row_must_be_emitted(self):
        self.check(row(1), row(2))
        self.assertFaults("the change events end early")

    def test_an_emitted_row_must_have_committed(self):
        self.check(row(1), row(2), keys=("row1", "another"))
        self.assertFaults("a change event has no commit")

    def test_gaps_alone_do_not_pass(self):
        self.check(GAP)
        self.assertFaults("no host emitted a change event")


class Logs(DiaryCase):
    def check(self, line):
        self.diary.report(oracle_logs.check("db1", f"12:00:00.000 {line}\n"))

    def test_a_suspicion_is_a_fault(self):
        self.check("W unknown_state db=t1.db path=/t1.db: the file was written")
        self.assertFaults("a node suspects damage")

    def test_a_failed_assertion_is_a_fault(self):
        self.check("E assertion_failed file=a.c line=1")
        self.assertFaults("a node logged a bug")

    def test_only_the_name_of_an_event_counts(self):
        self.check('I verified db=t1.db why="no damaged pages"')
        self.assertFaults()
