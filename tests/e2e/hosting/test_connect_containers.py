"""What marmot connect refuses before it touches a container. Scripts stand in for
systemd and the engines; tests/hosts/test_containers.py has the real ones."""

import json

from machine import RELEASE, MachineCase

# Each prints the file in /mnt/answers that its arguments select.
PROGRAMS = {
    "systemctl": """case "$*" in
    *" Version") cat /mnt/answers/Version;;
    show*) cd /mnt/answers && grep -H '' [A-Z]* | sed s/:/=/;;
    esac""",
    "busctl": "cat /mnt/answers/command",
    "podman": "cat /mnt/answers/version",
    "docker": """case "$*" in
    info*) cat /mnt/answers/info;;
    "compose config"*) cat /mnt/answers/plain || cat /mnt/answers/config;;
    *" --env-file "*) echo '{"services": {"q": {"command": ["", ":"]}}}';;
    *" config "*) : <compose.yaml; cat /mnt/answers/config;;
    ps*label=marmot.connect=test) echo 0a1b;;
    rm*) echo "$*" >>/mnt/removed;;
    ps*Label*) cat /mnt/answers/labels;;
    "container inspect"*) cat /mnt/answers/container;;
    "volume inspect"*) cat /mnt/answers/volume;;
    esac""",
}
COMPOSE = "-compose /srv/app web"


