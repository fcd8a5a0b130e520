"""Services under AppArmor, SELinux and Yama, on a virtual machine. make confined runs these.

SELinux has Debian's policy. It enforces for services, and is permissive for containers."""

import json
import os
import shlex

import hosts
import manual
import route
import virtual_host
from application_route import ApplicationRoute, fetch
from hosts import do, eventually
from virtual_host import PATIENCE, VirtualHost

DATABASE = "/srv/shop/shop.db"
PYTHON, SCRIPT = "/usr/local/shop/python3", "/srv/code/shop.py"
STATIC, START = "/srv/static", "/srv/code/start"
COMMAND = f"{PYTHON} -ISB {SCRIPT}"
SOURCE = (hosts.ROOT / "tests/hosts/confined_shop.py").read_text("utf-8")
UNIT = "/etc/systemd/system/shop.service"
SERVICE = "[Service]\nUser=shop\nExecStart={}\nRestart=on-failure\n"
INSTALL = f"install -D /usr/bin/python3 {PYTHON}; install -d -o shop -g shop /srv/shop"
AS_SHOP = "setpriv --reuid shop --regid shop --clear-groups"
CONNECT = f"marmot connect -timeout 300 -check 8008 shop {DATABASE}"
PROFILE = f"""include <tunables/global>
profile shop {PYTHON} {{
  include <abstractions/base>
  network inet,
  /usr/** mr,
  {PYTHON} ix,
  /etc/** r,
  /srv/code/** r,
  /srv/shop/ rw,
  /srv/shop/** rwkl,
  owner @{{PROC}}/@{{pid}}/attr/current r,
}}
"""
PAGE = """#!/bin/sh
sqlite3 -cmd '.timeout 60000' /data/shop.db 'CREATE TABLE IF NOT EXISTS t(x); INSERT INTO t VALUES(1)' &&
    printf 'Content-Type: text/plain\\r\\n\\r\\nstored'
"""
MAKE_IMAGE = """(set -e; cd /root/image; chmod +x www/cgi-bin/add; mkdir -p bin; cp /bin/busybox bin
    for name in sh httpd; do ln -sf busybox bin/$name; done
    cp -L --parents /usr/bin/sqlite3 $(ldd /usr/bin/sqlite3 | grep -o '/[^ ]*') \
        /lib/*-gnu/lib{dl.so.2,pthread.so.0,rt.so.1} .
    tar c . | $engine import -c 'ENV PATH=/bin:/usr/bin' \
        -c 'CMD ["httpd", "-f", "-p", "8008", "-h", "/www"]' - localhost/shop)"""
QUADLET = "[Container]\nImage=localhost/shop\nNetwork=host\nRunInit=false\nStopTimeout=1\n"


def get(host, path, timeout=30):
    answer = fetch(host.address, 8008, f"/{path}", timeout=timeout)
    return None if answer is None else answer.decode()


