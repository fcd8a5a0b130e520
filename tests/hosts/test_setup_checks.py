"""The setup commands stop nothing if they refuse, or if nothing has changed."""

from hosts import do
from one_host import AT_BOOT, OneHost, write_service, write_unit

DB = "/srv/shop/a.db"
UNCHANGED = "(?m)^Nothing to change\\."
SECURITY_MODULES = "AppArmor|SELinux|restorecon|ptrace|kernel|forbids"  # These hosts confine nothing.
RELEASE = "/root/marmot-*/bin/marmot"
FAILING = "/absent /data/ ext4 nofail 0 0\n"
WITH_HANDLER = """#include <signal.h>
#include <sqlite3.h>
#include <unistd.h>
static void ignore(int number) {}
int main(int argc, char **argv) {
    sqlite3 *db;
    sigaction(SIGUSR1, &(struct sigaction){.sa_handler = ignore}, NULL);
    sqlite3_open(argv[1], &db);
    sqlite3_busy_timeout(db, 30000);
    sqlite3_exec(db, "CREATE TABLE t AS SELECT 'static' AS a", NULL, NULL, NULL);
    return pause();
}
"""


def invocations(host, units="marmot marmot-companion-shop shop"):
    return host.type(f"systemctl show -P InvocationID {units}")


def create_database(host):
    host.type(f"install -d -m 750 -o shop -g shop /srv/shop && runuser -u shop sqlite3 {DB} VACUUM")


class Refusals(OneHost):
    def refusal(self, host, settings, flags=""):
        write_unit(host, "shop.service", f"[Service]\n{settings}\n{AT_BOOT}")
        host.type("systemctl daemon-reload; systemctl reset-failed; systemctl restart shop")
        host.type("until pgrep -xf 'sleep 999'; do sleep 0.1; done")
        before = invocations(host, "marmot shop")
        said = host.type(f"! marmot connect {flags} shop {DB}")
        self.assertEqual(invocations(host, "marmot shop"), before, said)
        self.assertNotRegex(said, SECURITY_MODULES)
        return said

    def test_scopes_and_writers_without_access(self):
        host = self.alone()
        create_database(host)
        host.write("/srv/start", "exec systemd-run -q --scope --uid=shop env sleep 999\n")
        said = self.refusal(host, "ExecStart=sh /srv/start", "-singleton")
        self.assertRegex(said, r"leaves the unit for \S+\.scope")
        said = self.refusal(host, "ExecStart=sleep 999\nUser=shop\nProtectSystem=strict")
        self.assertIn("cannot be written with the user and restrictions", said)

        worker = "ExecStart=setpriv --reuid web --regid web --init-groups sleep 999"
        host.type("useradd -r web && chown -R web /srv/shop")
        self.assertIn("-user web", said := self.refusal(host, worker))
        self.assertNotIn("chown", said)
        host.type("chmod -R g+w /srv/shop")
        self.assertIn("has processes of the user web", self.refusal(host, worker))

        host.type("chown -R root: /srv/shop")
        host.type(self.refusal(host, "ExecStart=sleep 999").split("run: ")[1].strip())
        self.assertNotRegex(host.type(f"marmot connect shop {DB}"), SECURITY_MODULES)

    def test_a_node_of_root_is_bound_by_modes(self):
        host = self.boot(1)
        host.type(f"tar xf marmot-*.tar.gz && {RELEASE} init -user root db1")
        create_database(host)
        self.assertIn("-user shop", self.refusal(host, "ExecStart=sleep 999\nUser=shop"))


