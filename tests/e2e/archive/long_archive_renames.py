"""More seeds for the generated tests in test_archive_renames.py.

They move databases among three names, also during outages of the archive, and compare
restores by name, by history and with -all with a model at every past time."""

import pathlib
import shlex

import drill
from archive_renames import BurstCase, RenameCase, RestartCase
from deployments import IDLE

from archive import Minio


class Generated(RenameCase):
    """Each seed is one test."""


class Bursts(BurstCase):
    """Each seed is one test."""


class BurstsDuringOutages(RestartCase):
    def burst(self, chance):
        with self.without(pathlib.Path(self.url)):
            super().burst(chance)


class CrashesDuringOutages(RestartCase):
    def burst(self, chance):
        for node in self.nodes.nodes:  # The previous outage ends for each node.
            for name in self.values:
                self.flush(node, name)
        with self.outage():
            super().burst(chance)
            self.crash()


class Exec(RestartCase):
    def test_the_exit_status_reports_a_drop_that_is_not_archived(self):
        self.nodes.stop()
        self.nodes.flags += ["-exec", shlex.join(["sh", "-c", IDLE])]
        self.start_site(self.nodes)[1].wait_log("application runs")
        self.append("other.db")
        pathlib.Path(self.url).rename(self.folder / "away")
        self.command("drop", "other.db", "-yes", node=self.node)
        self.node.process.terminate()
        self.assertEqual(self.node.wait_exit(60), 1)
        self.assertIn("archive_incomplete", self.node.log())


class BurstsInABucket(BurstCase):
    def create_archive(self):
        self.use_s3(Minio)


drill.add_seeds(BurstsDuringOutages, range(20))
drill.add_seeds(CrashesDuringOutages, range(20))
drill.add_seeds(BurstsInABucket, range(5))
drill.add_seeds(Bursts, range(50))
drill.add_seeds(Generated, range(100))
