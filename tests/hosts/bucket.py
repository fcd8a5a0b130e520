"""An object store on db5, and the guide's steps that archive to it."""

import shutil

import hosts
import manual

from archive import tool

CONFIG = "/etc/marmot/marmot.conf"


def prepare():
    hosts.do(hosts.ROOT / "scripts/get/archive-tool", "minio")


def start(host):
    shutil.copy(tool("minio"), host.path("/usr/bin"))
    host.type(
        "mkdir -p /srv/drive/backups && systemd-run -E MINIO_ROOT_USER=your-key-id "
        "-E MINIO_ROOT_PASSWORD=your-secret -E MINIO_UPDATE=off -E MINIO_BROWSER=off "
        "-E HOME=/root minio server --quiet /srv/drive"
    )
    host.type("until curl -fs db5:9000/minio/health/cluster; do sleep 0.2; done")


def turn_on_the_archive(three, more=""):
    """Returns the last step, which verifies the archive."""
    (keys,) = manual.blocks("ini")["BACKUPS.md#turn-on-the-archive"]
    (settings,) = manual.blocks("conf")["BACKUPS.md#turn-on-the-archive"]
    protect, restart, verify = manual.steps("BACKUPS.md#turn-on-the-archive")
    keys = keys.replace("https://s3.example.com", "http://db5:9000")
    assert "db5" in keys
    for host in three:
        host.write("/etc/marmot/archive-keys", keys)
        protect.on(host)
        host.write(CONFIG, host.path(CONFIG).read_text() + settings + more)
    restart.on(*three)
    return verify
