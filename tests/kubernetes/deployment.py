"""The release `shop` in a namespace of its own, and the events that it must survive."""

import contextlib
import json
import os
import pathlib
import re
import subprocess
import tempfile
import time
import unittest

import clients
import manual
from marmot import ROOT, eventually

STATE = pathlib.Path(os.environ["STATE"])
SITE = ROOT / "tests/kubernetes/site"
RELEASED_CHART = "$PREPARED/released_chart/container/chart"
CHART_120 = "$PREPARED/release_120/container/chart"
CHART_130 = "$PREPARED/release_130/container/chart"
PATIENCE_S = 300
(DJANGO,) = manual.blocks("yaml")["KUBERNETES.md#deploy-on-kubernetes"]
(NTFY,) = manual.blocks("yaml")["KUBERNETES.md#run-a-singleton"]
PODS = "-l app.kubernetes.io/instance=shop"


def without(key, values):
    return re.sub(rf"(?m)^{key}: .*\n", "", values)


def alone(test):
    """Marks a test that drains or crashes a worker."""
    test.runs_alone = True
    return test


def is_ready(pod):
    conditions = {c["type"]: c["status"] for c in pod["status"].get("conditions", [])}
    return (
        conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]
    )


class Shell(unittest.TestCase):
    """Commands run in a directory that stays in build/kubernetes, with their output."""

    def setUp(self):
        self.directory = pathlib.Path(
            tempfile.mkdtemp(dir=STATE, prefix=f"{self.id()}.")
        )
        (self.directory / "container").symlink_to(ROOT / "container")
        self.env = dict(os.environ)

    def sh(self, command, check=True):
        done = subprocess.run(
            ["bash", "-ec", command],
            cwd=self.directory,
            env=self.env,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=2 * PATIENCE_S,
            check=False,
        )
        with open(self.directory / "commands.log", "a", encoding="utf-8") as log:
            print(time.strftime("%T $"), command, f"\n{done.stdout[:1000]}", file=log)
        if check:
            self.assertEqual(done.returncode, 0, f"{command}\n{done.stdout}")
        return done.stdout

    def write(self, name, text):
        text = text.replace("registry.example.com", "registry.test")
        (self.directory / name).write_text(text, "utf-8")

    def wait_for(self, check, what):
        self.assertTrue(
            eventually(check, PATIENCE_S, 2), f"{what}; see {self.directory}"
        )


