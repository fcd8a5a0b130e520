"""The shapes of application that test_differential.py compares.

A shape is a few units whose program is probe.py. One that is named after an
application starts, reloads and stops as that application's units do.

In a unit's text, "; " separates lines. PROBE runs probe.py directly, and SCRIPT
runs it through a shell script, for which marmot connect chooses marmot run.
"""

import dataclasses
import re

DEFAULTS = {
    "service": "[Service]; User=shop; Restart=on-failure; Nice=10",
    "socket": "[Socket]",
    "timer": "[Timer]; AccuracySec=10ms",
    "path": "[Path]",
}
HUP = "ExecReload=kill -HUP $MAINPID"
PID_FILE = "PIDFile=/srv/notes/%N.pid"
FORKING = f"Type=forking; {PID_FILE}"
SERVER = "ExecStart=PROBE serve"
JOB = "Type=oneshot; Restart=no; ExecStart=PROBE job"
OUTSIDER = "ExecStart=PROBE serve outside prompt; [Unit]"
HOOKS = (
    "ExecCondition=PROBE hook condition; ExecStartPre=PROBE hook pre row; "
    "ExecStartPost=PROBE hook post row; ExecReload=PROBE hook reload row; "
    "ExecStop=PROBE hook stop row; ExecStopPost=PROBE hook cleanup result"
)
SANDBOX = (
    "UMask=0027; PrivateTmp=yes; ProtectSystem=strict; ProtectHome=yes; PrivateDevices=yes; "
    "ReadWritePaths=/srv; NoNewPrivileges=yes"
)
FILTERS = "SystemCallFilter=@system-service; RestrictAddressFamilies=AF_INET; CapabilityBoundingSet="


@dataclasses.dataclass
class Shape:
    name: str
    service: str  # The text of NAME.service.
    more: dict = dataclasses.field(default_factory=dict)  # The texts of NAME + key.
    # Most shapes share an application, because each marmot connect takes seconds.
    # An application has the name of its first shape.
    application: str = "simple"
    flags: str = ""  # More flags for marmot connect.
    on_demand: bool = False  # NAME.service is not enabled.
    crashes: bool = True  # systemd restarts NAME.service after SIGKILL, in a fixed order.
    trigger: str = ":"  # This command makes a unit on demand run.
    while_stopped: str = ":"  # This command runs while the application is stopped.
    pause: tuple = (":", ":")  # These commands begin and end an operator's intervention.

    @property
    def main(self):
        return f"{self.name}.service"

    @property
    def units(self):
        return {self.main: self.service} | {self.name + k: text for k, text in self.more.items()}

    def matching(self, pattern):
        return [unit for unit, text in self.units.items() if re.search(pattern, text)]

    @property
    def members(self):
        """The units that belong to the application."""
        return [unit for unit in self.units if unit not in self.matching(" outside")]

    @property
    def enabled(self):
        return [unit for unit in self.units if unit != self.main or not self.on_demand]

    def files(self):
        arguments = f"{database(self.application)} %N"
        for unit, own in self.units.items():
            text = f"{DEFAULTS[unit.split('.')[1]]}; {own}; [Install]; WantedBy=multi-user.target; "
            text = text.replace("PROBE", f"/usr/bin/python3 -SI /srv/probe.py {arguments}")
            text = text.replace("SCRIPT", f"/srv/start {arguments}")
            yield re.sub(r"@\w+", "@", unit), text.replace("; ", "\n")


def database(application):
    return f"/srv/data/{application}.db"


def call(name):
    return f"curl -sm 60 --unix-socket /run/{name}.sock http://localhost/"


