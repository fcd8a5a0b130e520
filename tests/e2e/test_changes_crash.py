"""-changes, and a node that dies between the lines and its file."""

import lines
from failpoints import BUILD, FailCase
from marmot import eventually


class ChangesCrash(FailCase, lines.LinesCase):
    def test_what_was_told_too_early_is_taken_back(self):
        """Its file never got that transaction, and then an image came."""
        cluster, session = self.image_cluster()
        node = cluster[3]
        before = lines.read(node)[-1]["source"]["txid"]
        self.assertEqual(node.stop(), 0)
        armed = self.armed(node, "apply.header:1:kill")
        node.program, node.env = BUILD / "marmot", armed.environment()
        self.start(node).wait_ready()
        armed.on()
        session.sql("CREATE TABLE early(a)")
        self.assertTrue(eventually(lambda: not node.running()))
        # The restart may have added an empty transaction before this one.
        early = lines.read(node)[-1]["source"]["txid"]
        self.assertIn(early - before, (1, 2))
        session.call("random", seed=2, count=60)
        node.env = {}
        self.assertIn(self.check_image(cluster, session)[0], range(before, early))
