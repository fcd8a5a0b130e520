"""Turns a seed into rounds of events. The seed does not determine the exact timing."""

import random
from typing import NamedTuple

# Each name is that of a method of events.Events.
EVENTS = (
    *("kill", "term", "killall", "power", "powerall"),
    *("pause", "pauseapp", "killapp"),
    *("isolate", "bridge", "flap"),
    *("full", "fullall"),
    *("replace", "reinstall"),
)
# These events destroy a disk, so a second failure would exceed what Marmot promises.
ALONE = ("replace", "reinstall")
OUTAGE_SECONDS = (0.3, 2, 2, 5, 5, 8, 14, 24)


class Round(NamedTuple):
    """Events that overlap, followed by an outage, the repair and the checks."""

    events: tuple[str, ...]
    outage_seconds: float
    checks_archive: bool


SHORT_ROUNDS = (Round(("power",), 2, True), Round(("full",), 2, False))


def random_rounds(seed, events):
    """Yields rounds without end. No event repeats until all have happened."""
    rand = random.Random(f"plan {seed}")
    while True:
        deck = rand.sample(events, len(events))
        while deck:
            count = 1 if set(deck[:2]) & set(ALONE) else rand.choice([1, 1, 2])
            chosen, deck = tuple(deck[:count]), deck[count:]
            yield Round(chosen, rand.choice(OUTAGE_SECONDS), rand.random() < 0.25)
