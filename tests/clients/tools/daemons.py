"""See daemons.sh."""

import atexit
import fnmatch
import json
import os
import re
import signal
import socket
import subprocess
from pathlib import Path

from stewards import LOLIGO, T, ceph, checks, loligo, say, until

OWN = Path(os.environ["OWN"])
PACKAGE = Path(T, "package")
IS_LONG = bool(os.environ.get("LOLIGO_LONG"))
DAEMONS = {daemon["command"]: daemon for daemon in json.loads(loligo("daemons"))}

# The instance of each daemon that is tried, in the order in which they are stopped.
INSTANCES = {
    "rbd-mirror": "mirror",
    "iscsi serve": "iscsi",
    "nfs serve": "nfs",
    "s3 serve": "s3",
    "dashboard": "page",
    "agent": "agent",
    "cloud": "cloud",
    "mds": "mds.a",
    "steward run": "steward",
    "osd": "osd.0",
    "mon": "mon.a",
}
# These have neither log file nor pid file. `volume serve` runs only as a unit of the installed program, in the story
# `logrotate`. `hostnet` is a tool that an operator runs in the foreground.
WITHOUT_FILES = {"hostnet", "volume serve"}
SLOW_CHECKS = {"agent", "steward run", "mon"}


def command_of(words):
    """The listed daemon that a command line runs."""
    program = Path(words[0]).name
    words = [program.removeprefix("ceph-")] if program.startswith("ceph-") else words[1:3]
    found = [command for command in DAEMONS if command.split() == words[: len(command.split())]]
    assert found, f"{words} is a daemon that `loligo daemons` does not list"
    return found[0]


def check_package():
    hook = (PACKAGE / "etc/logrotate.d/00-loligo").read_text()
    patterns = re.findall(r"'(\S+\.service)'", hook)
    units = {}
    for file in PACKAGE.glob("usr/lib/systemd/system/*.service"):
        lines = file.read_text().splitlines()
        is_signalled = any(fnmatch.fnmatch(file.name.replace("@", "@a"), pattern) for pattern in patterns)
        if "Type=oneshot" in lines:
            assert not is_signalled, f"logrotate would end {file.name}"
            continue

        [start] = [line.removeprefix("ExecStart=") for line in lines if line.startswith("ExecStart=")]
        command = command_of(start.split())
        units[command] = file.stem
        assert is_signalled == DAEMONS[command]["has_log_file"], file.name
        restarts = {"Restart=on-failure", "RestartForceExitStatus=SIGHUP SIGPIPE"} <= set(lines)
        assert restarts or "Restart=always" in lines, f"systemd would not restart {file.name}"
        assert "[Install]" in lines, f"{file.name} would not start at boot"
    assert units == {command: daemon["unit"] for command, daemon in DAEMONS.items() if daemon["unit"]}, units

    sysctl = (PACKAGE / "usr/lib/sysctl.d/30-loligo.conf").read_text()
    assert len(re.findall(r"net\.ipv[46]\.neigh\.default\.gc_thresh3 = \d{5}", sysctl)) == 2


def command_line(pid):
    """Empty for a process that has ended."""
    try:
        return Path(f"/proc/{pid}/cmdline").read_text(errors="replace").split("\0")[:-1]
    except OSError:
        return []


def check_processes_are_listed():
    for folder in Path("/proc").glob("[0-9]*"):
        words = command_line(folder.name)
        # Ganesha is the child of a listed daemon.
        if any(word.startswith(f"{OWN}/") for word in words) and words[0] != "ganesha.nfsd":
            command_of(words)


def pid_file(name):
    return OWN / f"run/{name}.pid"


def start(name, *words):
    files = ["--pid-file", pid_file(name), "--log-file", OWN / f"log/{name}.log"]
    process = subprocess.Popen([LOLIGO, *words, *files])
    atexit.register(process.kill)
    until(f"{name} has a pid file", lambda: pid_file(name).exists() and pid_file(name).read_text())


def lines_of(code):
    return " ".join(checks().get(code, []))


def check_up_watches_its_servers():
    for file in pid_file("s3"), OWN / "dashboard/pid":
        os.kill(int(file.read_text()), signal.SIGKILL)
    until("both are missed", lambda: all(name in lines_of("GATEWAY_DOWN") for name in ["s3.up", "dashboard.up"]))

    # A cloud has a page of its own, so the storage's is no longer expected.
    loligo("up", "--dir", OWN, "--cloud", "--fake-hypervisor", "--empty")
    until("the warning ends", lambda: "GATEWAY_DOWN" not in checks())


