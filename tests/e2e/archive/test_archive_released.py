"""Archives and nodes of the releases before the index."""

import glob
import json
import pathlib
import tarfile

import marmot
from archive_recovery import RecoveryCase
from archive_renames import RenameCase

# Version 0.9.0 wrote it in a RenameCase with renames, a drop and three
# recoveries. moments.json has the case's `moments`.
STORED = pathlib.Path(__file__).with_name("archive-0.9.0.tar.gz")


class Stored(RenameCase):
    def setUp(self):
        RecoveryCase.setUp(self)
        with tarfile.open(STORED) as tar:
            tar.extractall(self.folder)
        self.moments = json.loads((self.folder / "moments.json").read_text())
        self.values = dict(self.moments[max(self.moments)])
        self.letters = iter("0123456789")

    def test_it_is_restored_continued_and_expired(self):
        self.assert_exact()
        self.begin("-archive-restore")
        self.append("a.db")
        self.move("b.db", "c.db")
        self.recover()
        self.assert_exact()
        self.nodes.stop()
        self.begin("-archive-restore", "-archive-keep", "1s")
        self.append("a.db")
        self.assertBecomes(lambda: glob.glob(f"{self.url}/*.json"), [])
        self.assertEqual(len(glob.glob(f"{self.url}/[!@]*/*")), len(self.values))
        self.recover()

    def test_a_cluster_that_starts_empty_beside_it_needs_a_choice(self):
        self.begin()
        self.write(self.node, "x")
        self.refused("a.db")
        ids = {path.parent.name for path in self.records()}
        (other,) = ids - {self.timeline(self.node)}
        self.assertEqual(self.text("-history", other), self.values["a.db"])

    @marmot.expensive
    def test_a_missing_file_of_a_renamed_database_is_noticed(self):
        for path in self.objects("c.db/**/*.ltx"):
            with self.subTest(path=path), self.without(path):
                self.assert_never_silently_wrong()
