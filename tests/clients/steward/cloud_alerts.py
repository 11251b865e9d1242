"""See cloud_alerts.sh."""

import atexit
import json
import os
import subprocess
from pathlib import Path

from o_http import Cloud
from stewards import LOLIGO, T, checks, loligo, run, say, until

from harness.alert_receivers import Mock, paste

OWN = os.environ["OWN"]
TENANTS_NAME = "<!channel> @all [pay](http://x.example)"


def make(kind, **fields):
    return cloud.ok("POST", f"/network/v2.0/{kind}s", {kind: fields})[kind]["id"]


def admit(host):
    return cloud.ok("POST", "/compute/agents", {"agent": {"host": host}})["agent"]["secret"]


def schedules_take_names():
    def add(*selectors, code=0):
        said = loligo("schedule", "add", "named", "snapshot", *selectors, "--when", "every 5000w", code=code)
        return said if code else json.loads(loligo("schedule", "list", "--json"))["schedules"]["named"]["select"]

    def new_volume(name):
        volume = {"volume": {"name": name, "size": 1}}
        return cloud.ok("POST", f"/volume/v3/{cloud.project}/volumes", volume)["volume"]["id"]

    data = new_volume("data")
    assert add("volume:data", "project:admin") == [f"volume:{data}", f"project:{cloud.project}"]
    assert "no server with the id or name" in add("server:one", code=1)

    twin = new_volume("data")
    assert twin in add("volume:data", code=1)
    new_volume(data)
    assert add(f"volume:{data}") == [f"volume:{data}"]

    add("tag:typo")
    assert "tag:typo selects nothing" in loligo("schedule", "run", "named")
    until("the health has it", lambda: "SCHEDULE_EMPTY" in checks())
    loligo("schedule", "remove", "named")


def an_unknown_agent_is_admitted_again_by_the_advice():
    [service] = cloud.ok("GET", "/compute/v2.1/os-services?binary=nova-compute")["services"]
    admit(service["host"])
    alert = mock.await_entry("problems", "CLOUD_AGENT_UNKNOWN")
    assert alert["subject"] == service["host"], alert

    paste(alert["commands"])
    mock.await_entry("resolved", "CLOUD_AGENT_UNKNOWN")
    assert "CLOUD_AGENT_UNKNOWN" not in checks()


def a_router_fails_without_its_bridge():
    os.mkdir(f"{T}/edge")
    Path(f"{T}/edge/secret").write_text(admit("edge"))
    line = [LOLIGO, "agent", "-f", "--dir", f"{T}/edge", "--cloud", f"http://{cloud.address}/compute", "--host", "edge"]
    line += ["--connect", f"qemu+unix:///system?socket={T}/no-libvirt", "--tag", "edge", "--bridge", "uplink:br-uplink"]
    atexit.register(subprocess.Popen(line).kill)

    provider = {"provider:network_type": "flat", "provider:physical_network": "uplink", "router:external": True}
    network = make("network", **provider)
    make("subnet", network_id=network, cidr="203.0.113.0/24", ip_version=4)
    router = make("router", name=TENANTS_NAME, external_gateway_info={"network_id": network})

    alert = mock.await_entry("problems", "CLOUD_ROUTER_FAILED")
    assert alert["subject"] == router, alert
    assert TENANTS_NAME in alert["message"], alert
    assert "br-uplink" in checks()["CLOUD_ROUTER_FAILED"][0]
    [chat] = until("the chat has it", lambda: [r.body for r in mock.requests["chat"] if router in r.body])
    assert not [markup for markup in ["<!", "@all", "](", "http://"] if markup in chat], chat

    make("port", network_id=network, device_owner="compute:nova", **{"binding:host_id": "edge"})
    assert mock.await_entry("problems", "CLOUD_NETWORK_FAILED")["subject"] == "uplink@edge"

    run("ip", "link", "add", "br-uplink", "up", "type", "bridge")
    mock.await_entry("resolved", "CLOUD_ROUTER_FAILED")
    assert "CLOUD_ROUTER_FAILED" not in checks()
    until("the port is set up", lambda: "CLOUD_NETWORK_FAILED" not in checks())


cloud, mock = Cloud(OWN), Mock(Path(T))
loligo("notify", "damping", "--after", "1s", "--clear-after", "1s")
mock.add_target("generic")
mock.add_target("chat", "--format", "google-chat")
for part in schedules_take_names, an_unknown_agent_is_admitted_again_by_the_advice, a_router_fails_without_its_bridge:
    say(part.__name__.replace("_", " "))
    part()
