"""What only real hosts report, and the work that waits for a host or for the storage.

The recorder plays these hosts' agents. When the archive is opened, fake agents take their place, and end the work.
"""

import base64
import json
import threading
import zlib
from collections.abc import Callable
from typing import Any

from harness.backups import SERVERS
from harness.built import LOLIGO
from harness.cloud import Json, Login
from harness.cluster import loligo, loligo_refuses
from harness.process import Background
from harness.releases import pattern
from harness.wait import wait_for, wait_until
from saved_level_5 import cloud_rows
from saved_level_5.cloud import HOST
from saved_level_5.site import FOLDER, NETWORK, OSDS, VOLUME_3_55, Site, as_disk, command, xattrs

REPORT_SECONDS = 0.5
# They get agents again.
RETURNING = ["stalled", "readmitted", "drained"]
# They get theirs last, only so that the cloud can be finalized.
LATE = ["devices", "lost"]

PCI_ADDRESS = "0000:3b:00.0"
DRIVE = {"address": PCI_ADDRESS, "vendor_id": 0x1B36, "product_id": 0x10, "class": 0x108, "serial": "saved"}
UEFI_VARIABLES = base64.b64encode(zlib.compress(pattern("variables", 4096))).decode()
CRASH = {"id": 1, "cause": "panic", "in_a_row": 2, "pause_seconds": 10}

# Begins a piece of work, and needs no storage for that.
Begin = Callable[[], None]


class ScriptedAgent:
    """It reports each desired state as reached, until it is stalled. Then it only says that its host lives."""

    def __init__(self, admin: Login, host: str, address: str) -> None:
        self.admin = admin
        self.host = host
        self.admit()

        facts = {"address": address, "vcpus": 16, "memory_mib": 4096, "disk_gib": 100, "hypervisor": "QEMU", "version": 7002022}
        self.tell(host=facts | {"screens": f"http://{address}:6080"})
        self.tell(identity_stage="complete")
        # No guest is real, so a fence has no address to block.
        self.call("POST", "ceph-addresses", b"[]")

        # By the servers' ids: what it reports beside, or in place of, the desired state.
        self.overrides: dict[str, Json] = {}
        self.repeat(self.report_servers)

    def admit(self) -> None:
        self.secret = self.admin.ok("POST", "/compute/agents", {"agent": {"host": self.host}})["agent"]["secret"]
        (FOLDER / "hosts" / self.host).mkdir(parents=True, exist_ok=True)
        (FOLDER / "hosts" / self.host / "secret").write_text(self.secret)

    def call(self, method: str, path: str, body: Any = None) -> Any:
        headers = {"x-auth-token": self.secret, "x-loligo-format-level": "65535"}
        return self.admin.ok(method, f"/compute/agents/{self.host}/{path}", body, headers)

    def tell(self, **fields: Any) -> None:
        self.call("POST", "told", fields)

    def desired(self, server: str) -> Json:
        return next(found for found in self.call("GET", "state")["servers"] if found["id"] == server)

    def as_reached(self, server: Json) -> Json:
        devices = [disk["id"] for disk in server["disks"] if not disk["leaves"] and not disk.get("options", {}).get("is_empty")]
        reached = {"done": True, "started": server["start"], "devices": devices}
        return {key: server[key] for key in ["id", "wish", "power"]} | reached | self.overrides.get(server["id"], {})

    def report_servers(self) -> None:
        self.tell(servers=list(map(self.as_reached, self.call("GET", "state")["servers"])))

    def repeat(self, report: Callable[[], None]) -> None:
        def run() -> None:
            while not self.stopped.wait(REPORT_SECONDS):
                report()

        self.stopped = threading.Event()
        self.thread = threading.Thread(target=run, daemon=True)
        self.thread.start()

    def stall(self) -> None:
        self.stop()
        self.repeat(self.tell)

    def stop(self) -> None:
        self.stopped.set()
        self.thread.join()


def await_row(table: str) -> None:
    wait_until(f"a row of {table}", lambda: any(key.startswith(table) for key in cloud_rows.present()))


