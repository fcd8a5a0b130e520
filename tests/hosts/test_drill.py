"""Status and marmot drill tell the truth about hosts that could not take over."""


from application_route import PATIENCE, fetch
from drill_route import Damage, Drills, edit, removal
from hosts import eventually
from notes_route import (
    CONNECT,
    DATABASE,
    FILES,
    PLUGIN,
    PROGRAM,
    ROWS,
    SETTINGS,
)

UNIT = "/usr/lib/systemd/system/notes.service"
RELOAD = "systemctl daemon-reload"
DAMAGES = [
    removal("a missing module", PLUGIN, "No module named 'notes_plugin'", needs_drill=True),
    removal("a missing key", "/etc/notes/key", "/etc/notes/key", needs_drill=True),
    Damage("an unreadable key", "chmod 600 /etc/notes/key", "chmod 644 /etc/notes/key", "Permission denied", True),
    Damage(
        "a used port",
        "systemd-run -q -u other python3 -m http.server 8000 -d /mnt",
        "systemctl stop other",
        "Address already in use",
        needs_drill=True,
    ),
    edit("a syntax error in the settings", SETTINGS, "s/^port =/port/", "ParsingError"),
    edit("a wrong port in the settings", SETTINGS, "s/8000/8001/", "nothing listens on that port"),
    edit("an answer of 500", SETTINGS, "s/200/500/", "the status 500"),
    edit("a start that hangs", SETTINGS, "s/hangs = no/hangs = yes/", "did not work within -timeout"),
    edit("a worker that crashes", SETTINGS, "s/threads = 1/threads = many/", "invalid literal"),
    edit("a missing user", "/etc/passwd", "/^shop:/d", "no user shop", needs_drill=False),
    edit("a missing group", "/etc/group", "/^render:/d", "no group render", needs_drill=False),
    edit("a later LD_PRELOAD", "/etc/notes/environment", "1iLD_PRELOAD=libz.so.1", "replaces LD_PRELOAD", False),
    removal("a missing program", PROGRAM, "is missing or not executable"),
    Damage("a program without x", f"chmod -x {PROGRAM}", f"chmod +x {PROGRAM}", "not executable"),
    removal("a missing environment file", "/etc/notes/environment", "EnvironmentFile"),
    removal("a missing working directory", "/opt/notes/site", "WorkingDirectory"),
    removal("a missing unit", UNIT, "cannot load notes.service", then=RELOAD),
    Damage("a masked unit", "systemctl -q mask worker", "systemctl -q unmask worker", "cannot load worker.service"),
    Damage("a masked dependency", "systemctl -q mask queue", "systemctl -q unmask queue", "requires queue.service"),
    Damage("systemctl revert", "systemctl -q revert notes", f"{CONNECT} -singleton {FILES}", "lost Marmot's drop-in"),
    Damage(
        "a stopped companion",
        "systemctl stop marmot-companion-notes",
        "systemctl start marmot-companion-notes",
        "does not report",
    ),
]


