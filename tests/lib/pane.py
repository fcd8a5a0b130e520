"""The control pane as a test sees it: one HTTP request, one answer."""

import base64
import http.client
import json
import pathlib
import urllib.request

import marmot


class Answer:
    def __init__(self, response):
        self.status = response.status
        self.headers = response.headers
        self.body = response.read()

    def json(self):
        return json.loads(self.body)


def ask_plainly(node, path, method="GET", headers=(), body=None, host="127.0.0.1"):
    """One request on a connection of its own, with only the given headers."""
    connection = http.client.HTTPConnection(host, node.pane, timeout=20)
    try:
        connection.request(method, path, body=body, headers=dict(headers))
        return Answer(connection.getresponse())
    finally:
        connection.close()


def key_named_by(answer):
    """Returns the header from the key file that a refusal names, or {}."""
    path = answer.status == 403 and answer.json().get("key_file")
    return dict([pathlib.Path(path).read_text("ascii").strip().split(": ")]) if path else {}


def key(node, host="127.0.0.1"):
    """Returns the header with the key that the node has created, or {}."""
    return key_named_by(ask_plainly(node, "/access", host=host))


def ask(node, path, method="GET", headers=(), body=None, host="127.0.0.1"):
    """A request of an administrator: it gets the node's key if it needs one."""
    answer = ask_plainly(node, path, method, headers, body, host)
    needed = answer.status == 403 and key(node, host)
    if needed:
        return ask_plainly(node, path, method, {**needed, **dict(headers)}, body, host)
    return answer


def stream(node, path, headers=(), timeout=marmot.DEADLINE):
    """Returns the unread response to a GET with the key, as urlopen() does."""
    url = f"http://127.0.0.1:{node.pane}{path}"
    request = urllib.request.Request(url, headers={**key(node), **dict(headers)})
    return urllib.request.urlopen(request, timeout=timeout)


def link(node):
    """Returns the link that `marmot dashboard` prints."""
    return command("dashboard", node=node).stdout.strip()


def status(node):
    return ask(node, "/status").json()


def longest_turn(node):
    """Returns the processor seconds of the longest turn of the node's event loop."""
    lines = ask(node, "/metrics").body.decode().splitlines()
    name = "marmot_loop_longest_turn_seconds "
    return next(float(line.split()[1]) for line in lines if line.startswith(name))


def leaders(node):
    """{shard: leader or None} as this node sees it."""
    return {g["shard"]: g["leader"] for g in status(node)["groups"]}


def placed_leaders(node, timeout=marmot.DEADLINE):
    """Waits until each shard is led by its preferred node. Returns {shard: leader}."""
    def placed():
        groups = status(node)["groups"]
        return (all(g["leader"] and g["leader"] == g["preferred"] for g in groups)
                and {g["shard"]: g["leader"] for g in groups})

    found = marmot.eventually(placed, timeout)
    if not found:
        raise AssertionError(f"the leaders are not in their places: {leaders(node)}")
    return found


def basic(text):
    return {"Authorization": "Basic " + base64.b64encode(text.encode()).decode()}


def command(*words, node=None, env=None, timeout=60):
    """Run `marmot WORD...`, against a node's pane."""
    words = [marmot.MARMOT, *words]
    if node is not None:
        words += ["-pane", f"127.0.0.1:{node.pane}"]
    library = marmot.BUILD / "libmarmot.so"  # MARMOT may lie elsewhere
    return marmot.run(words, timeout=timeout,
                      env={"MARMOT_LIBRARY": library, **(env or {})})
