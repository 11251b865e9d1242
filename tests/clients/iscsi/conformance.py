"""Runs libiscsi's iscsi-test-cu against our gateways and against tgt, and compares them test by test.

CUnit counts a test that gives up as passed. Here one that prints [SKIPPED] anywhere is a skip.
"""

import atexit
import collections
import concurrent.futures
import os
import pathlib
import re
import socket
import subprocess

from support.scripts import FOLDER, say, start_gateway

from harness.iscsi import SECRET, add_login, export, make_pools
from harness.process import run
from harness.wait import wait_until

SUITE_SECONDS = "300"
# We unmap by UNMAP and WRITE SAME (16), and say so. The second of these tests wants a pattern of ones to read
# back as zeros.
NOT_ANNOUNCED = {"WriteSame10.Unmap", "WriteSame10.UnmapUntilEnd"}


def ours():
    """The URLs of two paths to a disk, and of a read-only one."""
    make_pools()
    first, second = start_gateway(), start_gateway()
    iqn = export("disk", "writer")
    add_login(iqn, "reader", "--read-only")
    logins = [("writer", first), ("writer", second), ("reader", first)]
    return [f"iscsi://{user}%{SECRET}@{gateway.portal}/{iqn}/0" for user, gateway in logins]


def start_tgt():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        portal = f"127.0.0.1:{probe.getsockname()[1]}"
    os.environ["TGT_IPC_SOCKET"] = f"{FOLDER}/tgt"
    tgtd = subprocess.Popen(["tgtd", "--foreground", "--iscsi", f"portal={portal}"], stderr=subprocess.DEVNULL)
    atexit.register(tgtd.kill)
    show = ["tgtadm", "--mode", "system", "--op", "show"]
    wait_until("tgtd answers", lambda: subprocess.run(show, capture_output=True, check=False).returncode == 0)
    return portal


def tgt(portal, number, parameters):
    """The same of tgt. Its disks are files: with its RBD store, its UNMAP fails."""
    iqn = f"iqn.2025-01.test:tgt{number}"

    def admin(line):
        run("tgtadm", "--lld", "iscsi", "--tid", str(number), *line.split())

    admin(f"--mode target --op new --targetname {iqn}")
    admin("--mode target --op bind --initiator-address 127.0.0.1")
    for lun, own in [(1, parameters), (2, "readonly=1")]:
        path = f"{FOLDER}/tgt.{number}.{lun}.img"
        run("truncate", "--size", "64M", path)
        admin(f"--mode logicalunit --op new --lun {lun} --backing-store {path}")
        admin(f"--mode logicalunit --op update --lun {lun} --params {own}")
    return [f"iscsi://{portal}/{iqn}/{lun}" for lun in (1, 1, 2)]


def log_of(target, suite):
    return pathlib.Path(f"{FOLDER}/{target}.{suite}.log")


def run_suite(suite, urls, log):
    """The verdict of each test that ran to its end."""
    command = ["iscsi-test-cu", "--dataloss", "--verbose", f"--test=ALL.{suite}", *urls]
    with log.open("w") as out:
        subprocess.run(["timeout", SUITE_SECONDS, "stdbuf", "-o0", *command], stdout=out, stderr=out, check=False)
    verdicts = {}
    for part in log.read_text(errors="replace").split("\n  Test: ")[1:]:
        if end := re.search(r"(?:^|\.\.\.)(passed|FAILED)\b", part, re.MULTILINE):
            skipped = re.search(r"\[SKIPP(ED|ING)\]", part[: end.end()])
            verdicts[part.split()[0]] = "failed" if end[1] == "FAILED" else "skipped" if skipped else "passed"
    return verdicts


def judge(target, urls, suites):
    """The tests by their verdicts."""
    tests = collections.defaultdict(set)
    # A process for each suite, so that one that fails leaves no reservation or broken session to the next.
    for suite, names in suites.items():
        verdicts = run_suite(suite, urls[2:] if suite == "ReadOnly" else urls[:2], log_of(target, suite))
        for name in names:
            tests[verdicts.get(name, "failed")].add(f"{suite}.{name}")
    say(f"{target}: " + ", ".join(f"{len(tests[v])} {v}" for v in ("passed", "failed", "skipped")))
    return tests


def main():
    suites = collections.defaultdict(list)
    for suite, name in re.findall(r"^ALL\.(\w+)\.(\S+)$", run("iscsi-test-cu", "--list"), re.MULTILINE):
        suites[suite].append(name)
    portal = start_tgt()
    targets = {
        "loligo": ours(),
        "tgt": tgt(portal, 1, "thin_provisioning=0"),
        # With our size of a physical block, which decides what tests apply.
        "thin tgt": tgt(portal, 2, "thin_provisioning=1,lbppbe=0"),
    }
    with concurrent.futures.ThreadPoolExecutor(len(targets)) as pool:
        own, default, thin = pool.map(lambda target: judge(target, targets[target], suites), targets)
    say("we skip " + " ".join(sorted(own["skipped"])))
    for suite in sorted({test.split(".")[0] for test in own["failed"]}):
        print(log_of("loligo", suite).read_text(errors="replace")[-3000:])
    assert not own["failed"], sorted(own["failed"])
    assert min(len(default["passed"]), len(thin["passed"])) > 150, "tgt is not set up right"
    assert default["passed"] <= own["passed"], sorted(default["passed"] - own["passed"])
    assert thin["passed"] - own["passed"] <= NOT_ANNOUNCED, sorted(thin["passed"] - own["passed"])


main()
