"""A disk that does not answer, without an error: a dying one, a frozen volume."""

from failpoints import FailCase

import pane

HANGS_MS = 12000


class DiskHangs(FailCase):
    def test_the_leader_gives_way(self):
        """Its process hears and answers all the time."""
        cluster = self.fail_cluster(flags=["-shards", "1"])
        # A slow write leaves the next one to the thread of the store.
        armed = self.restart_with(
            cluster[1], f"store.begin:1+:delay=60,store.worker:1:delay={HANGS_MS}")
        moved = pane.command("move", "0", "1", node=cluster[1])
        self.assertEqual(moved.returncode, 0, moved.stdout)
        writers = self.begin_neighbours(cluster, [cluster[2], cluster[3]],
                                        "beside", seconds=HANGS_MS / 2000)
        armed.on()
        rows = self.end_neighbours(writers)
        cluster[1].wait_log(rf"\bdisk_hangs path={cluster[1].raft} ")
        armed.off()
        health = pane.ask(cluster[1], "/health")
        self.assertEqual((health.status, health.json()["status"]),
                         (503, "disk-hangs"))
        self.assertIn(str(cluster[1].raft), health.json()["why"])
        self.assertNotIn("disk_answers", cluster[1].log(),
                         "the others wrote only after the disk had answered")
        cluster[1].wait_log(r"\bdisk_answers\b")
        self.assertWhole(cluster, rows)
