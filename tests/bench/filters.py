"""How long a host needs for one change of its ports or rules, with few ports and with many.

usage: filters.py LOLIGO ROUNDS PORTS...

Each count of ports has a network namespace with `loligo hostnet` in it, and they take turns. Every port has a group of its
own and a common one that names itself. A line of output has a change, a count of ports, and the median in ms.
The caller has network, mount and process namespaces of its own.
"""

import collections
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time

LOLIGO, ROUNDS, COUNTS = sys.argv[1], int(sys.argv[2]), [int(count) for count in sys.argv[3:]]
NETWORK, COMMON = "ffffffff-0000", "eeeeeeee-0000"


def rule(**fields):
    return {"ingress": True, "is_v6": False, "protocol": None, "min": None, "max": None, "prefix": None, "remote": None} | fields


def address(number):
    return f"10.0.{number // 250}.{number % 250 + 2}"


class Host:
    def __init__(self, folder, count):
        self.count, self.file, self.space = count, f"{folder}/{count}.json", f"host{count}"
        subnet = {"cidr": "10.0.0.0/16", "gateway": None, "dhcp": True, "announce": None, "dns": [], "ways": []}
        self.common = {"id": COMMON, "rules": [rule(remote=COMMON), rule(ingress=False)], "members": []}
        self.ports, self.groups = [], []
        self.network = {"id": NETWORK, "mtu": 1450, "wire": {"Vxlan": 7}, "subnets": [subnet], "remote": []}
        for _ in range(count):
            self.add_port()
        self.write()
        subprocess.run(["ip", "netns", "add", self.space], check=True)
        command = ["nsenter", f"--net=/run/netns/{self.space}", LOLIGO, "hostnet", "--tag", self.space, "--plan", self.file]
        self.process = subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=os.environ | {"NO_COLOR": "1"}
        )
        self.lines_until_ready()

    def write(self):
        self.common["members"] = [port["ips"][0] for port in self.ports]
        plan = {"address": "192.0.2.1", "flooding": True, "networks": [self.network], "ports": self.ports, "routers": []}
        with open(self.file, "w") as file:
            json.dump(plan | {"groups": [*self.groups, self.common]}, file)

    def lines_until_ready(self):
        lines = []
        while (line := self.process.stdout.readline()) != "ready\n":
            assert line and " WARN " not in line and " ERROR " not in line, f"FAILED: {lines} {line}"
            lines.append(line)
        return lines

    def apply(self):
        """The ms from the read plan until it is in force."""
        self.write()
        self.process.send_signal(signal.SIGHUP)
        return int(self.lines_until_ready()[-1].split()[-2]) / 1000

    def nft(self, words):
        return subprocess.run(
            ["ip", "netns", "exec", self.space, "nft", words], check=True, capture_output=True, text=True
        ).stdout

    def add_port(self):
        number = len(self.ports)
        name, mac = f"{number:08x}-0000", f"fa:16:3e:00:{number >> 8:02x}:{number & 255:02x}"
        self.groups.append({"id": name, "rules": [rule(protocol=6, min=port, max=port) for port in (22, 80, 443)], "members": []})
        port = {"id": name, "network": NETWORK, "mac": mac, "up": True, "ips": [address(number)], "pairs": [], "security": True}
        self.ports.append(port | {"groups": [name, COMMON]})

    def remove_port(self):
        self.ports.pop()
        self.groups.pop()

    def change_address(self):
        port = self.ports[self.count // 2]
        port["ips"] = ["10.0.200.1" if port["ips"] != ["10.0.200.1"] else "10.0.200.2"]

    def change_rule(self):
        self.groups[self.count // 2]["rules"][0]["max"] += 1

    def check(self):
        """The changes were made, and not only reported."""
        middle = self.ports[self.count // 2]
        assert middle["ips"][0] in self.nft(f"list chain bridge {self.space} from-{middle['id'][:11]}")
        assert f"22-{22 + ROUNDS}" in self.nft(f"list chain bridge {self.space} in-{middle['id'][:11]}")
        assert self.nft(f"list set bridge {self.space} taps").count("lot-") == self.count


def main():
    subprocess.run("mkdir -p /run/netns; mount -t tmpfs none /run/netns", shell=True, check=True)
    times = collections.defaultdict(list)
    with tempfile.TemporaryDirectory() as folder:
        hosts = []
        for count in COUNTS:
            began = time.monotonic()
            hosts.append(Host(folder, count))
            times["start", count].append(1000 * (time.monotonic() - began))
        for turn in range(ROUNDS):
            for change in (Host.change_address, Host.change_rule, Host.add_port, Host.remove_port):
                for host in hosts[:: 1 if turn % 2 else -1]:
                    change(host)
                    times[change.__name__, host.count].append(host.apply())
        for host in hosts:
            host.check()
    for (change, count), all_ms in times.items():
        print(change, count, f"{statistics.median(all_ms):.2f}")


main()
