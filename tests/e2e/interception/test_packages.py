"""The wheel and the npm package, with the ordinary build inside."""

import packages
from case import Case


class FromFiles(packages.Installed, Case):
    @classmethod
    def sources(cls):
        return [[file] for file in packages.pack(cls.top)]
