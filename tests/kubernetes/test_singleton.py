"""PocketBase, which runs in one pod at a time."""

import datetime
import re

import clients
from deployment import CHART_120, CHART_130, RELEASED_CHART, Deployment, alone

VALUES = """image: registry.example.com/pocketbase
command: [pocketbase, serve, --dir=/pb_data, --http=0.0.0.0:8090]
port: 8090
dataDir: /pb_data
singleton: data.db
files: [/pb_data]
marmot: {image: registry.example.com/marmot}
"""
LOGIN = "admin@example.com", "a-long-password"


class Singleton(Deployment):
    def install_pocketbase(self):
        self.install(VALUES)
        self.set_up_pocketbase()

    def set_up_pocketbase(self):
        self.wait_for(
            lambda: self.times_of("Server started"), "PocketBase does not start"
        )
        self.sh(
            "kubectl exec shop-0 -- /marmot/bin/marmot-run -- "
            f"pocketbase --dir=/pb_data superuser upsert {' '.join(LOGIN)}"
        )
        self.client = clients.PocketBase(self.service())
        self.client.create_collections(*LOGIN)

    def switch_to(self, pod):
        if self.active_pod() != pod:
            self.sh(f"kubectl exec shop-0 -c marmot -- marmot switchover data.db {pod}")

    def times_of(self, text):
        """Returns the time and the pod of each line that the application has logged."""
        logs = self.sh(
            "kubectl logs -l statefulset.kubernetes.io/pod-name -c shop --prefix --timestamps --tail=-1"
        )
        lines = re.findall(rf"\[pod/(.*)/shop\] (\S+) .*{text}", logs)
        return [
            (datetime.datetime.fromisoformat(at).timestamp(), pod) for pod, at in lines
        ]

    def active_pod(self):
        return max(self.times_of("Server started"))[1]

    def copies_in_step(self):
        databases = self.status(self.active_pod())["databases"]
        return sum(copy["in_step"] is True for db in databases if db["name"] == "data.db" for copy in db["copies"])

    def assert_undisturbed(self, load):
        # marmot run prints this line again after any other, so only the first is the start.
        (role,) = self.status()["singletons"]
        began, _ = min(self.times_of(rf"active, generation {role['generation']}\b"))
        ended, _ = max(self.times_of("Server started"))
        print(f"(start {ended - began:.1f} s)", end=" ", flush=True)
        self.assertLess(load.longest_s(), 3 + ended - began)
        super().assert_undisturbed(load)

    @alone
    def test_rollout_and_drain(self):
        self.install_pocketbase()
        with self.planned("rollout"):
            self.upgrade("env.VERSION=2")
        with self.planned("drain"):
            self.drain(self.active_pod())

    def test_a_rollout_stops_at_a_faulty_revision(self):
        self.install_pocketbase()
        pods = "kubectl get pod shop-0 shop-1 -o jsonpath={..metadata.uid}"
        before = self.sh(pods)
        with self.event("faulty rollout") as load:
            self.sh(
                "helm upgrade shop container/chart -f shop.yaml "
                "--set 'command={pocketbase,migrate,--help,--dir=/pb_data}'"
            )
            self.wait_for(
                lambda: "new revision has failed" in self.sh("kubectl get events"),
                "the failure is not reported",
            )
            self.wait_steady(load)
            self.assertEqual(self.ready_pods(), {"shop-0", "shop-1"})
            self.sh("helm rollback shop; kubectl rollout status statefulset shop")
        self.assertEqual(self.sh(pods), before)

    def test_a_wrong_name_is_refused_and_a_wrong_port_is_given_up(self):
        self.install_pocketbase()
        upgrade = "helm upgrade shop container/chart -f shop.yaml --set "
        for values in "singleton=pb.db", "singleton= --set-json 'files=[]'":
            self.assertIn("second instance", self.sh(upgrade + values, False))
        with self.event("wrong port") as load:
            self.sh(upgrade + "port=8080,startSeconds=30")
            self.wait_for(
                lambda: "is not listening" in self.sh("kubectl get events"),
                "the failure is not reported",
            )
            self.wait_steady(load)
            self.sh("helm rollback shop; kubectl rollout status statefulset shop")
        self.sh(upgrade + "singleton=pb.db,replicas=0")

    def test_a_rendered_chart_starts_no_second_instance(self):
        self.install_pocketbase()
        self.switch_to("shop-2")
        render = "helm template shop container/chart -f shop.yaml -s templates/statefulset.yaml"
        render += " --set selector=standard,marmot.existingSecret=shop-marmot"
        apply = " | kubectl replace -f -"
        everywhere = " --set singleton= --set-json 'files=[]'"
        with self.event("no singleton") as load:
            self.sh(render + everywhere + apply)
            self.wait_for(
                lambda: "second instance" in self.sh("kubectl logs shop-2 -c one-instance", False),
                "the change is not reported",
            )
            self.wait_steady(load)
            self.assertEqual(self.ready_pods(), {"shop-0", "shop-1"})
            self.sh(f"{render}{apply}; kubectl rollout status statefulset shop")
        self.scale(0)
        self.settle(0)
        self.sh(render + everywhere + apply)
        self.wait_for(lambda: len(self.ready_pods()) == 3, "the deliberate change does not start")

    def test_scaling(self):
        self.install_pocketbase()
        with self.planned("3 to 5", 5):
            self.scale(5)
        self.switch_to("shop-4")
        upload = self.client.upload("from a surplus pod")
        with self.planned("5 to 3"):
            self.scale(3)
        self.assertEqual(self.client.ask(upload), "from a surplus pod")

    def test_cut_link(self):
        self.install_pocketbase()
        pod = self.active_pod()
        self.wait_for(lambda: self.copies_in_step() == 1, "commits keep waiting for the standbys")
        with self.event("cut link") as load, self.cut_off(pod):
            self.wait_for(lambda: self.active_pod() != pod, "no standby takes over")
            self.wait_steady(load)
        self.assertLess(load.last_failure_s(), 20)

    @alone
    def test_crashed_worker(self):
        self.install_pocketbase()
        self.survive_crash(self.active_pod())

    def test_upgrade_from_1_0_0(self):
        self.write("shop.yaml", VALUES)
        self.sh(f"helm install shop {RELEASED_CHART} -f shop.yaml --wait --set marmot.image=registry.test/marmot:1.0.0")
        self.set_up_pocketbase()
        upload = self.client.upload("from 1.0.0")
        for chart, image in (
            (CHART_120, "marmot:1.2.0"),
            (CHART_130, "marmot:1.3.0"),
            ("container/chart", "marmot"),
        ):
            with self.planned(f"upgrade to {image}"):
                self.sh(f"helm upgrade shop {chart} --reuse-values --set marmot.image=registry.test/{image}")
                self.sh("kubectl rollout status statefulset shop")
        self.assertEqual(self.client.ask(upload), "from 1.0.0")
