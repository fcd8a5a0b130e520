"""Measures the time for which a throttled or overloaded host runs nothing.

A test subtracts it from a duration before it checks an upper limit. The limit
then stays tight on a responsive host, and does not blame the product for a stall.
"""

import threading
import time

PERIOD = 0.02
SHORTEST = 0.1  # Shorter delays are ordinary scheduling, and do not count.


class StallWatch:
    """A context in which a thread notes how late it wakes up."""

    def __init__(self):
        self._state = 0.0, time.monotonic()  # the sum so far, and the last wakeup
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *exc):
        self._ended.set()
        self._thread.join()

    def _watch(self):
        while not self._ended.wait(PERIOD):
            self._state = self._now()

    def _now(self):
        total, woke = self._state
        now = time.monotonic()
        late = now - woke - PERIOD
        return total + (late if late >= SHORTEST else 0), now

    def seconds(self):
        """Returns the sum of all stalls so far. Call it inside the context."""
        return self._now()[0]
