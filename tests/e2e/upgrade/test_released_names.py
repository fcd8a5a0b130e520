"""No released flag, command, route, key, metric, event or symbol disappears."""

import pathlib
import unittest

import names

RELEASED = pathlib.Path(__file__).with_name("released_names.txt")


class ReleasedNames(unittest.TestCase):
    def test_all_are_still_there(self):
        released = set(RELEASED.read_text().splitlines())
        self.assertEqual(sorted(released - names.collect()), [])
