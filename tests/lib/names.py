"""Collects the names that programs outside Marmot depend on.

Each name is a line "KIND NAME". After a release, record its names with:

    python3 tests/lib/names.py | sort -u -o FILE - FILE

where FILE is tests/e2e/upgrade/released_names.txt.
"""

import json
import re

import marmot

import pane

# What a running node does not show is taken from the string literals of the
# sources: kind, directories and pattern.
IN_SOURCES = [
    ("event", "*", r'\blog_(?:info|warn|error)\(\s*"([a-z_]+)"'),
    ("variable", "*", r'"(MARMOT_[A-Z_]+|AUTH_KEY)\b'),
    ("pragma", "vfs", r'"(marmot_[a-z_]+)"'),
    ("metric", "pane", r'"(marmot_[a-z_]*[a-z])["{ ]'),
    ("route", "pane", r'\{"(/[a-z/]*)", ROUTE_'),
    ("word", "pane", r'"(?!marmot_)([a-z][a-z_-]{2,})"'),
]


def sources(directory):
    return "\n".join(
        file.read_text()
        for file in marmot.ROOT.glob(f"{directory}/**/*.c")
        if file.relative_to(marmot.ROOT).parts[0] not in ("tests", "build", "debian")
    )


def key_paths(value, path):
    """Every key of a JSON document, as a path without array indexes."""
    if isinstance(value, list):
        for element in value:
            yield from key_paths(element, path)
    elif isinstance(value, dict):
        for key, element in value.items():
            yield f"{path}.{key}"
            yield from key_paths(element, f"{path}.{key}")


def of_program():
    described = json.loads(pane.command("help", "-json").stdout)
    for section, entries in described.items():
        if isinstance(entries, list):
            yield from (f"{section} {entry['name']}" for entry in entries)
    for library in "libmarmot.so", "libmarmot-preload.so":
        listed = marmot.run(["nm", "-D", "--defined-only", marmot.BUILD / library])
        for line in listed.stdout.splitlines():
            yield f"symbol {library}:{line.split()[-1]}"


def of_node():
    cluster = marmot.Cluster(1)
    try:
        node = cluster[1]
        node.start(
            *("-changes", node.folder / "changes"),
            *("-publish", "exec:cat >/dev/null"),
        ).wait_ready()
        session = cluster.session(1)
        session.sql("CREATE TABLE t(a)")
        marmot.eventually(
            lambda: (said := pane.status(node))["sinks"] and said["overview"]["disks"]
        )
        said = pane.status(node)
        said["overview"].pop("events")
        yield from (f"key {path}" for path in key_paths(said, "status"))
        verified = pane.ask(node, "/verify/main", "POST").json()
        yield from (f"key {path}" for path in key_paths(verified, "verify"))
        for command in "backup", "restore":
            done = pane.command(command, "main", node.folder / "b", "-json", node=node)
            answer = json.loads(done.stdout)
            yield from (f"key {path}" for path in key_paths(answer, command))
        metrics = pane.ask(node, "/metrics").body.decode()
        for name, labels in re.findall(r"(?m)^(marmot_\w+)(\{.*\})?", metrics):
            yield f"metric {name}"
            for label in re.findall(r'[{,](\w+)="', labels):
                yield f"label {name}:{label}"
        for field in re.findall(r"(\w+)=", session.value("PRAGMA marmot_status")):
            yield f"field marmot_status:{field}"
    finally:
        cluster.close()


def collect():
    names = {*of_program(), *of_node()}
    for kind, directory, pattern in IN_SOURCES:
        names |= {f"{kind} {name}" for name in re.findall(pattern, sources(directory))}
    return names


if __name__ == "__main__":
    print("\n".join(sorted(collect())))