class Hosts:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.agents: dict[str, ScriptedAgent] = {}

    def fill_devices(self) -> None:
        site = self.site
        agent = self.agents["devices"]
        agent.tell(pci_devices=[{"address": PCI_ADDRESS, "name": "A drive", "functions": [DRIVE], "has_data": True}])
        command("cloud pci offer devices", PCI_ADDRESS, "--alias", "drive", "--with-data")
        site.add_flavor("with-drive", specs={"pci_passthrough:alias": "drive:1"})

        site.add_image("uefi", hw_firmware_type="uefi")
        server = site.add_server("passed-through", agent.host, "with-drive", "uefi")
        agent.call("POST", "uefi", {"server": server, "variables": UEFI_VARIABLES})
        agent.overrides[server] = {"crash": CRASH}
        await_row("compute/crash/")

    def fill_fence(self) -> None:
        site = self.site
        server = site.add_server("evacuated", "lost")
        self.agents.pop("lost").stop()

        [service] = site.admin.ok("GET", "/compute/v2.1/os-services?host=lost")["services"]
        site.admin.ok("PUT", f"/compute/v2.1/os-services/{service['id']}", {"forced_down": True})
        site.act_on_server(server, "evacuate", host=HOST)
        wait_for("the evacuation", lambda: site.admin.until("server", server, "ACTIVE")["OS-EXT-SRV-ATTR:host"], HOST)

    def fill(self, background: Background) -> None:
        self.background = background
        for number, host in enumerate([*RETURNING, *LATE], 11):
            self.agents[host] = ScriptedAgent(self.site.admin, host, f"127.0.0.{number}")

        self.fill_devices()
        self.fill_fence()

    def stop_agents(self) -> None:
        while self.agents:
            self.agents.popitem()[1].stop()

    def interrupt_routers(self) -> None:
        """No scripted host confirms that a router or its address is gone."""
        admin = self.site.admin

        def router_on_host() -> tuple[str, Json] | None:
            router = self.site.make(NETWORK, "router")
            network = self.site.make(NETWORK, "network")
            for cidr in ["10.1.0.0/24", "10.2.0.0/24"]:
                leg = {"subnet_id": self.site.make(NETWORK, "subnet", network_id=network, ip_version=4, cidr=cidr)}
                admin.ok("PUT", f"{NETWORK}/routers/{router}/add_router_interface", leg)

            [agent] = admin.ok("GET", f"{NETWORK}/routers/{router}/l3-agents")["agents"]
            return (router, leg) if agent["host"] == "drained" else None

        router, leg = wait_until("a router on the host", router_on_host)
        admin.ok("PUT", f"{NETWORK}/routers/{router}/remove_router_interface", leg)
        self.background.start("drain", LOLIGO, "cloud", "host", "drain", "drained", "--dir", FOLDER)
        await_row("network/withdrawn-router/")

    def prepare_moves(self) -> Begin:
        """One move waits for its pivot. Another has ended, and its old image is not removed yet."""
        site = self.site
        agent = self.agents["stalled"]

        def copy_of(server: str) -> Json:
            return agent.desired(server)["disks"][-1].get("copy", {})

        def report_copy(server: str, status: str, next_phase: str | None) -> None:
            agent.overrides[server] = {"copies": [{"image": copy_of(server)["image"], "status": status}]}
            wait_for(f"the phase after {status}", lambda: copy_of(server).get("phase"), next_phase)

        def converge(name: str, volume: str) -> str:
            server = site.add_server(name, agent.host, block_device_mapping_v2=[as_disk(volume)])
            site.act_on_volume(volume, "os-retype", new_type="fast", migration_policy="on-demand")
            wait_until("the copy", lambda: copy_of(server))
            report_copy(server, "converged", "pivot")
            return server

        converge("moving", site.add_volume("moving"))

        server = converge("moved", site.id_of("volume", "moved"))
        return lambda: report_copy(server, "pivoted", None)

    def prepare_checks(self) -> Begin:
        """A host is admitted anew, and its guest lacks two volumes. One of them leaves."""
        site = self.site
        agent = self.agents["readmitted"]
        volumes = [site.add_volume(name) for name in ["missing", "leaving"]]
        server = site.add_server("unchecked", agent.host, block_device_mapping_v2=list(map(as_disk, volumes)))

        def begin() -> None:
            agent.stop()
            agent.admit()
            agent.stall()
            site.admin.ok("DELETE", f"{SERVERS}/{server}/os-volume_attachments/{volumes[1]}")
            agent.tell(servers=[agent.as_reached(agent.desired(server)) | {"devices": []}])

        return begin

    def prepare_revert(self) -> Begin:
        """A reset of the status breaks a revert off, and its undoing waits."""
        site = self.site
        volume = site.add_volume("reverted")
        snapshot = site.add_snapshot("reverted", volume)

        def begin() -> None:
            site.act_on_volume(volume, "revert", snapshot_id=snapshot)
            site.act_on_volume(volume, "os-reset_status", status="available")

        return begin

    def interrupt_full_pool(self) -> None:
        """A clone and the takeover of an image wait for room."""
        site = self.site
        for name in ["parent", "found"]:
            loligo(f"rbd create full/{name} --size 1G")
        loligo("rbd snap create full/parent@first")

        site.cluster.ceph("osd pool set-quota full max_objects 1")
        wait_until("the pool to be full", lambda: "POOL_FULL" in site.cluster.health_checks())

        clone = self.background.start(
            "clone", LOLIGO, "rbd", "clone", "full/parent@first", "disks/unfinished", "--rbd-default-clone-format=2"
        )
        wait_until("the clone's mark", self.unfinished_headers)
        clone.kill()

        # The clone's client has brought the pool's OSD the new map.
        found = {"name": "found", "host": "loligo@full#full", "volume_type": "full", "ref": {"source-name": "found"}}
        site.admin.ok("POST", f"/volume/v3/{site.admin.project}/manageable_volumes", {"volume": found}, VOLUME_3_55)

    def unfinished_headers(self) -> list[str]:
        headers = [name for name in loligo("rados -p disks ls").split() if name.startswith("rbd_header.")]
        return [header for header in headers if "loligo.unfinished" in xattrs("disks", header)]

    def prepare_servers(self) -> Begin:
        """Some of these steps end by themselves within a minute, so they begin last."""
        site = self.site
        agent = self.agents["stalled"]
        site.add_image("with-agent", hw_qemu_guest_agent="yes")
        frozen, cloned = (site.add_server(name, agent.host, image="with-agent") for name in ["frozen", "cloned"])
        cd = as_disk(site.add_volume("cd", imageRef=site.id_of("image", "setup")), device_type="cdrom")
        changing = site.add_server("changing", agent.host, block_device_mapping_v2=[cd])
        site.add_server("ordered", agent.host, metadata={"HA_Start_Order": "1", "HA_Start_Delay": "600"})
        disks = site.admin.ok("GET", f"/compute/servers/{changing}/hardware")["hardware"]["disks"]

        def begin() -> None:
            agent.stall()
            agent.tell(has_booted=True)
            site.admin.ok("PUT", f"/compute/servers/{changing}/cds/{disks[-1]['device']}", {"cd": {}})
            site.act_on_server(frozen, "createImage", name="frozen")
            site.admin.ok("POST", f"/compute/servers/{cloned}/clone", {"clone": {"name": "clone"}})
            site.admin.ok("POST", f"{SERVERS}/{frozen}/remote-consoles", {"remote_console": {"protocol": "vnc", "type": "novnc"}})

        return begin

    def interrupt(self) -> None:
        """It stops the OSDs, so that no job ends."""
        self.interrupt_routers()
        self.interrupt_full_pool()
        prepared = [self.prepare_moves(), self.prepare_checks(), self.prepare_revert(), self.prepare_servers()]

        self.site.cluster.kill(*OSDS)
        for begin in prepared:
            begin()
        self.stop_agents()

    def lift_quota(self) -> None:
        """For when the cloud is dead. A job that is years old is given up at its first failure."""
        cluster = self.site.cluster
        cluster.ceph("osd pool set-quota full max_objects 0")
        wait_until("room in the pool", lambda: "POOL_FULL" not in cluster.health_checks())

    def show(self) -> Json:
        return {"devices": json.loads(command("cloud pci list --json"))}

    def start_fake_agents(self, background: Background, hosts: list[str]) -> None:
        cloud = f"https://{self.site.admin.address}/compute"
        for host in hosts:
            flags = ["--host", host, "--dir", FOLDER / "hosts" / host, "--ceph-conf", FOLDER / "cloud/ceph.conf"]
            background.start(host, LOLIGO, "agent", "-f", "--fake", "--cloud", cloud, *flags)

    def use(self, background: Background) -> None:
        site = self.site
        assert self.unfinished_headers()
        loligo_refuses(2, "No such file", "rbd info disks/unfinished")
        loligo("rbd rm disks/unfinished")
        assert self.unfinished_headers() == []

        self.start_fake_agents(background, RETURNING)

        def unfinished() -> list[str]:
            passing = cloud_rows.select(cloud_rows.present(), cloud_rows.PASSING)
            return [name for name, found in passing.items() if found and not name.startswith(cloud_rows.STAYING)]

        wait_for("the interrupted work", unfinished, [])
        for name in ["found", "reverted"]:
            site.admin.until("volume", name, "available")
