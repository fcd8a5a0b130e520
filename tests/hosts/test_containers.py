"""ntfy's image under Docker Compose and Quadlet, as CONTAINERS.md connects it."""

import json
import os
import time
from typing import ClassVar

import manual
from application_route import BALANCER, PATIENCE, fetch
from hosts import do, eventually
from hosts_case import say
from ntfy_route import (
    COMPOSE_FILES,
    COMPOSE_START,
    DATA,
    IMAGE,
    INPUTS,
    NEXT_IMAGE,
    QUADLET_FILES,
    QUADLET_START,
    Containers,
)
from pocketbase import MAIL, PASSWORD


class Singleton:
    """The tests that both engines share."""

    def servers(self, among):
        return [host for host in among if host.type("pgrep -u 101 -x ntfy; :")]

    def serving(self, among):
        def answering():
            return [host for host in among if fetch(host.address, 8000, "/v1/health")]

        self.assertTrue(eventually(answering, PATIENCE, 0.5))
        (host,) = self.servers(among)
        return host

    def upload(self, address, port):
        content = os.urandom(30000)
        answer = fetch(address, port, "/files", content, "PUT", {"Filename": "a.bin"})
        self.assertTrue(answer, "the upload has failed")
        self.uploads[json.loads(answer)["id"]] = content

    def assertServesAll(self, host, client):
        expected = {name for name, _ in client.acknowledged} | {"old"}
        lines = fetch(host.address, 8000, "/notes/json?poll=1").splitlines()
        self.assertEqual(expected - {json.loads(line)["message"] for line in lines}, set())
        for name, content in self.uploads.items():
            self.assertTrue(fetch(host.address, 8000, f"/file/{name}") == content, name)
        say(f"{host.name} serves {len(expected)} messages and {len(self.uploads)} attachments")

    def await_mirror(self, three):
        """A crash can lose the files of the last 2 seconds."""
        listing = "ls -ln --time-style=+ /var/lib/marmot.volumes/ntfy/*/attachments | grep ^-"
        self.assertTrue(eventually(lambda: len({h.type(listing) for h in three}) == 1, PATIENCE, 1))

    def test_it_moves_to_three_hosts_and_survives_their_faults(self):
        self.balance(("http", 8080, 8000, 6011))
        three, self.uploads = self.boot_three(self.files), {}
        three[0].type(self.start)
        self.assertTrue(fetch(self.serving(three).address, 8000, "/notes", "old"))
        self.upload(three[0].address, 8000)

        (step,) = manual.steps("CONTAINERS.md#connect-a-container")
        self.create_cluster(three, "-user 101")
        for host in three:
            self.assertIn("reached 3 hosts", host.type(self.adapt(step.commands[0])))
        self.assertHealthy(three)
        self.assertFiles(three, self.files)
        client = self.run_client(lambda name: fetch(BALANCER, 8080, "/notes", name))
        self.assertProgress({"ntfy": client}, "the start")
        self.upload(BALANCER, 8080)

        first = self.serving(three)
        others = [host for host in three if host is not first]
        self.await_mirror(three)
        self.lose(first)
        self.assertProgress({"ntfy": client}, "a lost host")
        second = self.serving(others)
        self.assertServesAll(second, client)
        self.upload(BALANCER, 8080)

        self.bring_back(first)
        self.assertHealthy(three)
        self.check_update(three, second, client)
        self.check_killed_companion(three, second, client)
        client.stop()
        self.assertServesAll(self.serving(three), client)
        self.check_disconnect(three, client)

    def check_update(self, three, active, client):
        """The first host has just rebooted as a standby."""
        self.assertEqual(self.servers(three), [active])
        for host in three:
            host.type(NEXT_IMAGE.format(self.engine, IMAGE))
            host.type(self.start.replace("start", "restart"))
        self.assertTrue(eventually(lambda: active.type("pgrep -f '^ntfy serve --behind'; :"), PATIENCE))
        self.assertProgress({"ntfy": client}, "a new image")
        self.assertEqual(self.servers(three), [active])
        environment = active.type("tr '\\0' '\\n' </proc/$(pgrep -x ntfy)/environ")
        self.assertRegex(environment, r"MARMOT_SINGLETON=\d+:")

    def check_killed_companion(self, three, active, client):
        """The container must die although its engine does not answer."""
        self.assertHealthy(three)
        (pid,) = active.type("pgrep -x ntfy").split()
        active.type("systemctl kill -s STOP docker.service; :")
        active.type("systemctl kill -s KILL marmot-companion-ntfy")
        began = time.monotonic()
        alive = f"ps -o stat= -p {pid} | grep -v Z; :"
        self.assertTrue(eventually(lambda: not active.type(alive), 3))
        say(f"the container died {time.monotonic() - began:.2f} s after its companion")
        active.type("systemctl kill -s CONT docker.service; :")
        self.assertProgress({"ntfy": client}, "a killed companion")
        self.assertHealthy(three)
        three[0].type("marmot switchover ntfy")
        self.assertProgress({"ntfy": client}, "a switchover")

    def check_disconnect(self, three, client):
        active = self.serving(three)
        standby = next(host for host in three if host is not active)
        sql = "INSERT INTO messages SELECT * FROM messages LIMIT 0; PRAGMA user_version=7"
        standby.type(f"marmot exec ntfy -- sqlite3 -cmd '.timeout 9000' {DATA}/cache.db '{sql}' </dev/null")
        read = "sqlite3 -readonly /var/lib/marmot.volumes/ntfy/*/cache.db 'PRAGMA user_version'"
        self.assertTrue(eventually(lambda: active.type(read) == "7\n"))

        self.await_mirror(three)
        standby.type("marmot disconnect ntfy")
        self.assertLeavesNothing(standby)
        standby.type(self.start)
        self.assertServesAll(self.serving([standby]), client)
        self.assertTrue(fetch(standby.address, 8000, "/notes", "alone"))

    def test_a_failed_connect_leaves_the_container_running(self):
        three = self.boot_three(self.files)
        host = three[0]
        host.type(self.start)
        self.serving(three)
        self.create_cluster(three, "-user 101")
        command = self.adapt("marmot connect -compose /srv/ntfy ntfy")
        self.assertIn("Would write", host.type(f"{command} -dry-run {DATA}/"))
        for arguments, reason in (
            ("/etc/ntfy/a.db", "is not on a volume"),
            (f"{DATA}/b.db", "no SQLite database"),
            (f"-check http://localhost:8001/ -timeout 5 {DATA}/", "is as before"),
        ):
            self.assertIn(reason, host.type(f"! {command} {arguments}"))
            self.assertLeavesNothing(host)
            self.assertIs(self.serving(three), host)
            self.assertTrue(fetch(host.address, 8000, "/notes", "a note"))


