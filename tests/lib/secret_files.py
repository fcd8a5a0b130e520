"""Creates secrets and the files that hold them."""

import pathlib

import marmot


def secret():
    return marmot.run([marmot.MARMOT, "secret"]).stdout.strip()


def use_guide_settings(cluster):
    """Gives a cluster TLS and the read-your-writes value of `marmot init`."""
    path = put(cluster.folder / "secret", secret())
    cluster.flags += ["-secret-file", path, "-read-your-writes", "serving"]
    return cluster


def put(path, *lines):
    """A file that only its owner can read; returns its path."""
    path = pathlib.Path(path)
    path.touch(mode=0o600)
    path.write_text("".join(line + "\n" for line in lines))
    return str(path)