class Deployment(Shell):
    pod_security = "restricted"

    def setUp(self):
        super().setUp()
        self.sh("cp $KUBECONFIG kubeconfig")
        self.env["KUBECONFIG"] = str(self.directory / "kubeconfig")
        self.addCleanup(self.sh, f"KUBECONFIG={STATE}/kubeconfig {SITE} renew_volumes")
        self.enter_new_namespace()

    def enter_new_namespace(self):
        self.namespace = name = f"test-{os.urandom(3).hex()}"
        self.sh(f"""kubectl create namespace {name}
            kubectl label namespace {name} pod-security.kubernetes.io/enforce={self.pod_security}
            kubectl config set-context --current --namespace {name}""")
        self.addCleanup(self.sh, f"kubectl delete namespace {name} --wait=false")
        self.addCleanup(self.sh, f"kubectl -n {name} delete statefulset,deployment,pvc --all")
        logs = f"logs {PODS} --all-containers --prefix --timestamps --tail=-1 --ignore-errors"
        for command in logs, "get pods,events":
            self.addCleanup(self.sh, f"kubectl -n {name} {command} >>{name}.log", False)

    def follow(self, place):
        for step in manual.steps(place):
            step.run_with(self.sh)

    def install(self, values):
        self.write("shop.yaml", values)
        self.follow("KUBERNETES.md#deploy-on-kubernetes")

    def install_django(self, more=""):
        self.install(DJANGO + more)
        self.client = clients.Django(self.service())

    def install_ntfy(self, values=NTFY):
        self.install(values)
        self.client = clients.Ntfy(self.service())

    def sync(self, chart, flags="", check=True, verb="apply"):
        """Applies the rendered chart, as Argo CD does."""
        render = f"helm template shop {chart} -f shop.yaml {flags}"
        return self.sh(f"set -o pipefail; {render} | kubectl {verb} --server-side -f -", check)

    def upgrade(self, setting):
        self.sh(f"helm upgrade shop container/chart -f shop.yaml --set {setting}")
        self.sh("kubectl rollout status statefulset shop")

    # ---- observations ----

    def get(self, what):
        return json.loads(self.sh(f"kubectl get -o json {what}"))

    def service(self):
        return self.get("service shop")["spec"]["clusterIP"]

    def worker_of(self, pod):
        return self.get(f"pod {pod}")["spec"]["nodeName"]

    def ready_pods(self):
        return {p["metadata"]["name"] for p in self.get("pods")["items"] if is_ready(p)}

    def status(self, pod="shop-0"):
        return json.loads(
            self.sh(f"kubectl exec {pod} -c marmot -- marmot status -json")
        )

    def application_status(self, pod):
        containers = self.get(f"pod {pod}")["status"]["containerStatuses"]
        return next(container for container in containers if container["name"] == "shop")

    def restarts(self, pod):
        return self.application_status(pod)["restartCount"]

    def logs(self, what):
        return self.sh(f"kubectl logs {what}", False)

    def is_settled(self, count):
        if list(map(is_ready, self.get("pods")["items"])) != [True] * count:
            return False
        if count == 0:
            return True
        status = self.status()
        roles = [peer["role"] for peer in status["peers"]]
        return (
            roles == ["voter"] * count
            and status["overview"]["verdict"]["state"] == "healthy"
        )

    def settle(self, count=3):
        self.wait_for(lambda: self.is_settled(count), f"no {count} healthy voters")

    def wait_steady(self, load):
        since = time.monotonic()
        self.wait_for(lambda: load.is_steady(since), "requests keep failing")

    @contextlib.contextmanager
    def event(self, name, count=3, may_lose=False):
        """Runs the client until `count` pods have settled, and prints a row of results."""
        with clients.Load(self.client) as before:
            self.wait_steady(before)
        with clients.Load(self.client) as load:
            yield load
            self.settle(count)
            self.wait_steady(load)
        self.write(f"{name}.errors", "".join(f"{a.error}\n" for a in load.failures()))
        lost = self.client.acknowledged - self.client.rows()
        print(
            f"\n  {type(self.client).__name__}, {name}: {len(load.failures())} of {len(load.futures)} failed,",
            f"the last after {load.last_failure_s():.1f} s; longest {load.longest_s():.1f} s;",
            f"{len(lost)} lost; load {os.getloadavg()[0]:.0f}",
            end=" ",
            flush=True,
        )
        self.assertTrue(may_lose or not lost, lost)
        self.sh("kubectl exec shop-0 -c marmot -- marmot verify")

    @contextlib.contextmanager
    def planned(self, name, count=3):
        with self.event(name, count) as load:
            yield load
        with self.subTest(name):
            self.assert_undisturbed(load)

    def assert_undisturbed(self, load):
        self.assertEqual([attempt.error for attempt in load.failures()], [])

    # ---- events ----

    def scale(self, count):
        self.sh(f"kubectl scale statefulset shop --replicas={count}")

    def pause(self, pod, program):
        self.sh(f"kubectl exec {pod} -- sh -c 'kill -STOP $(pidof {program})'")

    def drain(self, pod, flags="", check=True):
        worker = self.worker_of(pod)
        self.addCleanup(self.sh, f"kubectl uncordon {worker}")
        return self.sh(
            f"kubectl drain {worker} --ignore-daemonsets --delete-emptydir-data {flags}",
            check,
        )

    @contextlib.contextmanager
    def cut_off(self, pod):
        """The pod reaches no other pod, but the Service and the probes reach it."""
        address = self.get(f"pod {pod}")["status"]["podIP"]
        rules = [
            f"FORWARD {a} {address} {b} 10.201.0.0/16 -j DROP"
            for a, b in (("-s", "-d"), ("-d", "-s"))
        ]
        self.sh("; ".join(f"iptables -t mangle -I {rule}" for rule in rules))
        try:
            yield
        finally:
            self.sh("; ".join(f"iptables -t mangle -D {rule}" for rule in rules))

    def survive_crash(self, pod):
        worker = self.worker_of(pod)
        site = f"KUBECONFIG={STATE}/kubeconfig {SITE}"
        taint = (
            f"kubectl taint node {worker} node.kubernetes.io/out-of-service:NoExecute"
        )
        with self.event("crashed worker") as load:
            self.sh(f"{site} crash_worker {worker[-1]}")
            self.addCleanup(self.sh, f"{site} start_worker {worker[-1]}")
            self.wait_for(lambda: pod not in self.ready_pods(), "the pod stays ready")
            self.wait_steady(load)
            self.sh(taint)
            self.addCleanup(self.sh, f"{taint}-")
