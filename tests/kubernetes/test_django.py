"""An application that runs in every pod."""

import clients
from deployment import (
    CHART_120,
    CHART_130,
    DJANGO,
    RELEASED_CHART,
    Deployment,
    alone,
    without,
)

PRIVATE = """import os, sqlite3
db = sqlite3.connect("/data/private.db", timeout=30, isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS t(a)")
os.chmod("/data", 0o700)
os.chmod("/data/private.db", 0o600)
db.execute("INSERT INTO t VALUES(1)")
print(*db.execute("SELECT count(*) FROM t").fetchone())"""


class Django(Deployment):
    def write_privately(self, pod):
        return int(
            self.sh(
                f"kubectl exec -q {pod} -- /marmot/bin/marmot-run -- python3 -c '{PRIVATE}'"
            )
        )

    @alone
    def test_rollout_and_drain(self):
        self.install_django()
        self.assertEqual(self.write_privately("shop-0"), 1)
        with self.planned("rollout"):
            self.upgrade("env.VERSION=2")
        with self.planned("drain"):
            self.drain("shop-0")
        self.assertEqual(
            [self.write_privately(f"shop-{n}") for n in range(3)], [2, 3, 4]
        )

    def test_scaling(self):
        self.install_django()
        with self.planned("3 to 5", 5):
            self.follow("KUBERNETES.md#scale")
        self.assertEqual(self.write_privately("shop-4"), 1)
        with self.planned("5 to 3"):
            self.scale(3)
        with self.planned("3 to 5 on old volumes", 5):
            self.scale(5)
        self.assertEqual(self.status("shop-4")["health"]["warnings"], [])
        with self.event("5 to 0 to 3"):
            self.scale(0)
            self.settle(0)
            self.scale(3)

    def test_five_pods_shrink_during_an_upgrade(self):
        self.write("shop.yaml", DJANGO)
        self.sh("helm install shop container/chart -f shop.yaml --set replicas=5")
        self.settle(5)
        self.client = clients.Django(self.service())
        with self.planned("5 to 3 with a rollout"):
            self.upgrade("env.VERSION=2")

    @alone
    def test_cut_link(self):
        self.install_django()
        with self.event("cut link") as load, self.cut_off("shop-1"):
            self.wait_for(
                lambda: "shop-1" not in self.ready_pods(), "the pod stays ready"
            )
            self.assertIn(
                "disruption budget", self.drain("shop-2", "--timeout=15s", False)
            )
            self.wait_steady(load)
        self.assertLess(load.last_failure_s(), 20)

    @alone
    def test_crashed_worker(self):
        self.install_django()
        self.survive_crash("shop-1")

    def test_faulty_release_stops_at_one_pod(self):
        """Gunicorn opens the port, and fails to load the application 10 s later."""
        self.install(without("livenessProbe", DJANGO))
        self.client = clients.Django(self.service())
        with self.event("faulty release") as load:
            self.sh(
                "helm upgrade shop container/chart -f shop.yaml "
                "--set 'command={gunicorn,--bind=:8000,time:sleep(10)}'"
            )
            self.wait_for(
                lambda: "Shutting down" in self.sh("kubectl logs shop-2 --previous", False),
                "the application has not failed",
            )
            self.assertEqual(self.ready_pods(), {"shop-0", "shop-1"})
            self.sh("helm rollback shop; kubectl rollout status statefulset shop")
        self.assertEqual(load.failures(), [])

    def test_a_rollout_to_a_singleton_that_cannot_start_stops(self):
        """No pod has been named as the source of the files."""
        self.install_django()
        with self.planned("faulty singleton"):
            self.sh("helm upgrade shop container/chart -f shop.yaml --set 'singleton=shop.db,files={/data/uploads}'")
            self.wait_for(lambda: "files import" in self.logs("shop-2"), "the cause is not reported")
            self.wait_for(
                lambda: "has not started yet" in self.sh("kubectl get events"),
                "the rollout is not stopped",
            )
            self.assertEqual(self.ready_pods(), {"shop-0", "shop-1"})
            self.sh("helm rollback shop; kubectl rollout status statefulset shop")

    def test_a_hung_application_is_restarted(self):
        self.install_django()
        with self.event("hung application") as load:
            self.pause("shop-1", "gunicorn")
            self.wait_for(lambda: self.restarts("shop-1") == 1, "the application is not restarted")
        self.assertLess(load.last_failure_s(), 20)

    def test_upgrade_from_1_0_0(self):
        """Only the chart changes, so its scripts run in the old image."""
        self.write("shop.yaml", without("livenessProbe", DJANGO).replace("/marmot}", "/marmot:1.0.0}"))
        self.sh(f"helm install shop {RELEASED_CHART} -f shop.yaml --wait")
        self.client = clients.Django(self.service())
        with self.planned("upgrade from 1.0.0"):
            self.sh("helm upgrade shop container/chart -f shop.yaml; kubectl rollout status statefulset shop")
        self.assertEqual(len(self.get("pvc")["items"]), 3)

    def test_a_rendered_release_gets_a_secret(self):
        self.write("shop.yaml", DJANGO)
        self.sync("container/chart")
        self.settle()
        self.assertEqual({peer["secured"] for peer in self.status()["peers"] if not peer["self"]}, {"psk"})

    def test_a_rendered_release_of_1_0_0_keeps_its_secret(self):
        self.write("shop.yaml", without("livenessProbe", DJANGO))
        self.sync(RELEASED_CHART, "--set marmot.image=registry.test/marmot:1.0.0")
        self.settle()
        self.client = clients.Django(self.service())
        for chart, image in (
            (CHART_120, "marmot:1.2.0"),
            (CHART_130, "marmot:1.3.0"),
            ("container/chart", "marmot"),
        ):
            with self.planned(f"rendered upgrade to {image}"):
                said = self.sync(chart, f"--set marmot.image=registry.test/{image}", check=False)
                self.assertIn("immutable", said)
                self.sh("kubectl rollout status statefulset shop")
        self.assertNotIn("marmot:1.", str(self.get("pod shop-0")["spec"]))
        self.sync("container/chart", "--set marmot.existingSecret=shop-marmot")

    def test_changing_the_port_and_naming_the_secret(self):
        self.install_django()
        with self.planned("new port"):
            self.upgrade(
                "'port=8080,command={gunicorn,--bind=:8080,--workers=2,shop},"
                "marmot.existingSecret=shop-marmot'"
            )
        self.sh("kubectl get secret shop-marmot")

    def test_wrong_directory(self):
        self.write("shop.yaml", DJANGO)
        self.sh(
            "helm install shop container/chart -f shop.yaml --set env.DATABASE=/tmp/shop.db"
        )
        self.wait_for(
            lambda: (
                "shop.db is not managed" in self.sh("kubectl logs shop-0", False)
            ),
            "the database was not refused",
        )
        self.upgrade("env.DATABASE=/data/shop.db")
        self.settle()
