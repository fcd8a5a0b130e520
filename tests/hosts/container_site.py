"""shape_site.py for the Compose project of container_shapes.py."""

import json
import shutil

import hosts
import images
import shape_site
from container_shapes import APPLICATION, LIBRARY
from hosts import do
from shape_site import NOTES
from shapes import database

PROJECT = f"/srv/{APPLICATION}"


def install(host, shapes):
    """Adds the project to a host that has not booted yet."""
    images.install(host)
    shutil.copy(hosts.ROOT / "tests/hosts/probe.py", host.path("/srv"))
    script = f"""mkdir {PROJECT}; install -d -o shop -g shop {NOTES} /srv/data /srv/files
        install -o shop /dev/null {NOTES}/events; echo $(id -u shop):$(id -g shop)"""
    user = do("chroot", host.root, "sh", "-ec", script).stdout.strip()
    services = {shape.name: shape.service(user) for shape in shapes}
    host.write(f"{PROJECT}/compose.yaml", json.dumps({"services": services}))


class Project:
    """Replaces the steps of shape_site.Site that use units."""

    def compose(self, words):
        self.run(f"(cd {PROJECT} && docker compose --progress quiet {words} </dev/null)")

    def units(self, pattern=""):
        return [shape.name for shape in self.shapes if shape.mode == "serve"]

    def load_images(self):
        schema = "PRAGMA journal_mode=WAL; CREATE TABLE t(unit, text)"
        self.host.type(f"runuser -u shop sqlite3 {database(APPLICATION)} '{schema}'")
        for host in self.machines:
            images.load(host, "plain")
            images.load(host, "preloading", f"ENV LD_PRELOAD={LIBRARY}")
            images.load(host, "s6", has_s6=True)

    def note(self, command):
        """Records each line that the command prints, as a unit and a fact."""
        lines = self.host.type(f"(cd {PROJECT} && {command}); :").splitlines()
        with self.host.path(f"{NOTES}/events").open("a") as events:
            events.writelines(json.dumps(line.split(None, 1)) + "\n" for line in lines)

    def await_jobs(self):
        self.wait("systemd", lambda: self.host.type("systemctl --no-legend list-jobs"))

    def ask(self, request):
        super().ask(request)
        self.note(f"docker compose --ansi never logs | grep 'logged {request}$' | sed 's/-1 *|//'")
        self.note("ps -eo stat,etimes,comm | awk '/^Z/ && $2 > 2 { print $3, \"is a zombie\" }'")

    def reload(self):
        """After docker kill, Docker would no longer restart a container."""
        inits = f"docker compose ps -q {APPLICATION} grafana mealie n8n uptime-kuma nextcloud-cron"
        self.run(f"(cd {PROJECT} && kill -HUP $(docker inspect -f '{{{{.State.Pid}}}}' $({inits})))")

    def restart(self):
        self.compose(f"restart {APPLICATION} gitea sonarr nextcloud-cron redis")

    def crash(self):
        self.run("pkill -KILL -f '^/usr/bin/python3 .* serve'")
        self.await_event("start", self.units())

    def update(self):
        for host in self.machines:
            images.load(host, "s6", "ENV VERSION=2", has_s6=True)
            images.load(host, "plain", "ENV VERSION=2")
        self.compose("up -d")

    def maintenance(self):
        self.stop()
        self.await_end()
        self.wait("the containers", lambda: self.host.type("docker ps -q"))
        self.note("docker compose ps -a --format '{{.Service}} exits with {{.ExitCode}}'")
        self.start()


class Plain(Project, shape_site.Plain):
    def prepare(self):
        self.load_images()

    def start(self):
        self.compose("up -d")

    def stop(self):
        self.compose("stop")

    def kill(self):
        self.compose("kill")

    revive = start

    def reboot(self):
        """Docker alone would neither keep the order nor run the job."""
        self.stop()
        super().reboot()
        self.start()


class Connected(Project, shape_site.Connected):
    def prepare(self):
        self.load_images()
        names = " ".join(shape.name for shape in self.shapes if shape.is_named)
        for host in self.machines:
            words = f"{self.flags} -local {NOTES} -local /srv/files -compose {PROJECT} {names} {database(APPLICATION)}"
            host.type(f"marmot connect -timeout 180 {words}")
            if host is self.host:
                self.stop()
            else:
                self.companions(host, "stop")
        self.await_end()
