"""Container images whose programs come from Debian.

An image has only a few scripts, and its containers mount the host's /usr (USR).

Debian has s6 but not s6-overlay, so the image "s6" has a stand-in around the real
s6-svscan. Like the original, it starts only as process 1, runs /etc/services.d and
its command, and ends with kill -1. To use the original, unpack a release and set
S6_OVERLAY to that directory.
"""

import os

import route
from hosts import do

# The hosts have no cgroup controllers, and cannot raise a limit of the machine.
ENGINES = r"""
apt-get install -q --no-install-recommends docker.io docker-cli docker-compose podman crun
systemctl disable docker.service docker.socket containerd.service
printf '[containers]\npids_limit=0\ndefault_ulimits=["nofile=4096:4096","nproc=4096:4096"]\n' \
    >/etc/containers/containers.conf
"""
PROGRAMS = """
apt-get install -q --no-install-recommends busybox-static dumb-init gosu libcap2-bin nginx \
    redis-server s6 supervisor tini
systemctl disable nginx redis-server supervisor
"""
LAYER = route.Layer("projects", ENGINES + PROGRAMS)
USR = "/usr:/usr:ro"
S6_OVERLAY = os.environ.get("S6_OVERLAY")
ONLY_FIRST = '#!/usr/bin/busybox sh\n[ $$ = 1 ] || { echo "$0: not process 1"; exit 100; }\n'
RESULTS = "/run/s6-linux-init-container-results"
STAND_IN = {
    "init": '#!/bin/sh\nexec /command/s6-overlay-suexec /command/s6-linux-init "$@"\n',
    "package/admin/s6-overlay/README": "This is a stand-in.\n",
    "command/with-contenv": '#!/bin/sh\nexec "$@"\n',
    "command/s6-overlay-suexec": ONLY_FIRST + 'exec "$@"\n',
    "command/s6-linux-init": f"""{ONLY_FIRST}
mkdir -p {RESULTS} && echo 0 >{RESULTS}/exitcode
rm -rf /run/service && cp -r /etc/services.d /run/service && mkdir /run/service/.s6-svscan
ln -s /command/finish /run/service/.s6-svscan/finish
ln -s /command/halt /run/service/.s6-svscan/SIGTERM
[ $# = 0 ] || {{ (sleep 0.5; "$@"; echo $? >{RESULTS}/exitcode; exec /command/halt) & }}
exec s6-svscan /run/service
""",
    "command/halt": f"""#!/bin/sh
s6-svc -wd -d /run/service/app
echo h >{RESULTS}/haltcode
kill -KILL -1
exec s6-svscanctl -b /run/service
""",
    "command/finish": f'#!/bin/sh\nexit "$(cat {RESULTS}/exitcode)"\n',
}
SERVICE = '#!/command/with-contenv sh\neval "${SERVICE:-exec sleep infinity}"\n'


def install(host, files=None):
    """Prepares a host that has not booted yet. Every image gets the `files`."""
    host.allow_containers()
    do("chroot", host.root, "systemctl", "enable", "docker.service", "containerd.service")
    s6 = {"etc/services.d/app/run": SERVICE} | ({} if S6_OVERLAY else STAND_IN)
    for image, texts in ("plain", files or {}), ("s6", s6):
        top = host.path(f"/root/images/{image}")
        top.mkdir(parents=True)
        for name, text in texts.items():
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).write_text(text, "utf-8")
            (top / name).chmod(0o755)
    if S6_OVERLAY:
        do("cp", "-a", f"{S6_OVERLAY}/.", host.path("/root/images/s6"))
    script = """cd /root/images/plain; mkdir -p data etc root run sbin usr var; mkdir -m 1777 tmp
        cp /etc/passwd /etc/group etc; ln -s /run var/run; ln -s usr/bin usr/lib usr/lib64 .
        echo 'group: files' >etc/nsswitch.conf; cp -a . ../s6"""
    do("chroot", host.root, "sh", "-ec", script)


def load(host, name, *changes, has_s6=False, engine="docker"):
    """Creates or replaces the image localhost/NAME, with lines of a Dockerfile."""
    lines = ["ENV PATH=/usr/sbin:/usr/bin", *changes, *['ENTRYPOINT ["/init"]'] * has_s6]
    flags = " ".join(f"-c '{line}'" for line in lines)
    tree = f"/root/images/{'s6' if has_s6 else 'plain'}"
    host.type(f"tar -c -C {tree} . | {engine} import {flags} - localhost/{name}")
