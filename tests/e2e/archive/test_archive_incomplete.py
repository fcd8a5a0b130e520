"""Restores from an archive that lacks files, as after an interrupted copy."""

import itertools
import pathlib

import marmot
from archive_recovery import VALUES, RecoveryCase

from archive import state


class Incomplete(RecoveryCase):
    def generation(self, values, *flags):
        """Runs a new cluster. Returns its history's directory, and a time per value."""
        self.prepare_archive()
        cluster = self.site(1, *flags)
        times = [self.write(cluster[1], value) for value in values]
        history = state(cluster[1], "a.db")[0]["history"]
        cluster.stop()
        return pathlib.Path(self.url, "a.db", history), times

    def silent_result(self, url, *flags):
        """Returns the restored values, or None after a refusal or a warning."""
        out = self.output()
        done = marmot.run([marmot.MARMOT, "restore", "-o", out, url, *flags])
        self.assertIn(done.returncode, (0, 1), done.stdout)
        if done.returncode != 0 or "warning" in done.stdout:
            return None
        return marmot.read_plain(out, VALUES)[0][0]

    @marmot.expensive
    def test_a_missing_file_never_changes_a_result_silently(self):
        url = pathlib.Path(self.url, "a.db")
        expected = {(url,): "abcdef"}
        for values in "ab", "cd", "ef":
            history, times = self.generation(values, "-archive-restore")
            for value, time in zip(values, times, strict=True):
                expected[url, "-at", time] = "abcdef"[: "abcdef".index(value) + 1]
        for source in url, history:
            expected[source, "-txid", "1"] = "abcde"
        for request, values in expected.items():
            self.assertEqual(self.silent_result(*request), values, request)

        # Nothing records that the newest record exists.
        unrecorded = {self.records()[-1]}
        paths = sorted(set(url.parent.rglob("*")) - unrecorded)
        for path, request in itertools.product(paths, expected):
            with self.subTest(path=path, request=request), self.without(path):
                self.assertIn(self.silent_result(*request), (None, expected[request]))

    def test_a_recovery_refuses_an_archive_that_lacks_its_index_or_its_files(self):
        history, _ = self.generation("a")
        for path, message in (
            (history / "ltx", "is missing"),
            (pathlib.Path(self.url, "@index"), "has no index"),
        ):
            with self.without(path):
                flags = "-archive-restore-from", self.url
                cluster = self.site(1, *flags, archives=False)
                self.assert_warns(cluster[1], message)
                self.assertRefused(cluster.session(1, "data/a", busy_ms=100), VALUES)
                cluster.stop()

    def test_a_file_that_no_record_names_does_not_count(self):
        """The cluster is lost between an upload and its record."""
        history, _ = self.generation("ab")
        self.records()[-1].unlink()
        self.assertEqual(self.text(), "a")
        self.generation("xy", "-archive-restore")
        self.assertEqual(self.text(), "axy")
        self.assertEqual(self.silent_result(history, "-txid", "1"), "ax")
        self.assertEqual(len([*history.rglob("*.ltx")]), 3)


class ReplacedFile(RecoveryCase):
    """A node that has restarted no longer knows the time of the last commit."""

    def setUp(self):
        super().setUp()
        cluster = self.site(1)
        self.node = cluster[1]
        self.times = {text: self.write(self.node, text[-1]) for text in ("a", "ab")}
        cluster.stop()
        self.start_site(cluster)
        self.flush(self.node, "a.db")

    def newest_files(self):
        last = self.archived(self.node, "a.db") + 1
        return list(pathlib.Path(self.url).rglob(f"*-{last:016x}.ltx"))

    def test_a_state_keeps_its_time_when_it_is_archived_again(self):
        (newest,) = self.newest_files()
        newest.unlink()
        self.assertTrue(marmot.eventually(self.newest_files))
        for text, time in self.times.items():
            self.assertEqual(self.text("-at", time), text)
