"""More seeds for the generated tests in test_archive_renames.py."""

import drill
from test_archive_renames import BurstCase, RenameCase


class Generated(RenameCase):
    """Each seed is one test."""


class Bursts(BurstCase):
    """Each seed is one test."""


drill.add_seeds(Bursts, range(50))
drill.add_seeds(Generated, range(100))
