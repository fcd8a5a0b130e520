"""A stand-in for systemctl, for companions that run without systemd.

A unit is a file UNITS/NAME with the JSON of its "command" and of whether it is a
"singleton". It obeys the conditions that marmot connect puts into drop-ins, and
is restarted only on request."""

import json
import os
import signal
import sys
import time

UNITS = os.environ["UNITS"]
RUNTIME, STATE = os.environ["RUNTIME_DIRECTORY"], os.environ["STATE_DIRECTORY"]


def read(path):
    try:
        with open(path) as file:
            return file.read()
    except (FileNotFoundError, ProcessLookupError):
        return ""


def write(path, text):
    with open(path + ".new", "w") as file:
        file.write(text)
    os.rename(path + ".new", path)


def live_pid(unit):
    pid = read(unit + ".pid")
    state = pid and read(f"/proc/{pid}/stat").rpartition(") ")[2][:1]
    return int(pid) if state not in ("", "Z") else 0


def start(unit):
    spec = json.loads(read(unit))
    env = {**os.environ, **spec["env"]}
    if spec["singleton"]:
        if not os.path.exists(RUNTIME + "/active"):
            return
        env.update([read(RUNTIME + "/environment").strip().split("=")])
    elif os.path.exists(STATE + "/stopped"):
        return
    if not live_pid(unit):
        output = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
        words = spec["command"]
        pid = os.posix_spawnp(
            words[0], words, env, file_actions=output, setsid=True, setsigmask=[]
        )
        write(unit + ".pid", str(pid))
        write(unit + ".state", "active")


def send(unit, number):
    if pid := live_pid(unit):
        try:
            os.killpg(pid, number)
        except ProcessLookupError:
            pass


def show(unit):
    pid, started = live_pid(unit), read(unit + ".state") == "active"
    state = [["inactive", "failed"], ["deactivating", "active"]][pid != 0][started]
    print(f"LoadState={'loaded' if read(unit) else 'not-found'}\nActiveState={state}")
    print(f"MainPID={pid}\nInvocationID={read(unit + '.pid')}\n")


verb = sys.argv[1]
for name in sys.argv[sys.argv.index("--") + 1 :]:
    path = f"{UNITS}/{name}"
    if verb == "start":
        start(path)
    elif verb == "stop":
        write(path + ".state", "inactive")
        send(path, signal.SIGTERM)
    elif verb == "restart":
        send(path, signal.SIGTERM)
        while live_pid(path):
            time.sleep(0.01)
        start(path)
    elif verb == "kill":
        send(path, signal.SIGKILL)
    elif verb == "show":
        show(path)
