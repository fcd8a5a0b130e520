"""The released wheel and npm package on hosts without a compiler."""

import os
import shutil

import hosts
import manual
import packages
import quick_start
import route
from hosts import do, eventually
from one_host import PROGRAM, noted, write_service

NODE = "/opt/node"
# The hosts have no internet, so the installers' own requests would time out.
VARIABLES = {
    "PATH": f"{NODE}/bin:/usr/bin",
    "HOME": "/home/ada",
    "NODE_NO_WARNINGS": "1",
    "PIP_NO_INDEX": "1",
    "npm_config_offline": "true",
    "npm_config_update_notifier": "false",
}
LINKS = "find {} -type l -printf '%P %l\\n' | sort"


class Terminal(manual.Reader):
    """The installers need several seconds of processor time, even on a busy machine."""

    def end(self, timeout=600):
        return super().end(timeout)


class Packages(route.Route):
    layer = route.Layer("venv", "apt-get install -yq --no-install-recommends python3-venv")

    @classmethod
    def prepare(cls):
        super().prepare()
        packages.node_tools()
        do("make", "-s", f"-j{os.cpu_count()}", "-C", hosts.ROOT, "packages")

    def install_application(self, host):
        host.write("/srv/note.py", PROGRAM)
        do("chroot", host.root, "useradd", "-m", "ada")
        for pattern in "*_x86_64.whl", "*-amd64.tgz":
            shutil.copy(*(hosts.ROOT / "build/dist").glob(pattern), host.path("/home/ada"))
        host.options.append(f"--bind-ro={hosts.ROOT}/build/node-tools:{NODE}")

    def terminal(self, host):
        """Returns the shell of an ordinary user."""
        enter = "nsenter", "-t", host.init(), "-a", "--wdns=/home/ada"
        reader = Terminal(
            [*enter, "setpriv", "--reuid=ada", "--regid=ada", "--init-groups"],
            env=VARIABLES,
        )
        self.addCleanup(reader.close)
        reader.type("! command -v cc gcc clang make && test $(id -u) != 0")
        reader.type("python3 -m venv venv && . venv/bin/activate")
        return reader

    def assertReplicates(self, step, interpreter, program, row):
        guide = quick_start.QuickStart(self.terminal(self.boot(1)))
        guide.start(step)
        guide.link()
        guide.save("example", program)
        guide.type(f"{interpreter} example")
        guide.expect_row(row)
        guide.stop()

    def test_an_ordinary_user_replicates_from_the_wheel(self):
        program = manual.blocks("python")["EXTENSION.md#quick-start"]
        self.assertReplicates(quick_start.PIP, "python3", program, "Python")

    def test_an_ordinary_user_replicates_from_the_npm_package(self):
        program = manual.blocks("js")["EXTENSION.md#nodesqlite"]
        self.assertReplicates(quick_start.NPM, "node", program, "node:sqlite")

    def test_the_service_outlives_the_package_that_installed_it(self):
        first, second = self.boot(1), self.boot(2)
        self.terminal(first).type("pip install ./*.whl")
        self.terminal(second).type("npm install ./*.tgz")
        wheel, npm = "/home/ada/venv/bin/marmot", "/home/ada/node_modules/.bin/marmot"
        second.write(
            "/root/token", route.TOKEN.search(first.type(f"{wheel} init -user shop db1 db2"))[0]
        )
        second.type(f"{npm} join < token")
        expected = first.type(f"tar xf marmot-*.tar.gz && {LINKS.format('marmot-*/')}")
        self.assertIn("by-libc/$PLATFORM ../musl", expected)
        for host in first, second:
            host.type("install -d -o shop /srv/shop")
        first.type("runuser -u shop sqlite3 /srv/shop/a.db VACUUM")

        for host, command in (first, wheel), (second, npm):
            self.assertEqual(host.type(LINKS.format("/opt/marmot")), expected)
            host.type("rm -r /opt/marmot/lib/by-libc")
            write_service(host, host.name, "/srv/shop/a.db")
            connect = f"marmot connect {host.name} /srv/shop/a.db"
            said = host.type(f"systemctl daemon-reload; ! {connect}")
            self.assertRegex(said, "cannot use the library .* marmot upgrade")
            host.type(f"{command} upgrade && rm -rf /home/ada/{{venv,node_modules}}")
            host.type(f"{connect} && systemctl start {host.name}")
        for host in first, second:
            both = eventually(lambda host=host: {*noted(host, "/srv/shop/a.db")} == {"db1", "db2"})
            self.assertTrue(both, noted(host, "/srv/shop/a.db"))
        self.assertNotIn("Copied", first.type("marmot-*/bin/marmot upgrade"))