class Singleton(Drills):
    def start(self):
        three = self.connect_three(f"-singleton {FILES}")
        self.client = self.run_client(self.add)
        self.assertServesAgain("the start")
        return three

    def test_each_damage_of_a_standby_is_reported(self):
        three = self.start()
        self.survey(three, DAMAGES)
        self.assertRows(three, self.client, DATABASE, ROWS)

    def test_a_drill_finds_a_missing_module_and_is_remembered(self):
        first, second, third = three = self.start()
        eventually(lambda: first.type("marmot status").startswith("healthy"), PATIENCE)
        status = first.type("marmot status")
        self.assertRegex(status, r"^healthy: 3 nodes, 1 database\n")
        self.assertRegex(status, r"(?m)^db2 .* notes +standby +never ")
        self.assertLessEqual(len(status.splitlines()), 12, status)
        self.assertLessEqual(max(map(len, status.splitlines())), 100, status)
        second.type(f"rm {PLUGIN}")
        said = first.type("! marmot drill notes </dev/null")
        for pattern in r"(?s)Each move interrupts notes.*Moving notes to", r"db2\) +failed", r"db3\) +works +\d":
            self.assertRegex(said, pattern)
        self.assertIn("No module named 'notes_plugin'", said)
        self.assertIs(self.active(three, "notes"), first)
        for host in second, third:
            host.type("systemctl restart marmot-companion-notes")
        self.assertCondition(first, "application-start-failed", "(db2)")
        eventually(lambda: " ago" in first.type("marmot status"))
        for row in r"db2 .* never", r"db3 .* \d+ (s|min) ago$":
            self.assertRegex(first.type("marmot status"), f"(?m)^{row}")
        self.assertRows(three, self.client, DATABASE, ROWS)

    def test_an_interrupted_or_killed_drill_returns_the_role(self):
        first, second, _ = three = self.start()
        second.type(f"sed -i 's/hangs = no/hangs = yes/' {SETTINGS}")
        for signal in "INT", "HUP", "KILL":
            first.type("setsid env --default-signal marmot drill -timeout 600 notes >said 2>&1 </dev/null & drill=$!")
            self.assertTrue(eventually(lambda: second.type("pgrep -x notes; :"), PATIENCE))
            first.type(f"kill -s {signal} -- -$drill; wait $drill; :")
            self.assertServesAgain(f"SIG{signal}")
            self.assertTrue(eventually(lambda: "not passed the drill" in first.type("cat said"), PATIENCE))
            self.assertIn("was interrupted", first.type("cat said"))
            self.assertIs(self.active(three, "notes"), first)
        self.assertRows(three, self.client, DATABASE, ROWS)

    def test_a_slow_start_is_not_interrupted_on_the_way_back(self):
        first, *_ = three = self.start()
        first.type(f"sed -i '/^hangs/a delay = 15' {SETTINGS}")
        said = first.type("marmot drill -timeout 8 notes </dev/null")
        self.assertEqual(said.count("back to"), 1, said)
        self.assertIs(self.active(three, "notes"), first)
        self.assertServesAgain("the drill")

    def test_a_standby_that_has_missed_an_update_is_reported_and_spared(self):
        first, second, third = three = self.start()
        for host in first, third:
            self.deploy(host, 2)
        self.assertIs(self.active(three, "notes"), first)
        rows = self.assertDrill(third, "works skipped works")
        self.assertIn("missed an update", rows["db2"]["why"])
        self.assertEqual(list(self.conditions(third)), ["application-outdated"])
        self.assertCondition(first, "application-outdated", "(db2)")
        self.assertEqual(self.status(first)["singletons"][0]["standbys"], 2)
        self.assertDrill(first, "works works works", "-yes")
        self.assertCondition(first, "application-outdated")
        self.deploy(second, 2)
        self.assertHealthy(three)

    def test_a_release_behind_a_link_is_part_of_the_version(self):
        first, *standbys = three = self.start()
        switch = "mkdir /opt/notes/{0} && rm -r /opt/notes/site && ln -s {0} /opt/notes/site && " + RELOAD
        for host in three:
            host.type(switch.format("release1"))
        self.assertDrill(first, "works works works")
        first.type(switch.format("release2"))
        self.assertCondition(first, "application-outdated")
        for host in standbys:
            host.type(switch.format("release2"))
        self.assertHealthy(three)

    def test_a_fit_standby_goes_before_a_damaged_one(self):
        first, second, third = self.start()
        second.type(f"rm {PROGRAM}; {RELOAD}")
        self.assertReported(first, "is missing")
        for _ in range(2):
            self.lose(first)
            self.assertLess(self.assertServesAgain("a lost host"), 12)
            self.assertIs(self.active([second, third], "notes"), third)
            self.bring_back(first)
            self.assertTrue(eventually(lambda h=third: self.status(h)["singletons"][0]["standbys"], PATIENCE))
            first, third = third, first

    def test_a_unit_without_its_drop_in_does_not_stay_on_a_standby(self):
        first, second, _ = self.start()
        second.type("systemctl -q revert notes; systemctl start notes")
        journal = "journalctl -u marmot-companion-notes"
        self.assertTrue(eventually(lambda: "does not have the role" in second.type(journal), 20))
        self.assertTrue(eventually(lambda: not second.type("pgrep -x notes; :"), 20))
        self.assertReported(first, "lost Marmot's drop-in")

    def test_a_service_that_runs_without_marmot_fails_health_and_moves(self):
        first, _, _ = three = self.start()
        first.type("echo LD_PRELOAD=libz.so.1 >>/etc/notes/environment; systemctl restart notes")
        self.assertCondition(first, "application-down", "runs without Marmot")
        self.assertIsNone(fetch(first.address, 6011, "/health"))
        self.assertTrue(fetch(first.address, 8000, "/"))
        self.assertProgress({"client": self.client}, "a displaced library")
        self.assertIsNot(self.active(three, "notes"), first)
        self.assertRows(three, self.client, DATABASE, ROWS)

    def test_a_further_process_with_sqlite_but_without_marmot_is_reported(self):
        active, _, _ = three = self.start()
        enter = "echo 0 >/sys/fs/cgroup/system.slice/worker.service/cgroup.procs"
        active.type(f"({enter}; exec python3 -c 'import signal, sqlite3; signal.pause()') &>/dev/null & :")
        self.assertReported(active, "a process of worker.service uses SQLite without Marmot's library")
        active.type("kill $!")
        self.assertHealthy(three)

    def test_a_separate_job_or_worker_does_not_make_a_standby_serve(self):
        three = self.start()
        second = three[1]
        for name, lines in ("job", "Type=oneshot\nExecStart=/usr/bin/true"), ("mail", "ExecStart=/usr/bin/sleep 999"):
            second.write(f"/etc/systemd/system/{name}.service", f"[Service]\nUser=shop\n{lines}\n")
            second.type(f"marmot connect {name}.service {DATABASE}")
            self.assertIsNone(fetch(second.address, 6011, "/health"))
            self.assertIn("\nhealth: standby, ", second.type("marmot status -all"))
            self.assertIn(b"\nmarmot_serving 0\n", fetch(second.address, 6011, "/metrics"))


