"""pip and npm each compile the current commit from a git URL, outside the checkout."""

import manual
import marmot
import packages
from case import Case


class FromGit(packages.Installed, Case):
    slow = True

    @classmethod
    def sources(cls):
        commit = packages.need("git", "-C", marmot.ROOT, "rev-parse", "HEAD").strip()
        clone = cls.top / "marmot.git"
        packages.need("git", "init", "-q", "--bare", "-b", "main", clone)
        packages.need(
            "git", "-C", clone, "fetch", "--update-shallow", marmot.ROOT, f"{commit}:main"
        )
        (commands,) = manual.blocks("console")["INSTALL.md#from-a-git-url"]
        return [
            [word.replace("/path/to/marmot", str(clone)) for word in line.split()[2:]]
            for line in commands.splitlines()
        ]
