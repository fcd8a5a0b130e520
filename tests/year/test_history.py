"""Shows that each oracle of oracle_history.py can fail, and what it must tolerate.

Every test begins with a correct history, and changes or adds a few records.
"""

import unittest

import oracle_history
import schema
from operation import MARMOT_IOERR_UNKNOWN, OK, REFUSED, UNKNOWN, Operation
from oracle_history import COMMITS_MIN, Backup

ROWS = 60  # Row n of the main database is acknowledged at time n + 0.5.
SETTLED_AT = 100
LATE = SETTLED_AT + 1
BUSY = {"outcome": REFUSED, "code": 5, "error": "database is locked"}


def state(sequence, identity="main"):
    """Returns what a correct read sees after the commit `sequence`."""
    key = f"row{sequence}" if sequence else ""
    return schema.State(identity, sequence, key, schema.TOTAL, sequence)


class HistoryCase(unittest.TestCase):
    def setUp(self):
        self.ledger = [f"row{n}" for n in range(1, ROWS + 1)]
        self.operations, self.backups, self.ended = [], [], {}
        self.kinds, self.settled_at = ["shared"], SETTLED_AT
        for n, key in enumerate(self.ledger, 1):
            self.add("immediate", n, key=key, saw=state(n - 1), wrote=("main", n))

    def add(self, action, began, **fields):
        """Adds an operation. By default it succeeds, on a connection of its own."""
        key = f"other{len(self.operations)}"
        defaults = {"key": key, "connection": key, "host": "db1", "kind": "shared"}
        defaults |= {"database": schema.MAIN, "ended": began + 0.5, "outcome": OK}
        self.operations.append(
            Operation(action=action, began=began, **defaults | fields)
        )

    def assertFinds(self, *expected):
        """The records pass through their file format, as those of a real run do."""
        history = oracle_history.History(
            operations=[Operation.decode(op.encode()) for op in self.operations],
            ledgers={"main": self.ledger},
            ended=self.ended,
            backups=self.backups,
            kinds=self.kinds,
            settled_at=self.settled_at,
        )
        findings = oracle_history.check(history)
        self.assertEqual([f.what for f in findings if f.fails], list(expected))


class Commits(HistoryCase):
    def test_a_correct_history_passes(self):
        self.assertFinds()

    def test_a_missing_last_commit_is_lost(self):
        self.ledger.pop()
        self.assertFinds("an acknowledged commit is lost")

    def test_a_commit_whose_row_has_another_key_is_lost(self):
        self.ledger[-1] = "another"
        self.assertFinds("an acknowledged commit is lost")

    def test_a_deleted_database_must_have_saved_its_commits(self):
        self.ended["tenant"] = 20
        self.add("autocommit", 10, wrote=("tenant", 1))
        self.assertFinds("an acknowledged commit is in no saved copy")

    def test_a_commit_cannot_begin_after_its_database_has_ended(self):
        self.ended["main"] = ROWS - 0.1
        self.assertFinds("a commit went to a database that was gone")

    def test_a_commit_may_overlap_the_end_of_its_database(self):
        self.ended["main"] = ROWS + 0.1
        self.assertFinds()

    def test_a_refused_commit_must_be_absent(self):
        self.operations[-1].outcome = REFUSED
        self.assertFinds("a refused commit is present")

    def test_an_unknown_commit_may_be_present_or_absent(self):
        self.operations[-1].outcome = UNKNOWN
        self.operations[-1].code = MARMOT_IOERR_UNKNOWN
        self.assertFinds()
        self.ledger.pop()
        self.assertFinds()


class Errors(HistoryCase):
    def test_an_extended_corruption_code_is_found(self):
        self.add("read", 70, outcome=REFUSED, code=779, error="malformed")
        self.assertFinds("a program saw corruption")

    def test_a_duplicate_row_number_is_corruption(self):
        self.add("deferred", 70, outcome=REFUSED, code=1555, error="UNIQUE failed")
        self.assertFinds("a program saw corruption")

    def test_a_failed_quick_check_is_corruption(self):
        self.add("long_read", 70, saw=state(ROWS), quick_check="Page 3 is never used")
        self.assertFinds("a program saw corruption")

    def test_only_a_tenant_may_lack_its_tables(self):
        error = {"outcome": REFUSED, "code": 1, "error": "no such table: head"}
        self.add("read", 70, database="t1.db", **error)
        self.assertFinds()
        self.add("read", 70, **error)
        self.assertFinds("a program saw an empty database")


