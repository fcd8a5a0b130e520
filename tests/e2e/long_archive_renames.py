"""More seeds for the generated tests in test_archive_renames.py."""

import pathlib

import drill
from test_archive_renames import BurstCase, RenameCase

from archive import Minio


class Generated(RenameCase):
    """Each seed is one test."""


class Bursts(BurstCase):
    """Each seed is one test."""


class BurstsDuringOutages(BurstCase):
    def recover(self, size=1):
        """With -archive-restore, a new name would wait for the archive."""
        super().recover(size)
        self.nodes.stop()
        self.nodes.flags.remove("-archive-restore")
        self.start_site(self.nodes)
        for name in self.values:
            self.flush(self.node, name)

    def burst(self, chance):
        with self.without(pathlib.Path(self.url)):
            super().burst(chance)


class BurstsInABucket(BurstCase):
    def create_archive(self):
        self.use_s3(Minio)


drill.add_seeds(BurstsDuringOutages, range(20))
drill.add_seeds(BurstsInABucket, range(5))
drill.add_seeds(Bursts, range(50))
drill.add_seeds(Generated, range(100))
