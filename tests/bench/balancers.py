"""Load balancers on one host with a real agent. It prints a figure on each line: its name, a tab, its value.

It runs in namespaces of its own. Client and member are namespaces without filters. The peer is a plain HAProxy
in a third one, which is Amphora's path without its guest.
"""

import os
import re
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path
from statistics import median

from harness.balancer_lab import API, BalancerLab, connect, who
from harness.network_lab import in_thread, inside, make_wire, new_socket, sh
from harness.wait import LIMIT_SECONDS, wait_for

SECONDS, ROUNDS, MANY = 2, 5, 200
T = Path(sys.argv[1])

make_wire()
lab = BalancerLab(str(T))
lab.add_host(1)
lab.start("h1")
lab.cloud.ok("PUT", f"{API}/quotas/{lab.cloud.project}", {"quota": {"load_balancer": -1}})
subnet = lab.subnet("10.0.0.0/22")
ips = {name: lab.guest(name, "h1", subnet, port_security_enabled=False)["ips"][0] for name in ("client", "member", "peer")}


def figure(name, value):
    print(f"{name}\t{value:.3f}", flush=True)


def haproxy(space, text):
    timeouts = "timeout client 1m\ntimeout server 1m\ntimeout connect 5s"
    (T / space).write_text(f"global\nnbthread 1\nmaxconn 1000\ndefaults\n{timeouts}\n{text}\n")
    sh(space, f"haproxy -D -f {T / space}")


def send(listener):
    def stream(connection):
        with connection:
            block = bytes(1 << 20)
            while connection.send(block, socket.MSG_NOSIGNAL):
                pass

    threading.excepthook = lambda _: None
    while True:
        in_thread(stream, listener.accept()[0])


def mib_per_s(address):
    with connect("client", address, 81) as connection:
        connection.settimeout(None)
        buffer, total, began = bytearray(1 << 20), 0, time.monotonic()
        while (seconds := time.monotonic() - began) < SECONDS:
            total += connection.recv_into(buffer)
    return total / seconds / (1 << 20)


def connections_per_s(address):
    with inside("client"):
        command = ["wrk", "-t1", "-c16", f"-d{SECONDS}s", "-H", "Connection: close", f"http://{address}/"]
        output = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    assert "Non-2xx" not in output, output
    return float(re.search(r"Requests/sec:\s*([\d.]+)", output)[1])


def active(balancer):
    """It asks more often than the lab does, since this wait is measured."""
    end = time.monotonic() + LIMIT_SECONDS
    while (shown := lab.show(balancer))["provisioning_status"] != "ACTIVE":
        assert shown["provisioning_status"] != "ERROR", shown
        assert time.monotonic() < end, shown
        time.sleep(0.005)

    return shown


def create(**listener):
    """A balancer that answers, and the milliseconds until it was ACTIVE."""
    monitor = {"type": "TCP", "delay": 5, "timeout": 3, "max_retries": 1}

    def one(port, **more):
        pool = {"protocol": "TCP", "lb_algorithm": "ROUND_ROBIN", "members": [{"address": ips["member"], "protocol_port": port}]}
        return {"protocol": "TCP", "protocol_port": port, "default_pool": pool | more} | listener

    began = time.monotonic()
    made = active(lab.create("loadbalancer", vip_subnet_id=subnet["id"], listeners=[one(80, healthmonitor=monitor), one(81)]))
    took = (time.monotonic() - began) * 1000
    assert who("client", made["vip_address"], 80) == "member"
    return made, took


def change_ms(balancer, limit):
    began = time.monotonic()
    lab.api("PUT", f"listeners/{balancer['listeners'][0]['id']}", {"listener": {"connection_limit": limit}})
    active(balancer)
    return (time.monotonic() - began) * 1000


def memory_kib():
    """The agent's, and the kernel's."""
    texts = Path("/proc/meminfo").read_text() + Path(f"/proc/{lab.agents['h1'].pid}/status").read_text()
    return sum(int(re.search(rf"{name}:\s*(\d+)", texts)[1]) for name in ("SUnreclaim", "Percpu", "VmallocUsed", "RssAnon"))


def agent_seconds():
    fields = Path(f"/proc/{lab.agents['h1'].pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


haproxy("member", "frontend web\nmode http\nbind :80\nhttp-request return status 200 content-type text/plain string member")
haproxy("peer", "\n".join(f"listen port{port}\nbind :{port}\nserver member {ips['member']}:{port}" for port in (80, 81)))
source = new_socket("member", socket.SOCK_STREAM, 81)
source.settimeout(None)
source.listen()
in_thread(send, source)

before = memory_kib()
made = [create() for _ in range(20)]
first = made[0][0]
early_change = median(change_ms(first, 1000 + n) for n in range(21))
made += [create() for _ in range(MANY - 20)]
late_change = median(change_ms(first, 2000 + n) for n in range(21))
early, late = (median(ms for _, ms in some) for some in (made[:20], made[-20:]))
figure("until ACTIVE, the first 20, ms", early)
figure(f"until ACTIVE, the last 20 of {MANY}, ms", late)
figure(f"until ACTIVE, the slowest of {MANY}, ms", max(ms for _, ms in made))
figure(f"until ACTIVE at {MANY}, times that at 20", late / early)
figure("a change at 20, ms", early_change)
figure(f"a change at {MANY}, times that at 20", late_change / early_change)
figure("memory of one, KiB", (memory_kib() - before) / MANY)
idle = agent_seconds()
time.sleep(10)
figure(f"CPU of the idle agent at {MANY}, %", (agent_seconds() - idle) * 10)
for balancer, _ in made:
    lab.api("DELETE", f"loadbalancers/{balancer['id']}?cascade=true")
wait_for("the last balancer", lambda: "balancer" in sh("wire", "ls /run/netns"), False)

proxied, took = create(timeout_client_data=60_000)
figure("until ACTIVE with HAProxy, ms", took)
paths = {"direct": ips["member"], "nftables": create()[0]["vip_address"]}
paths |= {"our HAProxy": proxied["vip_address"], "plain HAProxy": ips["peer"]}
for what, measure in ("throughput", mib_per_s), ("connections", connections_per_s):
    rounds = [{name: measure(address) for name, address in paths.items()} for _ in range(ROUNDS)]
    for name in paths:
        figure(f"{what}, {name}, {'MiB/s' if what == 'throughput' else 'a second'}", median(r[name] for r in rounds))
    for ours, peer in ("nftables", "direct"), ("nftables", "plain HAProxy"), ("our HAProxy", "plain HAProxy"):
        figure(f"{what}, {ours}, times {peer}", median(r[ours] / r[peer] for r in rounds))