class Reads(HistoryCase):
    def test_a_wrong_total_is_a_mixed_state(self):
        self.add("read", 70, saw=state(ROWS)._replace(total=schema.TOTAL - 1))
        self.assertFinds("a read mixed two states")

    def test_a_ledger_behind_its_head_is_a_mixed_state(self):
        self.add("read", 70, saw=state(ROWS)._replace(last_row=ROWS - 1))
        self.assertFinds("a read mixed two states")

    def test_a_snapshot_must_not_change(self):
        self.add("long_read", 10, saw=state(9), saw_again=state(9), quick_check="ok")
        self.assertFinds()
        self.add("long_read", 10, saw=state(9), saw_again=state(10), quick_check="ok")
        self.assertFinds("a read mixed two states")

    def test_a_read_must_not_see_an_uncommitted_row(self):
        self.add("deferred", 70, saw=state(ROWS + 1), **BUSY)
        self.assertFinds("a read saw a commit that no copy has")

    def test_provisional_results_count_only_after_a_commit(self):
        self.add("immediate", 70, kind="provisional", saw=state(ROWS + 1), **BUSY)
        self.assertFinds()
        self.add("locked_read", 70, kind="provisional", saw=state(ROWS + 1))
        self.assertFinds("a read saw a commit that no copy has")

    def test_a_connection_must_not_go_back(self):
        self.add("read", 70, connection="c", saw=state(20))
        self.add("read", 71, connection="c", saw=state(19))
        self.assertFinds("a connection went back in time")

    def test_a_restore_may_take_a_connection_back(self):
        self.add("read", 70, connection="c", saw=state(20))
        self.add("read", 71, connection="c", saw=state(0, identity="restored"))
        self.assertFinds()

    def test_only_a_read_without_the_lock_may_be_old(self):
        self.add("read", 70, saw=state(ROWS - 1))
        self.assertFinds()
        self.add("locked_read", 70, saw=state(ROWS - 1))
        self.assertFinds("the write lock showed old data")

    def test_the_lock_need_not_show_a_commit_that_was_in_progress(self):
        self.add("locked_read", ROWS + 0.4, saw=state(ROWS - 1))
        self.assertFinds()

    def test_a_late_acknowledgement_does_not_hide_newer_commits(self):
        self.operations[0].ended = 69
        self.add("locked_read", 70, saw=state(ROWS - 1))
        self.assertFinds("the write lock showed old data")


class Backups(HistoryCase):
    def test_a_backup_needs_the_commits_from_before_it_began(self):
        self.backups.append(Backup("backup", 30, "main", "main", rows=29))
        self.assertFinds()
        self.backups.append(Backup("backup", 30, "main", "main", rows=28))
        self.assertFinds("a backup lacks commits")

    def test_a_backup_must_be_of_the_named_database(self):
        self.backups.append(Backup("backup", 30, "tenant", "main", rows=ROWS))
        self.assertFinds("a backup has another database")


class Recovery(HistoryCase):
    def fail_twice(self, began):
        self.add("immediate", began, connection="c", **BUSY)
        self.add("autocommit", began + 1, connection="c", **BUSY)

    def test_a_writer_must_not_keep_failing(self):
        self.fail_twice(LATE)
        self.assertFinds("a connection does not recover")

    def test_a_plain_reader_must_not_stay_old(self):
        for began in LATE, LATE + 1:
            self.add("read", began, kind="plain", connection="c", saw=state(10))
        self.assertFinds("a connection does not recover")

    def test_one_success_is_a_recovery(self):
        self.fail_twice(LATE)
        self.ledger.append("late")
        self.add("autocommit", LATE + 2, connection="c", key="late", wrote=("main", 61))
        self.assertFinds()

    def test_a_connection_may_fail_before_the_cluster_settles(self):
        self.fail_twice(70)
        self.assertFinds()


class Activity(HistoryCase):
    def test_a_run_with_few_commits_fails(self):
        del self.operations[COMMITS_MIN:]
        self.assertFinds()
        self.operations.pop()
        self.assertFinds("too few commits succeeded")

    def test_a_writing_kind_must_commit(self):
        self.kinds.append("go")
        self.add("read", 70, kind="go", saw=state(ROWS))
        self.assertFinds("a kind of client never succeeded")

    def test_a_reading_kind_must_read(self):
        self.kinds.append("plain")
        self.assertFinds("a kind of client never succeeded")
        self.add("read", 70, kind="plain", saw=state(ROWS))
        self.assertFinds()
