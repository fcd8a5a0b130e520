"""More seeds for the generated test in test_archive_renames.py."""

import drill
from test_archive_renames import RenameCase


class Generated(RenameCase):
    """Each seed is one test."""


drill.add_seeds(Generated, range(100))
