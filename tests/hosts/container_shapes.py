"""The shapes of container that test_differential.py compares, as one Compose project.

A shape that is named after an application starts as that application's image does:
with the same init program, users and restrictions. Its program is probe.py, for
which PROBE stands, and its image is one of images.py.
"""

import dataclasses
import json

import images
from shapes import database

APPLICATION = "shapes"
LIBRARY = "/usr/lib/x86_64-linux-gnu/libz.so.1"
HEALTHY = {"test": ["CMD", "true"], "interval": "3s"}
LEAVES_ORPHANS = {"test": ["CMD", "sh", "-c", "sleep 0.1 &"], "interval": "3s"}
SUPERVISORD = (
    "printf '[supervisord]\\nlogfile=/dev/null\\nlogfile_maxbytes=0\\n[program:app]\\n"
    "user=shop\\nautorestart=true\\nstartsecs=0\\ncommand=PROBE scratch\\n' >/tmp/s.conf; "
    "exec supervisord -n -c /tmp/s.conf"
)
S6 = (
    "mkdir -p /run/s6/app; printf '#!/bin/sh\\nexec s6-setuidgid shop PROBE\\n' >/run/s6/app/run; "
    "chmod +x /run/s6/app/run; exec s6-svscan /run/s6"
)


@dataclasses.dataclass
class Container:
    name: str
    script: str  # The entrypoint runs this with sh, and s6-overlay as its service.
    settings: dict = dataclasses.field(default_factory=dict)
    image: str = "plain"
    is_named: bool = True  # marmot connect gets its name.
    mode: str = "serve"
    application = APPLICATION
    trigger = while_stopped = ":"

    def service(self, user):
        probe = f"/usr/bin/python3 -SI /srv/probe.py {database(APPLICATION)} {self.name} {self.mode}"
        script = self.script.replace("PROBE", probe)
        volumes = [images.USR, "/srv/probe.py:/srv/probe.py:ro", "/srv/notes:/srv/notes"]
        volumes += ["/srv/files:/srv/files"] + ["/srv/data:/srv/data"] * ("outside" not in script)
        is_service = self.image == "s6" and self.mode == "serve"
        start = {"environment": {"SERVICE": script}} if is_service else {"command": ["sh", "-c", script]}
        common = {"image": f"localhost/{self.image}", "hostname": self.name, "volumes": volumes}
        text = json.dumps(common | {"restart": "unless-stopped"} | start | self.settings)
        return json.loads(text.replace("USER", user))


def needs(service, condition):
    return {"depends_on": {service: {"condition": f"service_{condition}"}}}


CONTAINERS = [
    # The application has the name of the first service.
    Container(APPLICATION, "exec PROBE log", {"init": True, "healthcheck": LEAVES_ORPHANS}),
    Container("gitea", S6),
    Container("grafana", "exec PROBE", {"user": "USER"}),
    Container(
        "headscale",
        "exec PROBE",
        {
            "user": "USER",
            "read_only": True,
            "cap_drop": ["ALL"],
            "security_opt": ["no-new-privileges"],
            "healthcheck": HEALTHY,
        },
    ),
    Container("mealie", "chown -R shop /srv/data; exec gosu shop PROBE"),
    Container("n8n", "exec tini -- PROBE", {"user": "USER"}),
    Container("uptime-kuma", "exec dumb-init -- PROBE"),
    Container("jellyfin", "exec PROBE", {"healthcheck": HEALTHY}, "preloading"),
    Container("vaultwarden", "exec PROBE backup", {"healthcheck": HEALTHY}),
    Container("caddy", "exec PROBE outside prompt", needs("vaultwarden", "healthy"), is_named=False),
    Container("linkding", SUPERVISORD),
    Container("pihole", "exec PROBE log drop"),
    Container("nextcloud", "exec PROBE drop"),
    Container("nextcloud-cron", "exec PROBE log clean", is_named=False),
    Container("authelia", "exec setpriv --reuid=shop --regid=shop --init-groups PROBE"),
    Container("redis", "exec PROBE outside prompt", {"restart": "always"}, is_named=False),
    Container("ghost", "exec gosu shop sh -c 'exec PROBE'", {"restart": "always"}),
    Container("ghost-proxy", "exec PROBE outside prompt", {"stop_signal": "SIGQUIT"}, is_named=False),
    # The shell remains the program's parent, and forwards no signal.
    Container("directus", "PROBE; :", {"user": "USER", "stop_grace_period": "2s"}),
    Container("home-assistant", f"export LD_PRELOAD={LIBRARY}; exec PROBE log", image="s6"),
    Container("ofelia", "exec PROBE outside prompt", {"read_only": True, "cap_drop": ["NET_RAW"]}, is_named=False),
    Container("vikunja", "exec PROBE", {"pull_policy": "missing"}),
    Container("trilium", "exec PROBE copy"),
    Container("sonarr", "exec s6-setuidgid shop PROBE", image="s6"),
    Container("paperless", "exec gosu shop PROBE", needs("migrate", "completed_successfully"), "s6"),
    Container("migrate", "exec PROBE migrate row", {"restart": "no"}, "s6", False, "hook"),
]
