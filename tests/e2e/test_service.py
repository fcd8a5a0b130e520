"""A node as a service: what it tells its manager, and what is installed."""

import socket

import marmot
from case import Case


class Service(Case):
    def test_the_manager_is_told(self):
        """As sd_notify(3) does: READY when databases are served, STOPPING."""
        cluster = self.cluster(1, start=False)
        path = str(cluster[1].folder / "notify")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(path)
            manager.settimeout(20)
            command = ["env", f"NOTIFY_SOCKET={path}", *cluster[1].command()]
            cluster[1].start_command(command)
            received = set()
            while not {b"READY=1", b"STATUS=ready"} <= received:
                received.add(manager.recv(4096))
            cluster[1].wait_ready()
            cluster[1].stop()
            self.assertEqual(manager.recv(100), b"STOPPING=1")

    def test_what_is_installed_works_from_there(self):
        """Under a folder as packages are made; the libraries are private."""
        root = self.cluster(1, start=False)[1].folder / "root"
        places = [
            f"DESTDIR={root}",
            f"BUILD={marmot.BUILD}",
            "PREFIX=/usr",
            "LIBDIR=/usr/lib/marmot",
        ]
        # Without -o, make could relink the programs that other tests are running.
        done = marmot.run(["make", "-C", marmot.ROOT, "-o", "all", "install", *places])
        self.assertEqual(done.returncode, 0, done.stdout)
        for name in (
            "lib/marmot/libmarmot.so",
            "lib/marmot/libmarmot-preload.so",
            "share/man/man1/marmot.1",
            "share/man/man5/marmot.conf.5",
            "share/doc/marmot/docs/guides/COPIES.md",
            "share/doc/marmot/docs/reference/PATHS.md",
            "share/doc/marmot/docs/internals/FORMATS.md",
            "share/bash-completion/completions/marmot",
        ):
            self.assertTrue((root / "usr" / name).exists(), name)
        done = marmot.run([root / "usr/bin/marmot", "version"])
        self.assertRegex(done.stdout, r"^marmot [\d.]+\+\d+\.([0-9a-f]{7}|unknown)")
        marmot.run(["make", "-C", marmot.ROOT, "uninstall", *places])
        left = [path for path in root.rglob("*") if path.is_file()]
        self.assertEqual(left, [])
