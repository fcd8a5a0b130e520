"""The inspections and the drill with ntfy's image, under Docker Compose and Quadlet."""

from typing import ClassVar

import manual
from application_route import BALANCER, PATIENCE, fetch
from drill_route import Damage, Drills, edit, removal
from hosts import eventually
from ntfy_route import (
    COMPOSE,
    COMPOSE_START,
    IMAGE,
    NEXT_IMAGE,
    QUADLET_FILES,
    QUADLET_START,
    Containers,
)

PROJECT = "/srv/ntfy/compose.yaml"
HEALTH = "test ! -s /ill"
USED_PORT = Damage(
    "a used port",
    "systemd-run -q -u other python3 -m http.server 8000 -d /mnt",
    "systemctl stop other",
    "address already in use",
    needs_drill=True,
)


class Engine(Drills):
    """The tests that both engines share."""

    name = "ntfy"
    install_application = Containers.install_application

    def in_container(self, host, command):
        host.type(f"{self.engine} exec $({self.engine} ps -q) sh -c '{command}'")

    def start_ntfy(self):
        self.balance(("http", 8080, 8000, 6011))
        three = self.boot_three(self.files)
        three[0].type(self.start)
        self.assertTrue(eventually(lambda: fetch(three[0].address, 8000, "/notes", "old"), PATIENCE))
        self.create_cluster(three, "-user 101")
        (step,) = manual.steps("CONTAINERS.md#connect-a-container")
        self.connect = step.commands[0]
        if self.engine == "podman":
            self.connect = self.connect.replace("-compose /srv/ntfy ", "")
        self.in_container(three[0], "echo secret >/var/lib/ntfy/key")
        self.assertIn("/var/lib/ntfy has files that other hosts do not get: key.", three[0].type(f"{self.connect} -dry-run"))
        for host in three:
            host.type(f"{self.connect} -local /var/lib/ntfy/key")
        self.assertHealthy(three)
        self.client = self.run_client(lambda name: fetch(BALANCER, 8080, "/notes", name))
        self.assertServesAgain("the start")
        return three

    def check_damages(self, damages):
        three = first, second, third = self.start_ntfy()
        pruning = Damage(
            "a pruned image",
            f"{self.engine} save {IMAGE} >image && {self.engine} system prune -af",
            f"{self.engine} load <image",
            "is missing, as after docker system prune",
        )
        self.survey(three, [pruning, USED_PORT, *damages])
        self.assertNotIn("do not get", first.type("marmot switchover ntfy db2; marmot switchover ntfy db1"))

        first.type(NEXT_IMAGE.format(self.engine, IMAGE))
        self.assertReported(third, "an image of application ntfy has changed")
        for host in second, third:
            host.type(NEXT_IMAGE.format(self.engine, IMAGE))
        self.assertHealthy(three)

        self.in_container(first, "echo yes >/ill")
        self.assertReported(second, "its container's own health check")
        self.assertIsNone(fetch(first.address, 6011, "/health"))
        self.in_container(first, ": >/ill")
        self.assertHealthy(three)
        self.client.stop()
        notes = fetch(BALANCER, 8080, "/notes/json?poll=1").decode()
        self.assertEqual([name for name, _ in self.client.acknowledged if name not in notes], [])


class Compose(Engine, Containers):
    files: ClassVar = {
        PROJECT: COMPOSE.replace(
            "    restart:", f"    healthcheck: {{test: '{HEALTH}', interval: 1s}}\n    restart:"
        )
    }
    start = COMPOSE_START

    def test_damages_updates_and_health_checks_are_reported(self):
        self.check_damages(
            [
                edit("an invalid Compose file", PROJECT, "s/ports:/port:/", "cannot read the project in /srv/ntfy", False),
                removal("a missing override file", "/srv/ntfy/compose.override.yaml", "Marmot's settings"),
                edit("a wrong command", PROJECT, "s/restart: always/command: ntfy wrong/", "wrong"),
                Damage("a stopped Docker", "systemctl stop docker", "systemctl start docker", "Docker does not"),
            ]
        )

    def test_a_container_without_marmot_does_not_stay_on_a_standby(self):
        _, second, _ = self.start_ntfy()
        second.type(f"docker compose --file {PROJECT} up -d")
        self.assertTrue(eventually(lambda: not second.type("docker ps -q"), 60, 1))


class Quadlet(Engine, Containers):
    engine = "podman"
    files: ClassVar = {
        path: text.replace("PublishPort", f"HealthCmd={HEALTH}\nHealthInterval=1s\nPublishPort")
        for path, text in QUADLET_FILES.items()
    }
    start = QUADLET_START

    def test_damages_updates_and_health_checks_are_reported(self):
        drop_in = "/etc/containers/systemd/ntfy.container.d/zz-marmot.conf"
        self.check_damages([removal("a missing drop-in", drop_in, "Marmot's settings")])