SHAPES = [
    # ---- one service
    Shape("simple", SERVER),
    Shape("trac", f"{SERVER} copy"),
    Shape("buildbot", f"{SERVER}; PrivateTmp=yes; {HUP}; Restart=no", crashes=False),
    Shape("prosody", f"{SERVER}; RuntimeDirectory=%N; {PID_FILE}; {HUP}; Restart=on-abnormal"),
    Shape("cron", f"{SERVER} drop $UNSET; User=; IgnoreSIGPIPE=no; KillMode=process"),
    Shape("radicale", f"{SERVER}; {SANDBOX}"),
    Shape("mosquitto", f"Type=notify; ExecStartPre=+mkdir -p /run/%N; {SERVER}; {HUP}"),
    Shape(
        "fail2ban",
        f"{SERVER}; ExecStop=PROBE hook stop; ExecReload=PROBE hook reload; "
        "RestartPreventExitStatus=0 255",
    ),
    Shape(
        "openssh",
        f"Type=notify; ExecStartPre=PROBE hook check; {SERVER}; ExecReload=PROBE hook check; "
        f"{HUP}; KillMode=process",
    ),
    Shape(
        "haproxy",
        f"Type=notify; {SERVER} status=143; SuccessExitStatus=143; KillMode=mixed; "
        "ExecReload=kill -USR2 $MAINPID; Restart=always",
    ),
    Shape(
        "php_fpm",
        f"Type=notify; User=; {SERVER} drop; ExecStartPost=-PROBE hook post; "
        "ExecStopPost=-PROBE hook cleanup; ExecReload=kill -USR2 $MAINPID",
    ),
    Shape(
        "nginx",
        f"{FORKING}; User=; ExecStartPre=PROBE hook check; {SERVER} fork drop; {HUP}; "
        "ExecStop=-start-stop-daemon -qK --retry QUIT/60 --pid $MAINPID; KillMode=mixed",
    ),
    Shape(
        "apache2",
        "Type=forking; ExecStart=SCRIPT serve fork; ExecStop=SCRIPT hook stop; "
        "ExecReload=SCRIPT hook reload; KillMode=mixed; PrivateTmp=yes; Restart=on-abort",
    ),
    Shape(
        "nftables",
        "Type=oneshot; RemainAfterExit=yes; ExecStart=PROBE hook load row; "
        "ExecReload=PROBE hook load row; ExecStop=PROBE hook stop row",
        crashes=False,
    ),
    Shape("archivebox", f"{SERVER}; {HUP}; ExecStop=kill -QUIT $MAINPID; Restart=always"),
    Shape("watchdog", f"Type=notify; {SERVER}; WatchdogSec=3min; RestartSec=0"),
    Shape("interrupt", f"Type=exec; {SERVER} linger=2; KillSignal=SIGINT; TimeoutStopSec=120"),
    Shape("hooks", f"{SERVER}; {HOOKS}"),
    Shape("slow_cleanup", f"{SERVER} prompt; ExecStopPost=PROBE hook cleanup delay=3"),
    Shape("filtered", f"{SERVER}; {SANDBOX}; {FILTERS}"),
    Shape(
        "settings",
        f'{SERVER}; Environment="A=b c" LD_PRELOAD=libm.so.6; EnvironmentFile=/etc/os-release; '
        "StateDirectory=%N; WorkingDirectory=/var/lib/%N; LimitNOFILE=500; SupplementaryGroups=adm",
    ),
    # ---- start scripts
    Shape("script", f'ExecStart=SCRIPT serve "a b" $A ${{A}} 5%%; Environment="A=c d"; {HUP}'),
    Shape("script_hooks", f"{SERVER}; {HOOKS}".replace("PROBE", "SCRIPT")),
    Shape("script_notify", "Type=notify; ExecStart=SCRIPT serve; WatchdogSec=3min"),
    Shape("script_mixed", "ExecStart=SCRIPT serve linger=1; KillMode=mixed; KillSignal=SIGQUIT"),
    Shape("script_filtered", f"ExecStart=SCRIPT serve; {SANDBOX}; {FILTERS}"),
    Shape("airflow", "ExecStart=bash -c 'source /etc/os-release && PROBE serve'; Restart=always"),
    # ---- children and other databases
    Shape("jupyterhub", f"{SERVER} clean drop; User=; Restart=no", crashes=False),
    Shape("mailman3", f"{FORKING}; {SERVER} fork clean; ExecStop=PROBE hook stop"),
    Shape("script_clean", "ExecStart=SCRIPT serve clean"),
    Shape("backup", f"{SERVER} backup"),
    Shape("scratch", f"{SERVER} scratch"),
    # ---- uploads, which Marmot samples
    Shape("uploads", f"{SERVER} uploads"),
    Shape("script_uploads", "ExecStart=SCRIPT serve uploads"),
    # ---- several services
    Shape(
        "postgresql",
        "Type=oneshot; RemainAfterExit=yes; ExecStart=true; ExecReload=true",
        dict.fromkeys(
            ("@a.service", "@b.service"),
            f"{FORKING}; {SERVER} fork; {HUP}; [Unit]; PartOf=%p.service; "
            "ReloadPropagatedFrom=%p.service; Before=%p.service",
        ),
        crashes=False,
    ),
    Shape(
        "after",
        f"{SERVER} needs=after-queue; [Unit]; After=after-queue.service",
        {"-queue.service": f"Type=notify; {SERVER} delay=2"},
    ),
    Shape(
        "before",
        SERVER,
        {
            "-queue.service": f"Type=notify; {SERVER}; [Unit]; Before=before-web.service",
            "-web.service": f"{SERVER} needs=before-queue linger=2",
        },
    ),
    Shape(
        "required",
        SERVER,
        {
            "-proxy.service": f"{OUTSIDER}; Requires=required.service; After=required.service",
            "-tunnel.service": f"{OUTSIDER}; Requires=required-proxy.service",
        },
        crashes=False,
    ),
    Shape(
        "bound",
        SERVER,
        {
            "-exporter.service": f"{OUTSIDER}; BindsTo=bound.service; After=bound.service",
            "-part.service": f"{OUTSIDER}; PartOf=bound.service",
        },
        crashes=False,
    ),
    # ---- sockets, timers and paths
    Shape(
        "cups",
        f"Type=notify; {SERVER}; [Unit]; Requires=cups.socket",
        {".socket": "ListenStream=/run/%N.sock"},
        trigger=call("cups"),
    ),
    Shape(
        "script_socket",
        "ExecStart=SCRIPT serve",
        {".socket": "ListenStream=/run/%N.sock"},
        on_demand=True,
        trigger=call("script_socket"),
    ),
    Shape("apt", JOB, {".timer": "OnCalendar=*:*:0/2; Persistent=yes"}, on_demand=True),
    Shape(
        "inbox",
        f"ExecStartPre=rm /srv/notes/letter; {JOB}",
        {".path": "PathExists=/srv/notes/letter"},
        on_demand=True,
        trigger="touch /srv/notes/letter",
        while_stopped="touch /srv/notes/letter",
    ),
    # ---- states that are no failures
    Shape(
        "polling",
        SERVER,
        {
            "-worker.service": "ExecStart=PROBE job linger=1; Restart=always; RestartSec=2",
            "-eager.service": "ExecStart=PROBE job linger=3; Restart=always",
        },
        application="polling",
    ),
    Shape(
        "update",
        f"{SERVER} port=8000",
        application="update",
        flags="-check http://localhost:8000/",
        pause=("echo 503 > /srv/notes/update.status", "rm /srv/notes/update.status"),
    ),
    Shape(
        "paused",
        SERVER,
        {"-worker.service": SERVER, "-untidy.service": f"{SERVER} status=143"},
        application="paused",
        pause=tuple(f"systemctl {verb} paused-worker paused-untidy" for verb in ("stop", "start")),
    ),
    Shape(
        "suspended",
        JOB,
        {".timer": "OnCalendar=*:*:0/2", "-web.service": SERVER},
        application="suspended",
        on_demand=True,
        pause=(
            "systemctl stop suspended.timer && systemctl mask suspended.timer",
            "systemctl unmask suspended.timer && systemctl start suspended.timer",
        ),
    ),
]

# CI has time for these shapes. Those that pause stay apart, because one pause would
# excuse the other.
COMMON = [
    shape if shape.name in ("update", "paused") else dataclasses.replace(shape, application="simple")
    for shape in SHAPES
    if re.fullmatch(
        "simple|php_fpm|nginx|hooks|slow_cleanup|script|script_notify|script_socket|mailman3|"
        "backup|after|required|inbox|polling|update|paused|suspended",
        shape.name,
    )
]
