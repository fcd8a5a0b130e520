"""A null file name gets the same answer with the library as without it."""

import pathlib
import subprocess
import unittest

import marmot
from case import Case


class NullNames(Case):
    def test_every_wrapper_answers_as_libc_does(self):
        cluster = self.cluster(1)
        self.writes(cluster.session(1), "CREATE TABLE t(a)")
        source = pathlib.Path(__file__).with_name("null_names.c")
        program, path = cluster.folder / "null_names", cluster[1].path()
        subprocess.run(["cc", "-D_GNU_SOURCE", "-o", program, source], check=True)
        plain = marmot.run([program, path])
        self.assertEqual(plain.returncode, 0, plain.stdout)
        connected = {"MARMOT_PATHS": path}
        for method, prefix, options in (
            ("LD_PRELOAD", [], {"preload": True}),
            ("connected", [], {"preload": True, "env": connected}),
            ("marmot run", [marmot.MARMOT, "run", "--"], {}),
        ):
            with self.subTest(method):
                done = marmot.run([*prefix, program, path], **options)
                self.assertEqual((done.stdout, done.returncode), (plain.stdout, 0))


if __name__ == "__main__":
    unittest.main()
