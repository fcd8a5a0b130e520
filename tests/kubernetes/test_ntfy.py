"""ntfy, a singleton in an image whose entrypoint starts as root."""

import re

import clients
import manual
from deployment import NTFY, Deployment, without

CLAIM = """apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: NAME}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
"""
OLD_POD = """apiVersion: v1
kind: Pod
metadata: {name: old}
spec:
  containers:
  - name: ntfy
    image: registry.test/ntfy
    readinessProbe: {httpGet: {path: /v1/health, port: 8080}, periodSeconds: 1}
    volumeMounts: [{name: data, mountPath: /var/lib/ntfy}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: NAME}}]
"""


class Ntfy(Deployment):
    pod_security = "baseline"

    def active_pod(self):
        pods = (f"shop-{n}" for n in range(3))
        return next(p for p in pods if self.status(p)["singletons"][0]["here"] == "active")

    def switch_to(self, pod):
        self.sh(f"kubectl exec shop-0 -c marmot -- marmot switchover cache.db {pod}")

    def pause_container(self, pod):
        """Only a process outside the container can stop its process 1."""
        container = self.application_status(pod)["containerID"].rpartition("/")[2]
        self.sh(f"kill -STOP $(find /sys/fs/cgroup/pids -path '*/{container}/cgroup.procs' -exec cat {{}} +)")

    def run_without_marmot(self, claim):
        """Leaves rows and an upload in a new claim, and returns the upload's path."""
        self.write("old.yaml", f"{CLAIM}---\n{OLD_POD}".replace("NAME", claim))
        self.sh("kubectl apply -f old.yaml; kubectl wait pod/old --for=condition=Ready --timeout=5m")
        self.client = clients.Ntfy(self.get("pod old")["status"]["podIP"] + ":8080")
        self.assertEqual([self.client.attempt().error for _ in range(5)], [None] * 5)
        upload = self.client.upload("from the old volume")
        self.sh("kubectl delete pod old")
        return upload

    def test_a_paused_server_answers_again(self):
        self.assertLessEqual(len(NTFY.splitlines()), 15)
        self.install_ntfy()
        upload = self.client.upload("before the pause")
        with self.event("paused server") as load:
            self.pause(self.active_pod(), "ntfy")
            self.wait_for(lambda: any(f.done() and f.result().error for f in load.futures), "no request fails")
        # A request that began before the recovery can still succeed after it.
        self.assertLess(load.last_failure_s() + clients.TIMEOUT_S, 60)
        with self.event("paused container") as load:
            pod = self.active_pod()
            self.pause_container(pod)
            self.wait_for(lambda: self.restarts(pod) > 0, "the container is not restarted")
        self.assertLess(load.last_failure_s() + clients.TIMEOUT_S, 60)
        self.switch_to("shop-2" if self.active_pod() != "shop-2" else "shop-1")
        self.assertEqual(self.client.ask(upload), "before the pause")
        workers = self.sh(
            "kubectl exec shop-0 -c worker -- /marmot/bin/marmot-run -- /entrypoint "
            "sqlite3 /var/lib/ntfy/worker.db 'SELECT DISTINCT * FROM beats ORDER BY 1'"
        )
        self.assertEqual(workers.split(), [f"shop-{n}|101" for n in range(3)])

    def test_moving_in_and_copying_files(self):
        upload = self.run_without_marmot("old-data")
        self.write("shop.yaml", NTFY)
        *install, transfer, finish = manual.steps("KUBERNETES.md#move-in-an-existing-volume")[0].commands
        self.sh("\n".join(install))
        self.wait_for(lambda: "pod-import" in self.logs("shop-1 -c existing-claim"), "no pod waits")
        self.assertIn("nothing was imported", self.sh(transfer.replace("|", "| head -c 10240 |"), False))
        self.assertEqual([pod for pod in self.ready_pods() if "export" not in pod], [])
        self.sh(transfer)
        self.client.address = self.service()
        with self.event("moved in"):
            self.assertIn("already been imported", self.sh(transfer, False))
            self.sh(finish)
        self.assertEqual(self.client.ask(upload), "from the old volume")

        self.write("logo.png", "a logo")
        self.follow("KUBERNETES.md#copy-files")
        self.assertEqual((self.directory / "attachments/logo.png").read_text("utf-8"), "a logo")
        self.switch_to("shop-1")
        self.assertEqual(self.sh("kubectl exec shop-1 -c marmot -- cat /var/lib/ntfy/attachments/logo.png"), "a logo")

    def test_a_pod_refuses_a_volume_with_other_data(self):
        self.run_without_marmot("data-shop-0")
        self.write("shop.yaml", NTFY)
        self.sh("helm install shop container/chart -f shop.yaml")
        self.wait_for(
            lambda: re.search("(?s)cache.db.*existingClaim", self.logs("shop-0 -c launcher")),
            "the volume is not refused",
        )
        self.assertEqual(self.ready_pods(), set())

    def test_adding_files(self):
        self.install_ntfy(without("files", NTFY))
        self.settle()
        self.switch_to("shop-0")
        upload = self.client.upload("before the mirror")
        self.write("shop.yaml", NTFY)
        with self.event("adding files"):
            self.follow("KUBERNETES.md#run-a-singleton")
        self.switch_to("shop-1")
        self.assertEqual(self.client.ask(upload), "before the mirror")
