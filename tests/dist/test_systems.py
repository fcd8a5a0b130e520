"""The tarballs on systems with an old glibc, with musl, with no libc, and on arm64."""

import shlex

import manual
from marmot import ROOT
from release import PREPARED, Case, run, unpack

PRELOAD = "env LD_PRELOAD=/opt/marmot/lib/libmarmot-preload.so"
PRELOAD_MUSL = "env LD_PRELOAD=/opt/marmot/lib/musl/libmarmot-preload.so"
MOUNT = "busybox mount -t proc proc /proc; mount -t devtmpfs dev /dev"
# Runs the script $2 in a temporary copy of this system, with the tarballs of $1.
IN_A_COPY = """
mount -t tmpfs copy "$0"; cd "$0"; mkdir upper work root
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work copy root
mount --rbind /dev root/dev; mount -t proc proc root/proc
cp "$1"/*.tar.gz root
chroot root sh -ec "$2"
"""
LEGACY_PROVIDER = """
openssl_conf = init
config_diagnostics = 1
[init]
providers = providers
[providers]
legacy = active
[active]
activate = 1
"""
START_AS_THE_UNIT = """
start=$(sed -n s/^ExecStart=//p /etc/systemd/system/marmot.service)
setpriv --reuid marmot --regid marmot --clear-groups $start -node-id 1 -exec "marmot status"
"""