def start_the_others():
    """Those that `up` does not start."""
    loligo("ceph", "osd", "pool", "create", "iscsi", "1")
    loligo("rbd", "pool", "init", "iscsi")
    for name, words in [("iscsi", ["iscsi", "serve"]), ("page", ["dashboard", "--dir", f"{T}/page"])]:
        with socket.create_server(("127.0.0.1", 0)) as free:
            address = f"127.0.0.1:{free.getsockname()[1]}"
        start(name, *words, "--listen", address)
        loligo("steward", "watch", name, address)

    caps = ["mon", "profile rbd-mirror", "osd", "profile rbd"]
    loligo("ceph", "auth", "get-or-create", "client.rbd-mirror.a", *caps, "-o", f"{T}/keyring")
    start("mirror", "rbd-mirror", "--id", "rbd-mirror.a", "--keyring", f"{T}/keyring")
    until("the mirror daemon reports", lambda: "rbd-mirror" in ceph("service", "dump")["services"])


def check_rotation(command, name):
    pid = int(pid_file(name).read_text())
    log = OWN / f"log/{name}.log"
    log.rename(f"{log}.1")
    os.kill(pid, signal.SIGHUP)
    until(f"{name} reopens its log", log.exists)
    assert command_of(command_line(pid)) == command


def check_end(command, name):
    def is_missed():
        # Several servers share a check, so there the line must name this one.
        found = checks()
        codes = [code for code in DAEMONS[command]["checks"] if code in found]
        return any(code != "GATEWAY_DOWN" or any(line.startswith(name) for line in found[code]) for code in codes)

    until(f"{name} is not missed while it runs", lambda: not is_missed())
    pid = int(pid_file(name).read_text())
    os.kill(pid, signal.SIGTERM)
    until(f"{name} ends", lambda: not command_line(pid))
    assert not pid_file(name).exists(), f"{name} has left its pid file"

    if IS_LONG or command not in SLOW_CHECKS:
        until(f"{name} is missed", is_missed, seconds=180)


def check_disk_service_is_missed():
    """Leaves the reports that `volume serve` would leave, with a short period."""
    key = f"disks/{ceph('osd', 'metadata', '0')['hostname']}/report"
    loligo("ceph", "config-key", "set", key, json.dumps({"heartbeat": {"time": 1, "period": 1}}))
    until("the disk service is missed", lambda: "DISK_SERVICE_DOWN" in checks(), seconds=180)

    loligo("ceph", "config-key", "set", key, json.dumps({"heartbeat": {"time": 2, "period": 3600}}))
    until("the disk service is back", lambda: "DISK_SERVICE_DOWN" not in checks(), seconds=180)


def check_hostnet():
    plan = Path(T, "plan.json")
    plan.write_text(json.dumps({"networks": [], "ports": [], "groups": [], "routers": []}))
    line = ["unshare", "--net", "--mount", LOLIGO, "hostnet", "--tag", "whole", "--plan", plan]
    process = subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    atexit.register(process.kill)
    assert "ready\n" in process.stdout

    plan.write_text("half a plan")
    process.send_signal(signal.SIGHUP)
    assert any("stays in force" in line for line in process.stdout)
    process.terminate()
    assert process.wait() == 0


assert set(DAEMONS) == set(INSTANCES) | WITHOUT_FILES, "this test does not try each daemon"
unwatched = {command for command, daemon in DAEMONS.items() if not (daemon["unit"] and daemon["checks"])}
assert unwatched == {"hostnet"}, f"{unwatched} lack a unit or a health check"
say("the package's units and its logrotate hook")
check_package()

say("the servers of `up` are watched")
check_processes_are_listed()
check_up_watches_its_servers()
check_processes_are_listed()

say("log rotation")
start_the_others()
for command, name in INSTANCES.items():
    check_rotation(command, name)
check_hostnet()

if IS_LONG:
    say("the disk service stops")
    check_disk_service_is_missed()

for command, name in INSTANCES.items():
    say(f"{name} stops")
    check_end(command, name)
