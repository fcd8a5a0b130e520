"""Debian's Prometheus on loopback, with the shipped alert rules."""

import json
import subprocess
import types
import urllib.parse

import marmot

import pane

RULES = marmot.ROOT / "container/chart/prometheus-alerts.yaml"


def program(name):
    """Returns the path of prometheus or promtool, and fetches them if necessary."""
    subprocess.run([marmot.ROOT / "scripts/get/prometheus"], check=True)
    return marmot.ROOT / "build" / "prometheus" / name


class Prometheus:
    """Scrapes the nodes of a cluster and evaluates the rules once a second."""

    def __init__(self, cluster, job="marmot", targets=None):
        self._server = types.SimpleNamespace(pane=marmot.free_port())
        targets = targets or [f"127.0.0.1:{node.pane}" for node in cluster.nodes]
        config = cluster.folder / "prometheus.yaml"
        config.write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(RULES)],
            "scrape_configs": [{"job_name": job, "static_configs": [{"targets": targets}]}],
        }))
        with open(cluster.folder / "prometheus.log", "w") as log:
            self._process = marmot.spawn(
                [program("prometheus"), f"--config.file={config}",
                 f"--web.listen-address=127.0.0.1:{self._server.pane}",
                 f"--storage.tsdb.path={cluster.folder}/series"], stderr=log)
        if not marmot.eventually(lambda: self._scraped() == len(targets), 60):
            self.close()
            raise AssertionError("Prometheus does not scrape every node")

    def close(self):
        self._process.kill()
        self._process.wait()

    def _ask(self, path):
        return pane.ask(self._server, "/api/v1/" + path).json()["data"]

    def _scraped(self):
        try:
            return len(self.query("marmot_info"))
        except (OSError, ValueError):
            return 0

    def query(self, expression):
        return self._ask("query?query=" + urllib.parse.quote(expression))["result"]

    def alerts(self, states=("pending", "firing")):
        """Returns the alerts about the present state, as NAME or NAME:CONDITION.

        The alerts about trends are left out, because they outlast their cause."""
        (group,) = (g for g in self._ask("rules")["groups"] if g["name"] == "marmot")
        errors = [rule["lastError"] for rule in group["rules"] if rule.get("lastError")]
        assert not errors, errors
        return {
            ":".join(filter(None, (rule["name"], alert["labels"].get("condition"))))
            for rule in group["rules"] for alert in rule["alerts"]
            if alert["state"] in states
        }