class Systems(Case):
    def root(self, name, arch="amd64"):
        root = self.directory / "root"
        run("cp", "-a", PREPARED / name, root)
        run("cp", ROOT / "tests/dist/three-nodes", root)
        unpack(arch, root / "opt/marmot")
        return root

    def inside(self, root, *command):
        namespace = "unshare", "--mount", "--pid", "--fork", "--kill-child"
        script = f"export PATH=/opt/marmot/bin:/bin; {MOUNT}; {shlex.join(command)}"
        return run(
            *namespace, "chroot", root, "/bin/env", "-i", "/bin/sh", "-ec", script
        )

    def replicates(self, root, *shells):
        shells += "marmot run sqlite3", "marmot-run sqlite3"
        self.assertIn("PASSED", self.inside(root, "/three-nodes", *shells))

    def loaded_by_sqlite(self, root):
        maps = ".shell cat /proc/$PPID/maps"
        return self.inside(root, "marmot-run", "sqlite3", ":memory:", "SELECT 1", maps)

    def test_glibc_2_28(self):
        root = self.root("glibc")
        maps = self.loaded_by_sqlite(root)
        self.assertIn("libc-2.28.so", maps)
        self.assertIn("/lib/libmarmot.so", maps)
        self.replicates(root, f"{PRELOAD} sqlite3")

    def test_musl(self):
        root = self.root("musl")
        self.assertIn("/lib/musl/libmarmot.so", self.loaded_by_sqlite(root))
        # Without the VFS beside it, the library intercepts system calls.
        run("cp", root / "opt/marmot/lib/musl/libmarmot-preload.so", root)
        alone = "env LD_PRELOAD=/libmarmot-preload.so"
        builtin = f"{PRELOAD_MUSL} builtin", "marmot run builtin"
        self.replicates(root, f"{PRELOAD_MUSL} sqlite3", f"{alone} sqlite3", *builtin)

    def test_doctor_does_not_offer_the_glibc_library_to_a_musl_program(self):
        doctor = "marmot doctor -run sqlite3 /tmp/a.db 'CREATE TABLE t(a)'"
        node = (
            "marmot",
            "-node-id=1",
            "-db-path=/tmp/a.db",
            "-exec",
            f"LD_PRELOAD= {doctor}",
        )
        self.assertIn(
            "with marmot run -- sqlite3", self.inside(self.root("musl"), *node)
        )

    def test_no_libc(self):
        self.replicates(self.root("static"))

    def test_srv_records_without_the_host_s_name_services(self):
        root = self.root("static")
        (root / "etc/resolv.conf").write_text("nameserver 127.0.0.1\n", "utf-8")
        (root / "etc/nsswitch.conf").write_text("hosts: resolve myhostname\n", "utf-8")
        self.spawn(
            *("dnsmasq", "--no-daemon", "--no-resolv", "--conf-file=/dev/null"),
            *("--bind-interfaces", "--listen-address=127.0.0.1", "--local=/test/"),
            "--host-record=db.test,127.0.0.1",
            *(f"--srv-host=_marmot._tcp.test,db.test,861{n}" for n in (1, 2, 3)),
        )
        command = "PEERS=_marmot._tcp.test", "/three-nodes", "marmot run sqlite3"
        self.assertIn("PASSED", self.inside(root, *command))

    def test_https_with_the_ca_bundle_of_another_distribution(self):
        root = self.root("static")
        run(
            *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes"),
            *("-subj", "/CN=localhost", "-keyout", root / "etc/pane.key"),
            *("-out", root / "etc/pane.crt"),
        )
        node = "marmot", "-node-id=1", "-tls-dir=/etc"
        ask = "-exec=sh -c 'marmot status -pane https://localhost:6010 || true'"
        self.assertIn("certificate of its CA", self.inside(root, *node, ask))
        run("install", "-D", root / "etc/pane.crt", root / "etc/ssl/ca-bundle.pem")
        self.assertIn("\nhealthy", self.inside(root, *node, ask))

    def test_the_host_s_openssl_settings_are_not_read(self):
        unpack("amd64", self.directory)
        programs = self.directory / "bin"
        settings = self.directory / "openssl.cnf"
        settings.write_text(LEGACY_PROVIDER, "ascii")
        host = "env", f"OPENSSL_CONF={settings}"
        self.assertRegex(run(*host, programs / "marmot", "secret"), "[0-9a-f]{32}")
        node = programs / "marmot", "-node-id", 1, "-db-path", self.directory / "a.db"
        said = run(*host, *node, "-bind-pane", "localhost:6010", "-exec", f"{node[0]} list")
        self.assertRegex(said, "(?m)^main ")
        # The launcher does not even contain the code that reads the file.
        self.assertNotIn(b"OPENSSL_CONF", (programs / "marmot-run").read_bytes())

    def test_a_directory_with_a_space(self):
        top = self.directory / "my programs"
        unpack("amd64", top)
        said = run(
            *(top / "bin/marmot", "-node-id", 1, "-db-path", top / "a.db", "-exec"),
            f"sqlite3 '{top}/a.db' 'CREATE TABLE t(a); SELECT hex(name) FROM sqlite_schema'",
        )
        self.assertIn("\n74\n", said)
        self.assertNotIn("LD_PRELOAD", said)

    def test_the_installation_of_the_manual(self):
        (steps,) = manual.blocks("console")["INSTALL.md#install-the-service"]
        said = run(
            *("unshare", "--mount", "sh", "-ec", IN_A_COPY, self.directory),
            *(ROOT / "build/dist", steps + START_AS_THE_UNIT),
        )
        self.assertIn("\nhealthy", said)

    def test_arm64(self):
        root = self.root("arm64", "arm64")
        shells = shlex.join(
            [
                f"{PRELOAD} sqlite3",
                f"{PRELOAD_MUSL} sqlite3-musl",
                f"{PRELOAD} builtin",
                f"{PRELOAD_MUSL} builtin-musl",
                "marmot-run sqlite3",
                "marmot run env -u LD_PRELOAD sqlite3",
            ]
        )
        # Without kernel modules, the control pane cannot identify local users.
        (root / "init").write_text(
            f"#!/bin/sh\n{MOUNT}; mount -t tmpfs tmp /tmp; ip link set lo up\n"
            f"AUTH_KEY=test:key /three-nodes {shells}\npoweroff -f\n",
            "utf-8",
        )
        (root / "init").chmod(0o755)
        run("sh", "-ec", 'cd "$0"; find . | cpio -o -H newc >../initrd', root)
        said = run(
            *("qemu-system-aarch64", "-M", "virt", "-cpu", "cortex-a72", "-m", 2048),
            *("-nographic", "-no-reboot", "-nic", "none", "-append", "quiet panic=-1"),
            *(
                "-kernel",
                PREPARED / "kernel/vmlinuz",
                "-initrd",
                root.parent / "initrd",
            ),
        )
        self.assertTrue("PASSED" in said, said)
        self.assertNotIn("cannot be preloaded", said)
