"""The mirror test with more seeds and transactions."""

import test_mirror


class LongMirror(test_mirror.Mirror):
    seeds, transactions = range(2, 6), 1500
