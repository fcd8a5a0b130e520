"""Followers behind slow links. A proxy limits the rate, so TCP shows no progress to the sender."""

import time

from followers import BLOBS, FollowerCase, Recorder, create_token, fill_blobs
from marmot import eventually


class SlowLinks(FollowerCase):
    def behind_proxy(self, megabytes):
        cluster = self.sources(script=f"{BLOBS}; {fill_blobs(megabytes)}")
        proxy = Recorder(cluster[1].follow)
        self.addCleanup(proxy.close)
        token = create_token(cluster, "edge")
        return cluster, proxy, self.follower(cluster, token, "-from", proxy.address)

    def assertUnbroken(self, cluster, proxy, follower, connections):
        self.assertCopies(follower.wait_following(timeout=90), cluster[1])
        self.assertNotIn("follower_failed", follower.log())
        self.assertEqual(proxy.connections, connections)

    def test_an_answer_may_take_longer_than_any_timeout_and_pause(self):
        cluster, proxy, follower = self.behind_proxy(0.8)
        proxy.rate = 40_000
        follower.start()
        self.assertTrue(eventually(lambda: len(proxy.received) > 400_000))
        with proxy.gate:
            time.sleep(6)  # TCP pauses like this after repeated losses.
        self.assertUnbroken(cluster, proxy, follower, 1)

    def test_a_request_may_take_longer_than_any_timeout(self):
        cluster, proxy, follower = self.behind_proxy(16)
        follower.start().wait_following().stop()
        cluster.session(1).sql("UPDATE blobs SET data = 1 WHERE id = 1")
        cluster.close_sessions()
        cluster.stop()
        cluster.start()  # The source no longer has the commit, so it needs 32 kB of hashes.
        proxy.rate = 1800
        sent = len(proxy.sent)
        follower.start()
        self.assertTrue(eventually(lambda: len(proxy.sent) > sent + 31_000, 60))
        proxy.rate = None
        self.assertUnbroken(cluster, proxy, follower, 2)
