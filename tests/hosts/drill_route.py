"""Damages a standby, and checks that status or marmot drill reports the damage."""

import dataclasses
import time

from hosts import eventually
from hosts_case import say
from notes_route import NotesRoute

STATUS_SECONDS_MAX = 60
TIMEOUT = 15


@dataclasses.dataclass
class Damage:
    name: str
    command: str
    repair: str
    saying: str  # The report, or else the log in it, has this text.
    needs_drill: bool = False


def removal(name, path, saying, needs_drill=False, then=":"):
    return Damage(name, f"mv {path} /root/lost; {then}", f"mv /root/lost {path}; {then}", saying, needs_drill)


def edit(name, path, script, saying, needs_drill=True):
    return Damage(name, f"sed -i.good '{script}' {path}", f"mv {path}.good {path}", saying, needs_drill)


class Drills(NotesRoute):
    """The first host is active, and the second one gets the damage."""

    name = "notes"

    def assertServesAgain(self, event):
        pause = self.assertProgress({"client": self.client}, event)["client"]
        self.assertLess(pause, TIMEOUT + 30)
        return pause

    def assertReported(self, host, saying):
        began = time.monotonic()

        def is_reported():
            said = host.type("marmot status -all; :")
            return saying in said and not said.startswith("healthy")

        self.assertTrue(eventually(is_reported, STATUS_SECONDS_MAX, 0.5), host.type("marmot status; :"))
        return time.monotonic() - began

    def survey(self, three, damages):
        """Prints a table of how each damage was found."""
        table = []
        for damage in sorted(damages, key=lambda damage: damage.needs_drill):
            with self.subTest(damage.name):
                three[1].type(damage.command)
                try:
                    table.append(f"{damage.name:36}{self.find(three, damage)}")
                finally:
                    three[1].type(damage.repair)
            if not damage.needs_drill:
                self.assertHealthy(three)
        say("\n".join(["", *table]))
        self.assertDrill(three[0], "works works works", name=self.name)
        self.assertHealthy(three)

    def find(self, three, damage):
        if not damage.needs_drill:
            observer = three[1] if "companion" in damage.name else three[0]
            return f"status after {self.assertReported(observer, damage.saying):.0f} s"
        self.assertServesAgain("before the drill")
        rows = self.assertDrill(three[2], "works failed works", f"-timeout {TIMEOUT}", self.name)
        self.assertIn(damage.saying, f"{rows['db2']['why']} {rows['db2']['log']}")
        self.assertCondition(three[0], "application-start-failed", "(db2)")
        return f"drill; longest pause {self.assertServesAgain(damage.name):.0f} s"
