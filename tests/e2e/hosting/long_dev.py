"""How soon marmot dev is usable. The measurement needs an otherwise idle machine."""

import subprocess
import time

import marmot
from case import Case


class Start(Case):
    alone = True

    def test_a_write_is_replicated_within_five_seconds(self):
        began = time.monotonic()
        dev = marmot.spawn(
            [marmot.MARMOT, "dev", "-dashboard", "0"],
            env=marmot.environment(False),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.enterContext(dev)
        self.addCleanup(dev.terminate)
        dev.stdin.write("sql a CREATE TABLE t(a); INSERT INTO t VALUES('x')\n")
        dev.stdin.write("sql b SELECT * FROM t\n")
        dev.stdin.close()
        self.assertIn("x\n", dev.stdout)
        self.assertLess(time.monotonic() - began, 5)
