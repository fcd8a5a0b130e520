"""The manual's procedures for lost volumes, and for the plain manifests."""

import json
import pathlib
import re
import subprocess

import clients
import manual
from deployment import DJANGO, STATE, Deployment
from marmot import ROOT

IN_VOLUME = "/var/lib/marmot/databases/shop.db"


class Recovery(Deployment):
    def start_s3(self):
        address = "10.200.0.1:9000"
        (self.directory / "s3/bucket").mkdir(parents=True)
        command = (
            f"rclone serve s3 s3 --addr {address} --auth-key key-id,secret-key --log-file s3.log"
        )
        server = self.enterContext(
            subprocess.Popen(command.split(), cwd=self.directory)
        )
        self.addCleanup(server.kill)
        self.write(
            "keys",
            f"AWS_ENDPOINT_URL=http://{address}\nAWS_ACCESS_KEY_ID=key-id\n"
            "AWS_SECRET_ACCESS_KEY=secret-key\nAWS_REGION=us-east-1\nAWS_EC2_METADATA_DISABLED=true\n",
        )
        self.sh("kubectl create secret generic archive-keys --from-env-file=keys")
        program = ROOT / "build/portable/amd64/bin/marmot"
        self.sh(f"{program} create-archive -archive-keys keys s3://bucket/shop")

    def test_one_volume(self):
        self.install_django()
        with self.planned("one lost volume"):
            self.follow("KUBERNETES.md#replace-a-lost-volume")
        self.assertEqual(self.status("shop-1")["node"]["id"], 4)

    def test_two_volumes(self):
        self.install_django()
        lose, recover = manual.steps("KUBERNETES.md#lose-most-volumes")
        with self.event("two lost volumes"):
            # Otherwise the pod that stops last could still admit the other's replacement.
            with self.cut_off("shop-1"), self.cut_off("shop-2"):
                self.wait_for(lambda: not self.ready_pods(), "a minority is ready")
                lose.run_with(self.sh)
            recover.run_with(self.sh)
        cluster = self.status()["node"]["cluster"]
        self.assertIn("nothing was changed", self.sh(*recover.commands, check=False))
        with self.planned("restart after the recovery"):
            self.sh("kubectl delete pod shop-0")
        self.assertEqual(self.status()["node"]["cluster"], cluster)

    def test_all_volumes_with_an_archive(self):
        self.start_s3()
        self.install_django(*manual.blocks("yaml")["KUBERNETES.md#back-up-and-restore"])
        with self.event("all volumes lost, archive", may_lose=True):
            archived = self.client.acknowledged.copy()
            self.sh("kubectl exec shop-0 -c marmot -- marmot verify -archive")
            self.follow("KUBERNETES.md#lose-all-volumes")
        self.assertLessEqual(archived, self.client.rows())

    def test_all_volumes_with_a_backup(self):
        self.install_django()
        (step,) = manual.steps("KUBERNETES.md#back-up-and-restore")
        backup, _, restore, _ = step.commands
        with self.event("all volumes lost, backup", may_lose=True):
            saved = self.client.acknowledged.copy()
            self.sh(backup)
            self.follow("KUBERNETES.md#lose-all-volumes")
            self.settle()
            self.sh(restore)
        self.assertLessEqual(saved, self.client.rows())

    def restore_claim(self, original):
        name, spec = original["metadata"]["name"], original["spec"]
        del spec["volumeName"]
        claim = original | {"metadata": {"name": name}, "status": {}}
        self.write("claim.json", json.dumps(claim))
        self.sh(
            f"kubectl create -f claim.json; kubectl wait pvc/{name} --for=jsonpath=.status.phase=Bound"
        )
        self.sh(
            f"mv -T {name} {STATE}/volumes/{self.get(f'pvc {name}')['spec']['volumeName']}"
        )

    def test_another_namespace(self):
        self.install_django()
        claims = self.get("pvc")["items"]
        with self.event("uninstall and install"):
            saved = self.client.acknowledged.copy()
            self.sh("helm uninstall shop")
            self.settle(0)
            for claim in claims:
                self.sh(
                    f"cp -a {STATE}/volumes/{claim['spec']['volumeName']} {claim['metadata']['name']}"
                )
            self.install(DJANGO)
            self.client.address = self.service()
        with self.planned("the original, while a copy starts"):
            self.enter_new_namespace()
            for claim in claims:
                self.restore_claim(claim)
            self.install(DJANGO)
        copy = clients.Django(self.service())
        copy.write(10**9)
        self.assertLessEqual(saved, copy.rows())
        self.assertNotIn(10**9, self.client.rows())
        self.assertNotIn(max(self.client.acknowledged), copy.rows())


class Manifests(Deployment):
    def apply(self, tree, image):
        text = pathlib.Path(tree, "container/kubernetes.yaml").read_text("utf-8")
        text = text.replace("image: marmot", f"image: registry.test/{image}")
        text = text.replace("image: shop", "image: registry.test/shop")
        words = "--", "gunicorn", "--bind=:8000", f"--env=DATABASE={IN_VOLUME}", "shop"
        text = re.sub(r"--(, |\n +- )shop\b", lambda old: old[1].join(words), text)
        self.write("kubernetes.yaml", text)
        self.follow("KUBERNETES.md#without-helm")
        self.settle()

    def test_without_helm(self):
        self.apply(ROOT, "marmot")
        self.client = clients.Django(self.service())
        with self.planned("deleted pod"):
            self.sh("kubectl delete pod shop-0")
