"""The recovery drill. MARMOT_DRILL_SEEDS is a range of seeds, FIRST-LAST."""

import os

import drill

FIRST, LAST = map(int, os.environ.get("MARMOT_DRILL_SEEDS", "1-200").split("-"))


class Drill(drill.Drill):
    """Each seed is one test."""


drill.add_seeds(Drill, range(FIRST, LAST + 1))
