"""What the commands make of a node's answers, which a small server gives."""

import http.server
import json
import threading

import marmot
from case import Case


class Answers:
    """A pane that gives these answers, one after the other: (status, headers,
    document)."""

    def __init__(self, test, *answers):
        left, self.asked = list(answers), []
        asked = self.asked

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                asked.append(f"{self.command} {self.path}")
                status, headers, document = left.pop(0)
                body = json.dumps(document).encode()
                self.send_response(status)
                for name, value in headers.items():
                    self.send_header(name, value)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_POST

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        test.addCleanup(server.server_close)
        test.addCleanup(server.shutdown)


class Commands(Case):
    def remove(self, *answers):
        members = {"peers": [{"id": 3, "address": "db3.example:8610"}]}
        pane = Answers(self, (200, {}, {"starting": False}), (200, {}, members),
                       (200, {}, members), (200, {}, {"singletons": []}), *answers)
        done = marmot.run([marmot.MARMOT, "remove", "db3", "-pane", pane.address])
        return done, pane.asked[4:]

    def test_status_reports_an_outage_only_if_the_verdict_does(self):
        for state in "healthy", "degraded", "unhealthy":
            overview = {"verdict": {"state": state, "text": "3 nodes"}, "majority": False}
            peers = [{"id": n, "connected": True} for n in (1, 2, 3)]
            pane = Answers(self, *[(200, {}, {"overview": overview, "peers": peers})] * 2)
            said = marmot.run([marmot.MARMOT, "status", "-pane", pane.address]).stdout
            self.assertEqual("writes fail" in said, state == "unhealthy", said)
            self.assertEqual("writes may wait" in said, state != "unhealthy", said)

    def test_a_removal_is_not_awaited_on_a_removed_node(self):
        for own in [{"id": 1, "self": True, "leaving": True}], []:
            status = {"peers": [*own, {"id": 3, "leaving": True}]}
            done, _ = self.remove((202, {}, {}), (200, {}, status))
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertIn("on another node", done.stdout)

    def test_what_has_a_chance_soon_is_asked_again(self):
        done, asked = self.remove(
            (503, {"Retry-After": "1"}, {"error": "not read yet"}),
            (202, {}, {}), (200, {}, {"peers": [{"id": 1}, {"id": 2}]}))
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(asked, ["POST /remove/node/3", "POST /remove/node/3",
                                 "GET /status?limit=0"])

    def test_a_refusal_is_told_at_once(self):
        done, asked = self.remove((503, {}, {"error": "no majority"}))
        self.assertEqual(done.returncode, 1)
        self.assertIn("no majority", done.stdout)
        self.assertEqual(len(asked), 1)