class AllHosts(Drills):
    def test_the_drill_makes_a_test_commit_on_each_host(self):
        first, second, third = three = self.connect_three("")

        def position():
            (database,) = (d for d in self.status(first)["databases"] if d["path"] == DATABASE)
            return int(database["position"].split(":")[0])

        before = position()
        self.assertDrill(first, "works works works")
        self.assertEqual(position(), before + 6)  # Each host has two services.
        second.write("/etc/systemd/system/notes.service.d/own.conf", "[Service]\nProtectSystem=strict\n")
        second.write("/etc/systemd/system/worker.service.d/own.conf", "[Service]\nProtectSystem=strict\n")
        second.type(RELOAD)
        third.type(f"rm {PLUGIN}; systemctl restart worker")
        rows = self.assertDrill(first, "works failed failed")
        self.assertIn("cannot write", rows["db2"]["log"])
        self.assertIn("notes_plugin", rows["db3"]["log"])
        for host in three[1:]:
            host.type("marmot disconnect notes")
        self.assertCondition(first, "application-one-host", "(db1)")
        self.assertIn("no companion reports", self.assertDrill(first, "works failed failed")["db2"]["why"])

    def test_a_check_of_another_member_is_refused_or_reported(self):
        first, second, _ = self.connect_three("")
        other = CONNECT.replace("localhost", first.address)
        self.assertIn("address of another member", second.type(f"! {other}"))
        first.type(other)
        second.type(f"sed -i s/localhost/{first.address}/ /etc/marmot/marmot.applications/notes")
        second.type("systemctl restart marmot-companion-notes")
        self.assertReported(first, "address of another member")
        second.type(CONNECT.replace("-check http://localhost:8000/", ""))
        self.assertCondition(first, "application-differs", "db2")