class Repetition(OneHost):
    def test_it_restarts_nothing_and_repairs_damage(self):
        host = self.alone()
        create_database(host)
        write_service(host, "shop", DB)
        init = f"{RELEASE} init -user shop db1"
        connect = f"marmot connect -singleton -files /srv/shop shop {DB}"
        upgrade = f"{RELEASE} upgrade"
        self.assertNotRegex(host.type(connect), UNCHANGED)
        before = invocations(host)
        for command in init, f"marmot token | {RELEASE} join", connect, upgrade:
            self.assertRegex(host.type(command), UNCHANGED)
        for path, command in (
            ("/etc/tmpfiles.d/marmot.conf", init),
            ("/etc/systemd/system/marmot.service.d/setup.conf", init),
            ("/etc/systemd/system/marmot.service", init),
            ("/opt/marmot/bin/marmot-run", upgrade),
            ("/etc/systemd/system/multi-user.target.wants/marmot-companion-shop.service", connect),
            ("/etc/systemd/system/shop.service.d/zz-marmot.conf", connect),
        ):
            self.assertEqual(invocations(host), before, path)
            self.assertNotRegex(host.type(f"mv {path} lost && {command}"), UNCHANGED)
            host.type(f"cmp lost {path}")
        for unit in "shop", "marmot-companion-shop", "marmot":
            self.assertNotRegex(host.type(f"systemctl stop {unit} && {connect}"), UNCHANGED)
            self.assertActive(host, "marmot marmot-companion-shop shop")

    def test_a_node_that_waits_for_its_cluster_keeps_running(self):
        host = self.boot(1)
        self.init(host)
        before = invocations(host, "marmot")
        self.assertRegex(host.type(f"{RELEASE} init -user shop db1 db2 db3"), UNCHANGED)
        self.assertEqual(invocations(host, "marmot"), before)


class Boot(OneHost):
    def test_a_disk_that_fails_to_mount_is_used_when_it_is_mounted(self):
        self.boot_without_disk("mkdir /data", remedy="Mount its disk")

    def test_a_writable_mount_point_does_not_replace_the_disk(self):
        self.boot_without_disk("install -d -o shop /data/my-shop")

    def test_a_writable_mount_point_does_not_replace_the_disk_of_a_directory(self):
        self.boot_without_disk("install -d -o shop /data/my-shop", file="")

    def test_a_disk_that_fstab_has_lost_is_used_when_it_is_mounted(self):
        self.boot_without_disk("install -d -o shop /data/my-shop", fstab="", remedy="mount its disk")

    def boot_without_disk(self, make_mount_point, file="a.db", fstab=FAILING, remedy="/data is not mounted"):
        host, path = self.alone(), "/data/my-shop/a.db"
        host.write("/etc/fstab", "/disk /data none bind,nofail 0 0\n")
        host.type(f"install -d -o shop /disk/my-shop && {make_mount_point} && mount /data")
        host.type(f"runuser -u shop sqlite3 {path} VACUUM")
        write_service(host, "shop", path)
        host.type(f"marmot connect -singleton shop /data/my-shop/{file}")
        self.assertIn("data.mount", host.type("systemctl show -P After marmot"))
        host.write("/etc/fstab", fstab)
        self.reboot([host])
        self.assertVerdict(host, remedy)
        host.type(f"! marmot exec shop -- sqlite3 {path} 'CREATE TABLE lost(a)'")
        host.type("mount --bind /disk /data")
        self.assertVerdict(host, "^healthy")
        self.assertNoted(host, path, "shop", 2)


class StaticProgram(OneHost):
    def test_a_filter_of_system_calls_lets_the_supervisor_trace_it(self):
        host = self.alone()
        create_database(host)
        host.write("/srv/shop.c", WITH_HANDLER)
        do("cc", "-static", "-o", host.path("/srv/server"), host.path("/srv/shop.c"), "-lsqlite3", "-lm")
        settings = f"User=shop\nExecStart=/srv/server {DB}\nSystemCallFilter=@system-service"
        write_unit(host, "shop.service", f"[Service]\n{settings}\n")
        host.type(f"marmot connect shop {DB}")
        self.assertNoted(host, DB, "static", 1)
        host.type("grep -E '^TracerPid:.[1-9]' /proc/$(pgrep -x server)/status")
