"""The manual's migration, scheduled job and restore, for an application in every pod."""

import manual
from deployment import Deployment

(TASKS,) = manual.blocks("yaml")["KUBERNETES.md#migrations-and-scheduled-jobs"]


class Routine(Deployment):
    def runs(self, task):
        """Returns the pod of each run, and fails if two runs overlap."""
        steps = [(step, pod) for name, step, pod in self.client.ask("/tasks")["tasks"] if name == task]
        pods = [pod for step, pod in steps if step == "begin"]
        in_turn = [(step, pod) for pod in pods for step in ("begin", "end")]
        self.assertIn(steps, [in_turn, in_turn[:-1]])
        return pods

    def test_a_migration_and_a_scheduled_job(self):
        self.install_django(TASKS.replace("3600", "10"))
        self.settle()
        self.assertCountEqual(self.runs("migrate"), ["shop-0", "shop-1", "shop-2"])
        self.wait_for(lambda: len(self.runs("report")) >= 2, "the job does not run")
        self.assertEqual(len(set(self.runs("report"))), 1)
        with self.planned("failed migration"):
            self.sh("helm upgrade shop container/chart -f shop.yaml --set env.FAILING_TASK=migrate")
            self.wait_for(lambda: "migrate has failed" in self.logs("shop-2 -c migrate"), "no migration fails")
            self.assertEqual(self.ready_pods(), {"shop-0", "shop-1"})
            self.sh("helm rollback shop; kubectl rollout status statefulset shop")

    def test_a_restore_while_the_application_is_stopped(self):
        self.install_django()
        backup, stop, restore, start = manual.steps("KUBERNETES.md#back-up-and-restore")[0].commands
        self.client.write(1)
        self.sh(backup)
        self.client.write(2)
        self.sh(stop)
        for pod in range(3):
            self.sh(f"kubectl exec shop-{pod} -- sh -c '! pidof gunicorn'")
        self.sh(restore)
        self.sh(start)
        self.assertEqual(self.client.rows(), {1})
