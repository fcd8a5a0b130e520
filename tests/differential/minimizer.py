"""Removes the calls that a failing script does not need."""

import time


def minimize(script, fails, seconds):
    """Returns the shortest script found in that time for which fails() is true."""
    deadline = time.monotonic() + seconds
    size = max(1, len(script.body) // 2)
    while True:
        length = len(script.body)
        for end in range(length, 0, -size):
            if time.monotonic() > deadline:
                return script
            body = script.body[: max(0, end - size)] + script.body[end:]
            if fails(script._replace(body=body)):
                script = script._replace(body=body)
        if size == 1 and len(script.body) == length:
            return script
        size = max(1, size // 2)