class LocalState(Drills):
    def test_connect_names_local_state_before_it_changes_anything(self):
        host = self.boot(1)
        host.type("tar xf marmot-*.tar.gz && marmot-*/bin/marmot init -user shop db1")
        script = "date >/var/lib/notes/token; date >session; exec 3>/mnt/index/open; exec sleep 999"
        lines = "User=shop\nStateDirectory=notes\nWorkingDirectory=/opt/notes/site"
        host.write("/etc/systemd/system/keeper.service", f"[Service]\n{lines}\nExecStart=sh -c '{script}'\n")
        host.type("install -d -o shop /opt/notes/site /mnt/index; date >/opt/notes/site/installed.css")
        host.type(f"runuser -u shop -- sh -c 'date >/srv/shop/files/a; sqlite3 {DATABASE} VACUUM'")
        host.type("systemctl start keeper")
        eventually(host.path("/mnt/index/open").exists)
        connect = f"marmot connect -singleton keeper {DATABASE}"
        for said in host.type(f"{connect} -dry-run"), host.type(connect).split("Stopping")[0]:
            for names, flag in (
                ("files/", "/srv/shop/files"),
                ("token", "/var/lib/notes"),
                ("session", "/opt/notes/site"),
                ("open", "/mnt/index"),
            ):
                self.assertIn(f"do not get: {names}. To mirror them, add -files {flag}.", said)
        self.assertTrue(eventually(lambda: "-files /var/lib/notes" in host.type("marmot drill keeper")))
        declared = f"{FILES} -local /var/lib/notes -local /opt/notes/site/session -local /mnt"
        self.assertNotIn("do not get", host.type(f"{connect} {declared}; marmot drill keeper"))

    def assertFiles(self, three, names):
        def listings():
            return {host.type("ls /srv/shop/files | grep ^row; :") for host in three}

        expected = {"".join(f"{name}\n" for name in names)}
        eventually(lambda: listings() == expected)
        self.assertEqual(listings(), expected)

    def change_files(self, path):
        connect = f"{CONNECT.replace(DATABASE, path)} -singleton"
        self.balance(("http", 8080, 8000, 6011))
        first, second, third = three = [self.boot(number) for number in (1, 2, 3)]
        first.type(f"runuser -u shop sqlite3 {DATABASE} 'CREATE TABLE notes(name)'")
        self.create_cluster(three, "-user shop")
        for host in three:
            host.type(connect)
        first.type("marmot switchover notes db2")
        self.assertTrue(eventually(lambda: self.add("row1", "/upload")))

        def change(flags):
            for host in second, first, third:
                host.type(f"{connect} {flags}")
                self.assertIs(self.active(three, "notes"), second)
            if flags:
                self.assertHealthy(three)

        self.assertIn("on which the application is active", first.type(f"! {connect} {FILES}"))
        change(FILES)
        self.assertFiles(three, ["row1"])
        change("")
        self.assertTrue(eventually(lambda: self.add("row2", "/upload")))
        self.assertReported(first, "-files /srv/shop/files")
        second.type("rm /srv/shop/files/row1")
        self.assertIn("-files /srv/shop/files", self.assertDrill(first, "works works works")["db2"]["local_files"])
        self.assertFiles([first, third], ["row1"])
        change(FILES)
        self.assertFiles(three, ["row2"])
        self.assertDrill(first, "works works works")

    def test_a_killed_change_of_files_is_completed_by_a_repetition(self):
        first, second, _ = three = self.connect_three("-singleton")
        self.assertTrue(self.add("row1", "/upload"))
        connect = f"{CONNECT} -singleton {FILES}"

        def kill_connect():
            first.type(f"{connect} >said 2>&1 & until grep -q 'Stopping marmot-comp' said; do sleep 0.02; done")
            first.type("kill -KILL $!; wait; rm said; :")

        kill_connect()
        first.type("systemctl start marmot-companion-notes")
        second.type("marmot resume notes && marmot switchover notes db2 && marmot stop notes")
        self.assertIn("on which the application is active", first.type(f"! {connect}"))
        second.type("marmot resume notes && marmot switchover notes db1")
        kill_connect()
        for host in three:
            host.type(connect)
        self.assertIs(self.active(three, "notes"), first)
        self.assertFiles(three, ["row1"])

    def test_files_are_added_removed_and_added_again(self):
        self.change_files(DATABASE)

    def test_files_are_added_removed_and_added_again_in_a_connected_directory(self):
        self.change_files("/srv/shop/")
