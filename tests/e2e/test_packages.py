"""The wheel and the npm package, with the ordinary build inside."""

import shutil

import marmot
import packages
from case import Case


class FromFiles(packages.Installed, Case):
    @classmethod
    def sources(cls):
        bundle = cls.top / "bundle"
        for part, pattern in ("bin", "marmot"), ("lib", "libmarmot*.so"):
            (bundle / part).mkdir(parents=True)
            for file in marmot.BUILD.glob(pattern):
                packages.need("strip", "-o", bundle / part / file.name, file)
        packages.need(marmot.PYTHON, marmot.ROOT / "dist/pack.py", bundle, cls.top)
        shutil.rmtree(bundle)
        return *cls.top.glob("*.whl"), *cls.top.glob("*.tgz")
