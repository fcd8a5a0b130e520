"""Programs and web servers that receive change events from -publish."""

import http.server
import json
import threading
import time

import marmot
from lines import LinesCase

import pane

# Takes lines, and says after each transaction that it is safe.
PROGRAM = """\
import json, os, sys
with open(sys.argv[1], "a") as out:
    for line in sys.stdin:
        out.write(line)
        out.flush()
        source = json.loads(line)["source"]
        if source["row"] + 1 == source["rows"]:
            print(source["txid"], flush=True)
"""
# Reports and acknowledges a gap.
STRICT = """\
import os, sys
if "MARMOT_GAP" in os.environ:
    print("gap", os.environ["MARMOT_GAP"], file=sys.stderr, flush=True)
    print(os.environ["MARMOT_AFTER"], flush=True)
"""


class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status, headers = self.server.answer(body)
        self.server.seen.append((time.monotonic(), status, self.headers, body))
        self.send_response(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()

    def log_message(self, *args):
        pass


class HookServer(http.server.HTTPServer):
    """answer(body) returns the status and the headers of each response."""

    request_queue_size = 32

    def __init__(self, answer):
        super().__init__(("127.0.0.1", 0), Hook)
        self.answer, self.seen = answer, []
        self.url = f"http://127.0.0.1:{self.server_port}/"

    def events(self):
        """Returns the accepted events. X-Marmot-Gap counts as a gap event."""
        events = []
        for _, status, headers, body in self.seen:
            if status < 300 and "X-Marmot-Gap" in headers:
                since, txid = headers["X-Marmot-Gap"].split("-")
                events.append({"op": "gap", "source": {"since": since, "txid": txid}})
            elif status < 300:
                events += map(json.loads, body.splitlines())
        return events

    def story(self):
        return story(self.events())


def story(events):
    """Returns column a of each new row, and "gap SINCE-TXID" for each gap."""
    return [
        e["after"]["a"] if e["op"] == "c" else "gap {since}-{txid}".format(**e["source"])
        for e in events
        if e["op"] in ("c", "gap")
    ]


class ReceiverCase(LinesCase):
    """Nodes with -db-dir and -publish."""

    def hook(self, answer=lambda _: (204, {})):
        server = HookServer(answer)
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def hosts(self, count, *flags):
        return self.cluster(count, databases=(), start=False, flags=flags)

    def host(self, node, *urls):
        (node.folder / "dbs").mkdir(exist_ok=True)
        return self.start(
            node,
            *("-db-dir", node.folder / "dbs"),
            *(f"-publish={url}" for url in urls),
        )

    def write(self, node, script, name="a.db"):
        with marmot.Session(node.folder / "dbs" / name, busy_ms=20000) as session:
            session.script(script)

    def program(self, node, command):
        script = f"cd {node.folder}/dbs && {command}"
        done = marmot.run([marmot.MARMOT, "run", "--", "sh", "-c", script])
        self.assertEqual(done.returncode, 0, done.stdout)

    def wait_delivered(self, node):
        self.assertBecomes(lambda: {s["behind"] for s in pane.status(node)["sinks"]}, {0})
