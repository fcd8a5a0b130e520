"""Installs the third-party programs that long tests run."""

import os
import pathlib
import shutil
import subprocess

import marmot

# Installations take minutes, so several checkouts can share them.
WORK = pathlib.Path(
    os.environ.get("MARMOT_SUITES_DIR") or marmot.ROOT / "build" / "suites"
).resolve()


class MissingError(Exception):
    """Why something cannot be built here."""


def need(*command, cwd=WORK, **variables):
    """Run a step of an installation, which must succeed; what it prints."""
    if command[0] == "go":
        command = (
            need(marmot.ROOT / "scripts/get/go", cwd=cwd).splitlines()[-1],
            *command[1:],
        )
    if shutil.which(str(command[0])) is None:
        raise MissingError(f"there is no {command[0]}")
    done = subprocess.run(
        [str(part) for part in command],
        cwd=cwd,
        text=True,
        check=False,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        env=marmot.environment(False, **variables),
    )
    if done.returncode != 0:
        last = "\n".join(done.stdout.strip().splitlines()[-20:]) or "no output"
        raise MissingError(f"{command[0]} failed: {last}")
    return done.stdout
