"""Hosts with gallery.py: Django with uploads, a huey worker and a timer."""

import shutil

import hosts
import route
from application_route import BALANCER, PATIENCE, ApplicationRoute, fetch
from hosts import do, eventually

SERVICE = "[Service]\nUser=shop\nWorkingDirectory=/srv/shop\nLogsDirectory=shop\n"
AT_BOOT = "Restart=on-failure\n[Install]\nWantedBy=multi-user.target\n"
UNITS = {
    "web.service": f"""{SERVICE}Type=notify
ExecStartPre=/usr/bin/python3 manage.py migrate
ExecStart=/usr/bin/gunicorn --workers 2 --bind 0.0.0.0:8000 gallery
ExecReload=/bin/kill -s HUP $MAINPID
KillMode=mixed
{AT_BOOT}""",
    "worker.service": f"""[Unit]
After=web.service
{SERVICE}ExecStart=/usr/bin/python3 manage.py run_huey --max-delay 1
KillSignal=SIGINT
{AT_BOOT}""",
    "nightly.service": f"""[Unit]
After=web.service
{SERVICE}Type=oneshot
ExecStart=/usr/bin/python3 manage.py nightly
""",
    "nightly.timer": "[Timer]\nOnCalendar=*:*:0/5\nAccuracySec=1\n[Install]\nWantedBy=timers.target\n",
}


class GalleryRoute(ApplicationRoute):
    layer = route.Layer(
        "huey",
        "apt-get install -q --no-install-recommends python3-pip\n"
        "pip install --break-system-packages huey==2.5.3",
    )

    def install_application(self, host):
        host.path("/srv/shop/uploads").mkdir(parents=True)
        shutil.copy(hosts.ROOT / "tests/hosts/gallery.py", host.path("/srv/shop"))
        host.write("/srv/shop/manage.py", "import gallery\ngallery.manage()\n")
        do("chroot", host.root, "chown", "-R", "shop:", "/srv/shop")
        for name, text in UNITS.items():
            host.write(f"/etc/systemd/system/{name}", text)

    def upload(self, name, delay=0, server=(BALANCER, 8080)):
        return fetch(*server, f"/uploads/{name}?delay={delay}", name) == name.encode()

    def upload_to_plain_host(self, host):
        self.assertTrue(eventually(lambda: fetch(host.address, 8000, "/"), PATIENCE))
        self.assertTrue(self.upload("old", server=(host.address, 8000)))
