"""Writes numbered rows until it is told to stop, and notes what it was told of
each: writer.py DATABASE NAME NOTES [PAUSE_SECONDS]."""

import signal
import sqlite3
import sys
import time

stopped = []
signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))


def main():
    path, name, notes, *pause = sys.argv[1:]
    connection = sqlite3.connect(path, timeout=20, isolation_level=None)
    connection.execute("CREATE TABLE IF NOT EXISTS rows(name, n)")
    with open(notes, "a", buffering=1, encoding="utf-8") as file:
        n = 0
        while not stopped:
            n += 1
            begun = time.monotonic()
            try:
                connection.execute("INSERT INTO rows VALUES(?, ?)", (name, n))
                word = "ok"
            except sqlite3.Error as error:
                word = f"failed {type(error).__name__} {error}"
            end = time.monotonic()
            file.write(f"{n} {end:.3f} {end - begun:.4f} {word}\n")
            time.sleep(float(pause[0]) if pause else 0.005)


main()
