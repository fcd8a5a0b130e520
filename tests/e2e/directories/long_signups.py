"""500 races of two exclusive creations on two hosts, each with a kill of a node."""

from signups import Races


class ManyRaces(Races):
    def test_no_name_has_two_owners(self):
        none, one, two = self.race(500, kill_every=1)
        print(f"one owner: {one}, none: {none}, two: {two}")
        self.assertEqual(two, 0)
        self.assertGreater(one, 450)