class ComposeSingleton(Singleton, Containers):
    files = COMPOSE_FILES
    start = COMPOSE_START

    def adapt(self, command):
        return command

    def test_a_standby_that_reboots_without_its_volume_names_the_remedy(self):
        three = first, second, _ = self.boot_three(self.files)
        first.type(self.start)
        self.assertTrue(fetch(self.serving(three).address, 8000, "/notes", "old"))
        self.uploads = {}
        self.upload(first.address, 8000)
        self.create_cluster(three, "-user 101")
        (step,) = manual.steps("CONTAINERS.md#connect-a-container")
        for host in three:
            host.type(step.commands[0])
        self.delete_volumes(second, "/srv/ntfy")
        second.shut_down()
        second.boot()
        self.assertTrue(eventually(lambda: second.type("find /var/lib/marmot.volumes -size 30000c"), PATIENCE))
        said = self.repair(second, f"! {step.commands[0]}")  # The mirror has made it non-empty.
        self.assertIn("give the volume to that user", said)
        second.type(f"chown 101 /var/lib/docker/volumes/ntfy_data/_data && {step.commands[0]}")
        self.assertHealthy(three)
        first.type(f"marmot switchover ntfy {self.status(second)['node']['id']}")
        self.assertIn(b"old", fetch(second.address, 8000, "/notes/json?poll=1"))