class Containers(MachineCase):
    def setUp(self):
        super().setUp()
        self.type(f"{RELEASE} && /mnt/release/bin/marmot init -user shop localhost")
        self.type("mkdir -p /run/systemd/system answers /srv/app/data && touch /srv/app/compose.yaml")
        self.type("chmod 755 /srv")
        for name, script in PROGRAMS.items():
            self.write(f"/usr/local/bin/{name}", f"#!/bin/sh\nexec 2>/dev/null\n{script}\nexit 0")
            self.type(f"chmod +x /usr/local/bin/{name}")
        self.answer(ActiveState="inactive", Version="252.38-1")
        self.answer(info={"ServerVersion": "26"}, config={"name": "app", "services": {"web": {}}})

    def write(self, path, text):
        self.type(f"cat >{path} <<'END'\n{text}\nEND")

    def answer(self, **answers):
        for name, value in answers.items():
            self.write(f"answers/{name}", value if isinstance(value, str) else json.dumps(value))

    def assertRefused(self, arguments, reason):
        files = "find /etc/marmot /etc/systemd/system /srv -type f -exec cksum {} + | sort"
        before = self.type(files)
        self.assertIn(reason, self.type(f"! marmot connect {arguments}"))
        self.assertEqual(self.type(files), before)

    def test_a_container_without_a_definition_is_refused(self):
        self.assertRefused("web /data/a.db", "If it is a container")
        self.answer(LoadState="loaded", FragmentPath="/mnt/web.service")
        for command in "/usr/bin/docker run web", "podman start -a web", "sh -c 'docker compose up'":
            self.write("web.service", f"[Service]\nExecStart={command}")
            self.assertRefused("web /data/a.db", "starts a container with a command of its own")

    def test_a_quadlet_unit_that_cannot_work_is_refused(self):
        def command(cgroups):
            return {"data": [["podman", ["podman", "run", f"--cgroups={cgroups}", "image"]]]}

        self.answer(LoadState="loaded", SourcePath="/etc/containers/systemd/web.container")
        self.answer(command=command("split"), version="podman version 4.9.3")
        self.assertRefused("web /data/a.db", "needs Podman 5")
        self.answer(command=command("enabled"), version="podman version 5.4.2")
        self.assertRefused("web /data/a.db", "Remove CgroupsMode=")
        self.answer(command=command("split"), User="shop")
        self.assertRefused("web /data/a.db", "rootless")

    def test_a_project_that_marmot_would_start_differently_is_refused(self):
        self.assertRefused("-compose /srv/app/compose.yaml web /data/a.db", "give the directory")
        self.assertRefused("-compose /srv web /data/a.db", "has no compose.yaml")
        self.assertRefused("-compose /srv/app www /data/a.db", "Name one of: web")
        self.answer(labels="app,/srv/app/compose.yaml,/srv/app/production.yaml,")
        self.assertRefused(f"{COMPOSE} /data/a.db", "created with /srv/app/production.yaml")
        self.answer(plain={"name": "app", "services": {"web": {"user": "7"}}})
        self.assertRefused(f"{COMPOSE} /data/a.db", "reads other files")
        self.answer(info={"ServerVersion": "26", "SecurityOptions": ["name=rootless"]})
        self.assertRefused(f"{COMPOSE} /data/a.db", "rootless")

    def test_a_project_that_the_application_could_change_is_refused(self):
        self.type("touch /srv/app/.env")
        for path in "/srv/app/compose.yaml", "/srv/app/.env", "/srv/app", "/srv":
            self.type(f"chown shop {path}")
            self.assertRefused(f"{COMPOSE} /data/a.db", "which Docker Compose reads as root")
            self.type(f"chown root {path}")

    def test_a_volume_behind_a_link_of_the_application_is_refused(self):
        self.type("mkdir /etc/empty && chown shop /srv/app/data && ln -s /etc/empty /srv/app/data/db")
        bind = {"Type": "bind", "Source": "/srv/app/data/db", "Destination": "/data", "RW": True}
        self.answer(container=[{"Mounts": [bind]}])
        self.assertRefused(f"{COMPOSE} /data/a.db", "symbolic link")
        self.assertEqual(self.type("stat -c %U /etc/empty"), "root\n")

    def test_only_the_node_can_enter_the_directory_of_the_volumes(self):
        self.type("mkdir /etc/marmot/marmot.applications && useradd -g shop member")
        self.write("/etc/marmot/marmot.applications/web", "unit web.service\nrole /a\nuser shop")
        self.type("install -d -m 750 -g shop /var/lib/marmot.volumes/web")
        self.type("/mnt/release/bin/marmot init -user shop localhost -timeout 1; :")
        enter = "env -C /var/lib/marmot.volumes/web true"
        self.type(f"runuser -u shop -- {enter} && ! runuser -u member -- {enter}")

    def test_an_old_systemd_is_refused(self):
        self.answer(Version="237")
        self.assertRefused("web /data/a.db", "needs systemd 240")
        for version in "239 (239-82.el8)", "v245.4-1.fc32":
            self.answer(Version=version)
            self.assertRefused("web /data/a.db", "cannot load web.service")

    def test_a_path_that_the_node_cannot_share_is_refused(self):
        bind = {"Type": "bind", "Source": "/srv/app/data", "Destination": "/data", "RW": True}
        volume = {**bind, "Type": "volume", "Name": "data"}
        self.answer(volume=[{"Driver": "local", "Options": {"device": ":/export"}}])
        for mounts, reason in (
            ([{**bind, "Destination": "/dat"}], "is not on a volume"),
            ([{**bind, "RW": False}], "is read-only"),
            ([{**bind, "Source": "/srv/app/compose.yaml"}], "is not a directory"),
            ([{**volume, "Name": "0f" * 32}], "anonymous volume"),
            ([volume], "a device of its own"),
            ([bind, {**bind, "Destination": "/data/more"}], "another volume at /data/more"),
        ):
            self.answer(container=[{"Mounts": mounts}])
            self.assertRefused(f"{COMPOSE} /data/", reason)
        self.answer(container=[{"Mounts": [bind], "HostConfig": {"PidMode": "host"}}])
        self.assertRefused(f"{COMPOSE} /data/", "shares its process namespace")

    def test_only_containers_with_the_label_of_the_test_are_removed(self):
        self.answer(container=[{"Mounts": []}])
        self.assertRefused(f"{COMPOSE} /data/", "is not on a volume")
        self.assertEqual(self.type("sort -u /mnt/removed").strip(), "rm -f -v 0a1b")

    def test_a_service_that_depends_on_one_for_only_one_host_must_be_named(self):
        bind = {"Type": "bind", "Source": "/srv/app/data", "Destination": "/data", "RW": True}
        services = {"web": {}, "cron": {}, "mailer": {"depends_on": {"cron": {}}}}
        self.answer(config={"name": "app", "services": services}, container=[{"Mounts": [bind]}])
        self.assertRefused(f"-only-one cron {COMPOSE} /data/", "Add -only-one mailer")

    def test_a_dry_run_says_what_happens_to_each_service(self):
        def mounting(source, **more):
            return {"volumes": [{"type": "bind", "source": source, "target": "/data", **more}]}

        needs = {"depends_on": {"migrate": {"condition": "service_completed_successfully"}}}
        services = {
            "web": mounting("/srv/app/data") | needs,
            "migrate": mounting("/srv/app/data"),
            "cron": {"volumes_from": ["web"]},
            "backup": mounting("/srv/app"),
            "reader": mounting("/srv/app/data", read_only=True),
            "cache": mounting("/srv/app/database"),
        }
        self.answer(config={"name": "app", "services": services})
        said = self.type(f"marmot connect -dry-run {COMPOSE} /data/a.db")
        for line in (
            "web runs with Marmot, which restarts it",
            "migrate runs with Marmot, once for each start",
            "cron runs with Marmot, because",
            "backup runs with Marmot, because",
            "reader runs unchanged.",
            "cache runs unchanged.",
            "/data of cache.",
        ):
            self.assertIn(line, said)

    def test_a_volume_of_another_user_is_refused_with_its_number(self):
        bind = {"Type": "bind", "Source": "/srv/app/data", "Destination": "/data", "RW": True}
        self.answer(container=[{"Mounts": [bind]}])
        self.type("sqlite3 /srv/app/data/a.db VACUUM && chown -R 4321 /srv/app/data")
        self.assertRefused(f"{COMPOSE} /data/a.db", "marmot init -name app-web -user 4321")
        self.type("! ls -d /var/lib/marmot.volumes")
