"""The control pane of a node that is stopping."""

import concurrent.futures
import http.client
import threading

from case import Case

import pane

PATHS = ("/status", "/metrics", "/health")
ROUNDS = 4


def poll(node, stopped):
    """Sends requests until `stopped` is set. Returns the number of answers."""
    answers = 0
    while not stopped.is_set():
        for path in PATHS:
            try:
                pane.ask(node, path)
            except (OSError, http.client.HTTPException):
                stopped.wait(0.01)
            else:
                answers += 1
    return answers


class Stop(Case):
    def stop_under_requests(self, cluster):
        stopped = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(len(cluster.nodes)) as pool:
            polls = [pool.submit(poll, node, stopped) for node in cluster.nodes]
            try:
                cluster.close_sessions()
                self.assertEqual(cluster.stop(), [0, 0, 0])
            finally:
                stopped.set()
        return sum(each.result() for each in polls)

    def test_requests_do_not_disturb_a_stop(self):
        """The pane outlives the shards, and a recent writer still has a lease."""
        cluster = self.rows_cluster()
        answers = 0
        for number in range(ROUNDS):
            if number > 0:
                cluster.start()
            session = cluster.session(number % 3 + 1, busy_ms=20000)
            for _ in range(20):
                session.sql("INSERT INTO rows VALUES(randomblob(50000), 1)")
            answers += self.stop_under_requests(cluster)
        self.assertGreater(answers, 0)
