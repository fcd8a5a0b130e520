"""The chart's objects as the API server sees them. These tests start no pod."""

import textwrap

import manual
from deployment import DJANGO, RELEASED_CHART, Deployment, without
from marmot import ROOT

(RENDERED,) = manual.blocks("yaml")["KUBERNETES.md#argo-cd-and-helm-template"]
NO_PODS = without("livenessProbe", DJANGO) + "replicas: 0\n"
ALL_VALUES = ROOT / "tests/kubernetes/all-values.yaml"
LEGACY = {"app": "shop"}


def standard(chart):
    return {"app.kubernetes.io/name": chart, "app.kubernetes.io/instance": "shop"}


class Objects(Deployment):
    def setUp(self):
        super().setUp()
        self.write("shop.yaml", NO_PODS)

    def selectors(self):
        sets = self.get("statefulsets")["items"]
        return {s["metadata"]["name"]: s["spec"]["selector"]["matchLabels"] for s in sets}

    def make_umbrella(self, chart, *aliases):
        self.sh(f"rm -rf umbrella; mkdir -p umbrella/charts; cp -rL {chart} umbrella/charts/marmot")
        dependencies = "".join(f"- {{name: marmot, version: 0.0.0, alias: {a}}}\n" for a in aliases)
        self.write("umbrella/Chart.yaml", f"apiVersion: v2\nname: umbrella\nversion: 1.0.0\ndependencies:\n{dependencies}")
        self.write("umbrella/values.yaml", "".join(f"{a}:\n{textwrap.indent(NO_PODS, '  ')}" for a in aliases))

    def test_a_second_sync_changes_nothing(self):
        self.write("rendered.yaml", RENDERED)
        self.sync("container/chart", "-f rendered.yaml")
        self.wait_for(lambda: "data" in self.get("secret shop-marmot-token"), "no secret is generated")
        self.sync("container/chart", "-f rendered.yaml", verb="diff")
        self.assertEqual(self.selectors(), {"shop": standard("marmot")})

    def test_a_rendered_release_of_1_0_0_keeps_its_values(self):
        for chart in RELEASED_CHART, "container/chart":
            self.sync(chart, "--set marmot.existingSecret=marmot")
            self.assertEqual(self.selectors(), {"shop": LEGACY})

    def test_the_selector_and_the_name_cannot_change(self):
        self.sh(f"helm install shop {RELEASED_CHART} -f shop.yaml")
        upgrade = "helm upgrade shop container/chart -f shop.yaml"
        for _ in range(2):
            self.assertIn("has the legacy selector", self.sh(f"{upgrade} --set selector=standard", False))
            self.assertIn("empty volumes", self.sh(f"{upgrade} --set fullnameOverride=other", False))
            self.sh(upgrade)
            self.assertEqual(self.selectors(), {"shop": LEGACY})

    def test_aliases(self):
        self.make_umbrella("container/chart", "web", "blog")
        self.sh("helm install shop umbrella; helm upgrade shop umbrella")
        self.assertEqual(self.selectors(), {"shop-web": standard("web"), "shop-blog": standard("blog")})

    def test_an_alias_of_1_0_0_keeps_its_name(self):
        self.make_umbrella(RELEASED_CHART, "web")
        self.sh("helm install shop umbrella")
        self.make_umbrella("container/chart", "web", "blog")
        self.assertIn("two aliases", self.sh("helm upgrade shop umbrella", False))
        for aliases in ["web"], ["web", "blog"]:
            self.make_umbrella("container/chart", *aliases)
            self.sh("helm upgrade shop umbrella")
        self.assertEqual(self.selectors(), {"shop": LEGACY, "shop-blog": standard("blog")})

    def test_the_server_accepts_all_values_as_restricted(self):
        output = self.sh(
            f"set -o pipefail; helm template shop container/chart -f {ALL_VALUES} |"
            "kubectl apply --server-side --dry-run=server --validate=strict --warnings-as-errors -f -"
        )
        self.assertIn("ingress.networking.k8s.io/shop", output)