class QuadletSingleton(Singleton, Containers):
    engine = "podman"
    files = QUADLET_FILES
    start = QUADLET_START

    def adapt(self, command):
        return command.replace("-compose /srv/ntfy ", "")


class ComposeOnAllHosts(Containers):
    """The project is in a private directory, and has an override file and a .env."""

    files: ClassVar = {
        "/root/beat/docker-compose.yml": f"services:\n  worker:\n    image: {IMAGE}\n",
        "/root/beat/docker-compose.override.yml": (
            "services:\n  worker:\n    command: worker\n    restart: unless-stopped\n"
            f'    hostname: $NAME\n    volumes: ["./data:{DATA}"]\n'
        ),
    }

    def writers(self, host):
        sql = "SELECT DISTINCT host || ':' || user FROM beats ORDER BY 1"
        return host.type(f"sqlite3 -readonly /root/beat/data/worker.db \"{sql}\"; :").split()

    def test_a_volume_is_used_when_its_disk_is_mounted_after_the_boot(self):
        three = self.boot_three(self.files)
        host = three[0]
        host.write("/etc/fstab", "/disk /data none bind,nofail 0 0\n")
        host.type("install -d -o 101 /disk/beat && mkdir /data && mount /data")
        host.type(f"sed -i -E 's,[a-z./]+:{DATA},/data/beat:{DATA},' beat/*.y*ml")
        host.type("(cd beat && echo NAME=db1 >.env && docker compose up -d)")
        self.assertTrue(eventually(host.path("/disk/beat/worker.db").exists, PATIENCE))
        self.create_cluster(three, "-user 101")
        host.type(f"marmot connect -singleton -compose beat worker {DATA}/")
        host.write("/etc/fstab", "/absent /data ext4 nofail 0 0\n")
        self.reboot([host])
        host.type("until marmot info; do sleep 1; done; mount --bind /disk /data")
        count = "sqlite3 -readonly /disk/beat/worker.db 'SELECT count(*) FROM beats'"
        before = int(host.type(count))
        self.assertTrue(eventually(lambda: int(host.type(count)) > before, PATIENCE))

    def test_every_host_writes_and_tools_are_replicated(self):
        three = self.boot_three(self.files)
        for host in three:
            host.type(f"echo NAME={host.name} >beat/.env && chmod 600 beat/.env")
        first, second, third = three
        first.type("(cd beat && docker compose up -d)")
        self.assertTrue(eventually(lambda: self.writers(first) == ["db1:101"]))
        self.create_cluster(three, "-user 101")
        connect = f"marmot connect -compose beat worker {DATA}/"
        for host in three:
            self.assertIn("reached 3 hosts", host.type(connect))
        self.assertIn("Nothing to change", first.type(connect))
        everyone = ["db1:101", "db2:101", "db3:101"]
        self.assertTrue(eventually(lambda: all(self.writers(h) == everyone for h in three), PATIENCE))
        self.assertFiles(three, self.files)

        insert = f"sqlite3 -cmd '.timeout 9000' {DATA}/worker.db \"INSERT INTO beats VALUES('%s', 0)\""
        second.type("cd beat")
        before = second.type("docker compose ps -q")
        second.type("docker compose up -d")
        self.assertEqual(second.type("docker compose ps -q"), before)
        second.type(f"docker compose exec -T worker {insert % 'exec'} </dev/null")
        second.type(f"docker compose run -T --rm worker {insert % 'run'} </dev/null")
        without = f"docker compose exec -T worker env -u LD_PRELOAD {insert % 'plain'}"
        self.assertIn("locked", second.type(f"! {without.replace('9000', '0')} </dev/null"))
        expected = [*everyone, "exec:0", "run:0"]
        self.assertTrue(eventually(lambda: self.writers(first) == expected), self.writers(first))

        third.shut_down()
        third.boot()
        self.assertTrue(eventually(lambda: third.type("pgrep -x worker; :"), PATIENCE))
        self.assertHealthy(three)
        first.type("marmot stop beat-worker")
        second.type("docker compose up -d")
        self.assertIn("marmot exec", second.type("! docker compose run -T --rm worker </dev/null"))
        self.assertEqual(second.type("pgrep -x worker; :"), "")

        second.type("marmot disconnect beat-worker")
        self.assertLeavesNothing(second)
        self.assertEqual(second.type("cat .env; stat -c %a .env"), "NAME=db2\n600\n")
        self.assertEqual(second.type("ls"), "data\ndocker-compose.override.yml\ndocker-compose.yml\n")