class Machine(ApplicationRoute):
    module = label = denial = None

    @classmethod
    def prepare(cls):
        virtual_host.make_image()

    def start_machine(self, module, is_alone=False):
        self.vm = VirtualHost(self.network, module, is_alone)
        self.network.hosts.append(self.vm)
        self.vm.boot()
        self.vm.upload(route.tarball(), f"/root/{route.tarball().name}")
        self.vm.write("/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"10.77.0.{n} db{n}\n" for n in (1, 2, 3)))
        self.vm.write(SCRIPT, SOURCE)
        self.vm.write(UNIT, SERVICE.format(COMMAND))
        self.vm.type(f"{INSTALL}; tar xf marmot-*.tar.gz")

    def upload_static_program(self):
        static = self.network.folder / "static"
        source = b'#include <sqlite3.h>\nint main() { sqlite3 *db; return sqlite3_open(":memory:", &db); }'
        static.with_suffix(".c").write_bytes(source)
        do(os.environ.get("CC", "gcc"), "-static", "-o", static, static.with_suffix(".c"), "-lsqlite3", "-lm")
        self.vm.upload(static, STATIC)
        self.vm.type(f"chmod +x {STATIC}")

    def use_start_script(self, command, settings=""):
        self.vm.write(START, f"#!/bin/sh\nexec {command}\n")
        self.vm.write(UNIT, SERVICE.format(START) + settings)
        self.vm.type(f"chmod +x {START}; systemctl daemon-reload")

    def refusal(self, command):
        return self.vm.type(f"{command}; test $? = 1")

    def await_answer(self, host, path):
        answers = []
        found = eventually(lambda: answers.append(get(host, path)) or answers[-1] is not None, PATIENCE / 3, 1)
        if not found:
            self.fail(host.type("marmot status; journalctl -n 40 --no-pager; :"))
        return answers[-1]

    def assertConfinedCommit(self, name):
        self.assertIn(self.label, self.await_answer(self.vm, name))

    def doctor(self, words, user=""):
        self.vm.type(f"{user} marmot doctor -json {words} >/root/report; :")
        return json.loads(self.vm.type("cat /root/report"))


class Service:
    """The same route for each module. A subclass confines the service, and follows the remedy."""

    def boot_standby(self, number):
        host = self.boot(number)
        host.type(f"mkdir /srv/code; {INSTALL}")
        host.write(SCRIPT, SOURCE)
        host.write(UNIT, SERVICE.format(COMMAND))
        return host

    def create_three(self):
        """The witness leaves only one host that can take over."""
        other, witness = self.boot_standby(2), self.boot_standby(3)
        unpack = "tar xf marmot-*.tar.gz && marmot-*/bin/marmot"
        token = route.TOKEN.search(other.type(f"{unpack} init -user shop db2 db1 db3"))[0]
        self.vm.type(f"echo {token} | marmot-*/bin/marmot join -timeout 300")
        witness.type(f"{unpack} join -timeout 300 -role witness <<<{token}")
        return other

    def assertDoctorTries(self, verdict):
        report = self.doctor(PYTHON)
        self.assertNotIn("works", [report["verdict"], *(f["finding"] for f in report["findings"])])
        # Only root can read the denials, and only the service's user can write the database.
        report = self.doctor(f"-run -- {COMMAND} doctor", AS_SHOP if verdict else "")
        self.assertEqual(report["verdict"] == "works", verdict, report)
        return json.dumps(report)

    def test_a_confined_service_keeps_its_label_and_commits(self):
        self.start_machine(self.module)
        self.confine()
        self.vm.type("systemctl start shop")
        self.assertConfinedCommit("local")
        other = self.create_three()
        other.type(f"{AS_SHOP} {COMMAND} old; {CONNECT} -singleton")
        connect = f"{CONNECT} -singleton -keep cluster"

        pid = self.vm.type("systemctl show -p MainPID shop")
        said = self.refusal(connect)
        self.assertRegex(said, f"the kernel reports: .*{self.denial}")
        self.assertEqual(self.vm.type("systemctl show -p MainPID shop"), pid)
        self.follow_remedy(said)
        self.assertIn("through LD_PRELOAD", self.vm.type(connect))

        self.vm.type("marmot drill -json -timeout 300 shop")
        self.vm.type("marmot switchover -timeout 300 shop db1")
        self.assertConfinedCommit("switchover")
        self.vm.type(f"marmot exec shop -- sqlite3 {DATABASE} \"INSERT INTO t VALUES('exec', '')\"")
        self.assertConfinedCommit("after-exec")
        self.check_active()

        client = self.run_client(lambda name: any(get(h, name, 10) is not None for h in (self.vm, other) if h.machine))
        self.assertProgress({"shop": client}, "the start")
        self.lose(self.vm)
        self.assertProgress({"shop": client}, "a power cut")
        self.bring_back(self.vm)
        self.assertHealthy([other, self.vm])
        self.lose(other)
        self.assertConfinedCommit("takeover")
        self.assertProgress({"shop": client}, "a takeover")
        self.bring_back(other)
        self.assertRows([self.vm, other], client, DATABASE, "SELECT name FROM t")
        labels = other.type(f"sqlite3 {DATABASE} \"SELECT DISTINCT label FROM t WHERE label != ''\"")
        self.assertEqual([label for label in labels.splitlines() if self.label not in label], [])

    def check_active(self):
        self.assertDoctorTries(True)


class AppArmor:
    module, label, denial = "apparmor", "shop (enforce)", 'apparmor="DENIED".*libmarmot-preload.so'

    def confine(self, line=""):
        self.vm.write("/etc/apparmor.d/shop", PROFILE.replace("  network", f"  {line}\n  network"))
        self.vm.type("apparmor_parser -r /etc/apparmor.d/shop; sync")


class SELinux:
    module, label, denial = "selinux", ":httpd_t:", "avc: +denied.*:httpd_t:"

    def confine(self):
        self.vm.type(f"""restorecon -R /etc /srv /usr/local; chcon -t httpd_exec_t {PYTHON}
            chcon -R -t httpd_sys_content_t /srv/code; chcon -R -t httpd_var_lib_t /srv/shop
            sed -i s/^SELINUX=.*/SELINUX=enforcing/ /etc/selinux/config; setenforce 1""")


class AppArmorCluster(AppArmor, Service, Machine):
    def follow_remedy(self, said):
        self.assertIn("libmarmot-preload.so", self.assertDoctorTries(False))
        self.confine(said.split("add the line '")[1].split("'")[0])


class SELinuxCluster(SELinux, Service, Machine):
    def follow_remedy(self, said):
        self.assertIn("semodule -i", self.assertDoctorTries(False))
        (step,) = manual.steps("SECURITY-MODULES.md#selinux")
        self.assertIn(" && ".join(step.commands[:2]), said)
        self.vm.type(" && ".join([*step.commands, "sync"]))
        self.assertIn(":marmot_t:", self.vm.type("cat /proc/$(systemctl show --value -p MainPID marmot)/attr/current"))

    def check_active(self):
        """The other service's socket differs from the node's only in its listener."""
        super().check_active()
        (node,) = self.vm.type(f"grep -ao '/run/marmot/.*-socket' {DATABASE}-marmot").split()
        listen = "import socket; s = socket.socket(1); s.bind('/srv/shop/other'); s.listen(); s.accept()"
        self.vm.type(f"""systemd-run -q -p User=shop python3 -c {shlex.quote(listen)}
            until [ -S /srv/shop/other ]; do sleep 1; done; chcon --reference {node} /srv/shop/other""")
        self.assertEqual(get(self.vm, f"={node}"), "connected")
        self.assertIsNone(get(self.vm, "=/srv/shop/other"))
        self.assertRegex(self.vm.type("dmesg"), "denied +{ connectto }.*/srv/shop/other")

        # No container runs under an enforcing policy here, so this asks the kernel what one may do.
        self.vm.type("mkdir /run/marmot.compose; touch /run/marmot.compose/lock")
        may = "selinux_check_access system_u:system_r:container_t:s0:c1,c2"
        for permission in "open", "read", "lock":
            self.vm.type(f"{may} $(stat -c %C /run/marmot.compose/lock) file {permission}")
        self.vm.type(f"{may} system_u:system_r:marmot_t:s0 unix_stream_socket connectto")
        self.vm.type(f"! {may} system_u:system_r:initrc_t:s0 unix_stream_socket connectto")


class Alone(Machine):
    """A boot takes long, so each module has one test, whose steps share a cluster of one host."""

    def run_steps(self, *steps):
        self.start_machine(self.module, is_alone=True)
        self.vm.type(f"marmot-*/bin/marmot init -user shop db1; {AS_SHOP} {COMMAND} old")
        for step in steps:
            step()

    def assertReported(self, text):
        """Returns the status, which every user can read."""
        said = []
        eventually(lambda: said.append(self.vm.type("marmot status -all; :")) or text in said[-1], PATIENCE / 3, 2)
        self.assertIn(text, said[-1])
        return said[-1]

    def assertJournalQuotesDenial(self, name):
        self.vm.type("systemctl restart shop")
        self.assertNotRegex(self.assertReported("shop.service runs without Marmot"), self.denial)
        journal = self.vm.type("journalctl --sync; journalctl -o cat -u marmot-companion-shop")
        self.assertRegex(journal, f"the kernel reports: .*{self.denial}")
        self.assertIn(f"runs with {name}. To let it use Marmot", journal)

    def make_image(self, engine):
        """Returns the user of the containers."""
        self.vm.write("/root/image/www/cgi-bin/add", PAGE)
        self.vm.type(f"engine={engine}; {MAKE_IMAGE}")
        return self.vm.type("echo $(id -u shop):$(id -g shop)").strip()

    def start_quadlet(self, lines):
        user = self.make_image("podman")
        self.vm.write("/etc/containers/systemd/web.container", f"{QUADLET}User={user}\n{lines}")
        self.vm.type("install -d -o shop -g shop /srv/web; systemctl daemon-reload; systemctl start web")
        self.await_answer(self.vm, "cgi-bin/add")


class AppArmorAlone(AppArmor, Alone):
    def test_a_units_profile_yama_and_a_container_without_signals(self):
        self.run_steps(self.check_profile_of_unit, self.check_container_without_signals, self.check_yama)

    def check_profile_of_unit(self):
        """The profile would not let marmot run start the script."""
        (rules,) = manual.blocks("apparmor")["SECURITY-MODULES.md#apparmor"]
        self.confine(rules)
        self.use_start_script(COMMAND, "AppArmorProfile=shop\n")
        self.assertIn("through LD_PRELOAD", self.vm.type(CONNECT))
        self.assertConfinedCommit("connect")
        self.confine()
        self.assertJournalQuotesDenial("the AppArmor profile shop")
        self.confine(rules)
        self.assertNotIn("Nothing to change", self.vm.type(CONNECT))
        self.assertConfinedCommit("corrected")
        self.vm.type("marmot disconnect shop; systemctl stop shop")
        self.vm.type("apparmor_parser -R /etc/apparmor.d/shop")

    def check_container_without_signals(self):
        self.start_quadlet("Volume=/srv/web:/data\nNoNewPrivileges=true\n")
        self.assertIn("forbids signals", self.vm.type("timeout 120 marmot connect web web.db=/data/shop.db"))
        self.await_answer(self.vm, "cgi-bin/add")
        self.vm.type("timeout 60 marmot exec web -- sqlite3 /data/shop.db 'INSERT INTO t VALUES(2)'")
        self.vm.type("timeout 60 marmot disconnect web; systemctl stop web")

    def check_yama(self):
        """Without ptrace, the library serves, and static programs are refused."""
        self.upload_static_program()
        self.vm.write(UNIT, SERVICE.format(STATIC))
        self.vm.type("systemctl daemon-reload; sysctl kernel.yama.ptrace_scope=2")
        for command in CONNECT, f"{AS_SHOP} marmot doctor {STATIC}":
            self.assertIn("kernel.yama.ptrace_scope", self.refusal(command))
        self.assertIn("kernel.yama.ptrace_scope", self.vm.type(f"! {AS_SHOP} marmot run -- {STATIC}"))
        self.vm.type(f"systemd-run -qP -p User=shop -p AmbientCapabilities=CAP_SYS_PTRACE marmot run -- {STATIC}")

        self.use_start_script(COMMAND)
        said = self.vm.type(CONNECT)
        self.assertIn("through marmot run", said)
        self.assertNotRegex(said, "AppArmor|SELinux")
        self.await_answer(self.vm, "new")
        self.vm.type(f"marmot exec shop -- {COMMAND} exec")
        rows = self.vm.type(f"sqlite3 {DATABASE} 'SELECT name FROM t'")
        self.assertEqual(rows.split(), ["old", "connect", "corrected", "new", "exec"])


class SELinuxAlone(SELinux, Alone):
    def test_lost_domains_a_later_denial_and_private_volumes(self):
        self.run_steps(self.check_lost_domains, self.check_later_denial, self.check_quadlet, self.check_compose)

    def check_lost_domains(self):
        self.upload_static_program()
        self.vm.write(UNIT, SERVICE.format(STATIC))
        # Only systemd can start this domain, as is usual in Fedora's policy.
        self.vm.type(f"chcon -t chkpwd_exec_t {STATIC}")
        self.assertIn("it would lose the SELinux domain chkpwd_t", self.refusal(CONNECT))

        # Debian's policy allows every transition under no_new_privs, so runcon prevents this one.
        self.use_start_script(f"runcon -t initrc_t {COMMAND}")
        self.vm.type(f"chcon -t bin_t {START}; chcon -t httpd_exec_t {PYTHON}")
        lost = "a process of shop.service has lost the SELinux domain httpd_t"
        self.assertIn(lost, self.refusal(CONNECT))
        self.assertNotIn("marmot", self.vm.type("systemctl cat shop"))
        self.use_start_script(COMMAND)
        self.assertIn("through marmot run", self.vm.type(CONNECT))
        self.assertConfinedCommit("wrapped")
        self.use_start_script(f"runcon -t initrc_t {COMMAND}")
        self.vm.type("systemctl restart shop")
        self.assertReported(lost)

    def check_later_denial(self):
        self.vm.write(UNIT, SERVICE.format(COMMAND))
        self.assertIn("through LD_PRELOAD", self.vm.type(f"systemctl daemon-reload; {CONNECT}"))
        self.confine()
        self.vm.type("chcon -R -t usr_t /opt/marmot/lib")
        self.assertJournalQuotesDenial("the SELinux domain httpd_t")
        self.vm.type("marmot disconnect shop; systemctl stop shop")
        self.vm.type("setenforce 0")

    def assertKeepsVolume(self, name, flags, directory):
        """The one-off containers of these commands must leave a volume with :Z to the running one."""
        for command in (
            f"connect -timeout 300 {flags} {name} {name}.db=/data/shop.db",
            f"exec {name} -- sqlite3 /data/shop.db 'INSERT INTO t VALUES(2)'",
            f"drill -json -timeout 300 {name}",
        ):
            self.vm.type(f"marmot {command}")
            labels = self.vm.type(f"stat -c %C {directory} {directory}/shop.db; ps -C httpd -o label=")
            *files, process = (label.split(":", 3)[3] for label in labels.split()[:3])
            self.assertEqual(files[0], process)
            self.assertIn(files[1], ("s0", process))
            self.assertNotEqual(process, "s0")

    def check_quadlet(self):
        self.start_quadlet("Volume=/srv/web:/data:Z\n")
        self.assertKeepsVolume("web", "", "/srv/web")
        self.vm.type("marmot disconnect web; systemctl stop web")

    def check_compose(self):
        self.vm.write("/etc/docker/daemon.json", '{"selinux-enabled": true, "bridge": "none", "iptables": false}')
        self.vm.type("systemctl start docker; install -d -o shop -g shop /srv/store/data")
        service = {"image": "localhost/shop", "network_mode": "host", "volumes": ["./data:/data:Z"]}
        service |= {"user": self.make_image("docker"), "stop_grace_period": "1s"}
        self.vm.write("/srv/store/compose.yaml", json.dumps({"services": {"store": service}}))
        self.vm.type("docker compose -f /srv/store/compose.yaml up -d")
        self.await_answer(self.vm, "cgi-bin/add")
        self.assertKeepsVolume("store", "-compose /srv/store", "/srv/store/data")
