"""Hosts that 1.0.0 has set up are upgraded, and then converted one at a time."""

import shutil

import route
from hosts import eventually
from one_host import OneHost, noted, states, write_service

COMMANDS = {
    "shop": "marmot connect shop /srv/shop/a.db",
    "blog": "marmot connect -singleton -files /srv/blog/uploads blog blog=/srv/blog/a.db",
    "wiki": "marmot connect -singleton -files /srv/wiki/uploads wiki /srv/wiki/",
}
SINGLETONS = {"blog": "blog", "wiki": "app.role"}


class Conversion(OneHost):
    @classmethod
    def prepare(cls):
        route.released_tarball()
        route.released_tarball(route.VERSION_1_2)
        route.released_tarball(route.VERSION_1_3)

    def set_up_released(self, names):
        three = [self.boot(number) for number in (1, 2, 3)]
        for host in three:
            host.type("mkdir new && tar xf marmot-*.tar.gz -C new && rm marmot-*.tar.gz")
            shutil.copy(route.released_tarball(), host.path("/root"))
            for name in names:
                host.type(f"install -d -o shop /srv/{name} /srv/{name}/uploads")
                write_service(host, name, f"/srv/{name}/a.db")
        self.init(three[0])
        for host in three[1:]:
            self.join(host)
        for name in names:
            three[0].type(f"systemctl start {name} && runuser -u shop touch /srv/{name}/uploads/first")
            self.assertNoted(three[0], f"/srv/{name}/a.db", name, 1)
            for host in three:
                host.type(f"systemctl -q enable {name} && {COMMANDS[name]}")
        return three

    def running(self, three, name):
        return [h for h in three if h.type(f"pgrep -cf '^/usr/bin/python3 /srv/note.py {name}'; :") != "0\n"]

    def assertOneRuns(self, three, name):
        self.assertTrue(eventually(lambda: self.running(three, name)))
        (active,) = self.running(three, name)
        return active

    def assertMirrors(self, three, name, file):
        self.assertOneRuns(three, name).type(f"runuser -u shop touch /srv/{name}/uploads/{file}")
        expected, listing = {"first", file}, f"ls /srv/{name}/uploads"
        for host in three:
            self.assertTrue(eventually(lambda h=host: expected <= set(h.type(listing).split())), host.name)

    def convert(self, names, singleton):
        three = self.set_up_released(names)
        route.upgrade_to_130(three)
        for host in three:
            host.type(f"systemctl restart {' '.join(names)}")  # The new node refuses 1.0.0.
        for host in three:
            host.type("new/marmot-*/bin/marmot upgrade")
        for host in three:
            host.type(f"systemctl restart {' '.join(names)}")
        self.assertMirrors(three, singleton, "upgraded")
        self.assertEqual(three[0].type(f"marmot exec {singleton} -- id -un"), "shop\n")
        for host in three:
            for name in names:
                host.type(COMMANDS[name])
            self.assertOneRuns(three, singleton)
            self.assertNotIn("-singleton", host.type(f"systemctl cat {singleton}"))
            host.type("! ls /etc/systemd/system/marmot.service.d/connect-*")
            if host not in self.running(three, singleton):
                host.type(f"marmot switchover {SINGLETONS[singleton]} {host.name}")
            self.assertEqual(self.running(three, singleton), [host])
            self.assertMirrors(three, singleton, host.name)
        for host in three:
            self.assertVerdict(host, "^healthy")
            self.assertEqual(host.type("find /srv -name 'app.role*'"), "")
        return three

    def test_a_singleton_with_a_file_beside_a_service_on_all_hosts(self):
        three = self.convert(["shop", "blog"], "blog")
        for host in three:
            self.assertEqual(states(host, "shop"), ["active"])
            self.assertEqual(noted(host, "/srv/shop/a.db"), ["shop"] * 10)

    def test_a_singleton_with_a_directory(self):
        self.convert(["wiki"], "wiki")