class StaticImage(Containers):
    """The image has only a static Go program, which runs as root.

    A second instance with its own files stands for a proxy that depends on the first."""

    files: ClassVar = {
        "/srv/pb/compose.yaml": (
            'services:\n  pb:\n    image: localhost/pb\n    ports: ["8000:8090"]\n'
            '    volumes: ["data:/pb_data"]\n'
            '  proxy:\n    image: localhost/pb\n    depends_on: [pb]\n    ports: ["8001:8090"]\n'
            '    entrypoint: [/bin/pocketbase, serve, --dir=/own, "--http=0.0.0.0:8090"]\n'
            "volumes:\n  data:\n"
        )
    }

    def load_image(self, *engine):
        entrypoint = 'ENTRYPOINT ["/bin/pocketbase", "--dir=/pb_data"]'
        command = 'CMD ["serve", "--http=0.0.0.0:8090"]'
        words = *engine, "import", "-c", entrypoint, "-c", command, "-", "localhost/pb"
        do("sh", "-c", 'tar -c -C "$0" . | "$@"', INPUTS / "pocketbase", *words)

    def call(self, host, path, token="", **fields):
        headers = {"Content-Type": "application/json", "Authorization": token}
        body = json.dumps(fields) if fields else None
        return json.loads(fetch(host.address, 8000, f"/api/{path}", body, headers=headers) or "null")

    def test_it_is_replicated_and_a_standby_recovers_from_a_deleted_volume(self):
        three = first, second, third = self.boot_three(self.files)
        first.type("cd /srv/pb && docker compose up -d; cd /root")
        self.assertTrue(eventually(lambda: self.call(first, "health"), PATIENCE, 1))
        self.create_cluster(three, "-user 0")
        connect = "marmot connect -compose /srv/pb -singleton pb proxy /pb_data/"
        connect += " -check http://localhost:8000/api/health"
        for host in three:
            said = host.type(connect)
            self.assertIn("reached 3 hosts", said)
            self.assertEqual("also uses the database /own/data.db" in said, host is first, said)
            self.assertNotIn("the database /pb_data", said)
        tool = f"/bin/pocketbase --dir=/pb_data superuser upsert {MAIL} {PASSWORD}"
        self.assertNotIn("local database", third.type(f"marmot exec pb -- {tool} </dev/null"))
        said = third.type(f"marmot exec pb -- {tool} --dir=/elsewhere </dev/null")
        self.assertIn("/elsewhere/data.db is a local database", said)
        login = "collections/_superusers/auth-with-password"
        token = self.call(first, login, identity=MAIL, password=PASSWORD)["token"]
        self.assertTrue(self.call(first, "collections", token, name="notes", type="base"))

        self.delete_volumes(second, "/srv/pb")
        self.repair(second, connect)
        self.assertHealthy(three)
        first.type(f"marmot switchover pb {self.status(second)['node']['id']}")
        self.assertTrue(eventually(lambda: self.call(second, "collections/notes", token)))
        self.assertTrue(eventually(lambda: fetch(second.address, 8001, "/api/health"), PATIENCE, 1))
