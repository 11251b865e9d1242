"""All that can be seen of a server or a volume: the APIs' responses, what its host is told, and its disks' content."""

import base64
import hashlib
import json
import random
from dataclasses import dataclass

import rbd

from harness.cloud import Json
from round_trip.site import Site

BLOCK = 64 << 10
# The cloud makes these disks anew, so their content is in no restore.
GENERATED = (".config", ".swap", ".rescue")
COLLECTIONS = {
    "network": "/networks /subnets /subnetpools /address-scopes /routers /ports /trunks /floatingips /security-groups "
    "/qos/policies /rbac-policies",
    "compute": "/flavors/detail?is_public=None /os-server-groups?all_projects=1 /os-aggregates",
    "volume": "/volumes/detail?all_tenants=1 /snapshots/detail?all_tenants=1 /types",
    "image": "/images?limit=1000",
    "identity": "/users /projects /roles /role_assignments",
}


@dataclass
class Part:
    """A server without its disks and cards, or one of those."""

    id: str
    # A sentence that is about it has one of these.
    labels: list[str]
    facts: Json
    # Of a disk.
    device: str = ""
    image: str = ""


@dataclass
class Sight:
    server: Part | None
    cards: list[Part]
    disks: list[Part]

    def parts(self) -> list[Part]:
        return [*filter(None, [self.server]), *self.cards, *self.disks]


def content(site: Site, spec: str) -> Json:
    """The size, and the hash of each block that is not all zeros."""
    pool, name = spec.split("/")
    with site.rados.open_ioctx(pool) as ioctx, rbd.Image(ioctx, name, read_only=True) as image:
        extents: list[tuple[int, int]] = []
        image.diff_iterate(0, image.size(), None, lambda start, length, _: extents.append((start, start + length)))

        blocks = {}
        for start in {start for first, end in extents for start in range(first - first % BLOCK, end, BLOCK)}:
            if data := image.read(start, BLOCK).rstrip(b"\0"):
                blocks[str(start)] = hashlib.sha256(data).hexdigest()
        return {"size": image.size(), "blocks": blocks}


def mark(site: Site, spec: str, draw: random.Random) -> None:
    pool, name = spec.split("/")
    with site.rados.open_ioctx(pool) as ioctx, rbd.Image(ioctx, name) as image:
        # Each chunk with data costs a backup its hash, so most marks go into the first.
        chunk = draw.choice([0, 0, 0, image.size() - 2 * BLOCK]) if image.size() > 2 * BLOCK else 0
        image.write(draw.randbytes(100), chunk + draw.randrange(min(BLOCK, image.size() - 100)))


def scribble(site: Site, sight: Sight, draw: random.Random) -> None:
    """Does what a guest would: writes to its disks, its TPM and its firmware's variables."""
    for disk in sight.disks:
        if not disk.image.endswith(GENERATED):
            mark(site, disk.image, draw)

    if sight.server and (hardware := sight.server.facts.get("host", {}).get("hardware")):
        state = base64.b64encode(draw.randbytes(300)).decode()
        if hardware.get("tpm"):
            site.as_agent("POST", "tpm", {"server": sight.server.id, "state": state})
        if hardware["firmware"] != "bios":
            site.as_agent("POST", "uefi", {"server": sight.server.id, "variables": state})


def see_volume(site: Site, volume: str) -> Part:
    shown = site.ask("volume", "GET", f"/volumes/{volume}")["volume"]
    image = f"volumes/volume-{volume}"
    return Part(volume, [volume], {"volume": shown, "content": content(site, image)}, image=image)


def view_of_host(on_host: list[Json], part: str) -> Json:
    """A shelved server has no host."""
    return next(({"host": found} for found in on_host if found["id"] == part), {})


def see_disk(site: Site, disk: Json, attachments: list[Json], on_host: list[Json]) -> Part:
    if disk["volume"]:
        part = see_volume(site, disk["volume"])
        [part.facts["attachment"]] = [found for found in attachments if found["volumeId"] == part.id]
    else:
        image = f"{disk['pool']}/{disk['image']}"
        part = Part(disk["image"], [], {} if image.endswith(GENERATED) else {"content": content(site, image)}, image=image)

    part.device = disk["device"]
    part.labels.append(f"disk {part.device}")
    part.facts["device"] = part.device
    part.facts.update(view_of_host(on_host, part.id))
    return part


def see_card(site: Site, interface: Json, on_host: list[Json]) -> Part:
    port = interface["port_id"]
    facts = {"port": site.ask("network", "GET", f"/ports/{port}")["port"], "interface": interface}
    facts.update(view_of_host(on_host, port))

    floating = site.ask("network", "GET", f"/floatingips?project_id={facts['port']['project_id']}")["floatingips"]
    facts["floating_ips"] = [found["floating_ip_address"] for found in floating if found["port_id"] == port]
    forwardings = [
        forwarding
        for found in floating
        if found["port_forwardings"]
        for forwarding in site.ask("network", "GET", f"/floatingips/{found['id']}/port_forwardings")["port_forwardings"]
    ]
    facts["port_forwardings"] = [forwarding for forwarding in forwardings if forwarding["internal_port_id"] == port]
    return Part(port, [port], facts)


def see_server(site: Site, server: str) -> Sight:
    path = f"/servers/{server}"
    facts = {"server": site.ask("compute", "GET", path)["server"]}

    on_host = next((found for found in site.as_agent("GET", "state")["servers"] if found["id"] == server), {})
    host_disks = on_host.pop("disks", [])
    host_ports = on_host.pop("ports", [])
    if on_host:
        facts["host"] = on_host

    order = [port["id"] for port in host_ports]
    interfaces = site.ask("compute", "GET", f"{path}/os-interface")["interfaceAttachments"]
    interfaces.sort(key=lambda interface: order.index(interface["port_id"]) if interface["port_id"] in order else len(order))

    attachments = site.ask("compute", "GET", f"{path}/os-volume_attachments")["volumeAttachments"]
    [listed] = [found for found in site.admin.ok("GET", "/compute/operator/disks")["servers"] if found["id"] == server]

    return Sight(
        Part(server, ["the server"], facts),
        [see_card(site, interface, host_ports) for interface in interfaces],
        [see_disk(site, disk, attachments, host_disks) for disk in listed["disks"]],
    )


def see_others(site: Site, involved: set[str]) -> Json:
    """The records that a restore has no business with."""
    floating = site.ask("network", "GET", "/floatingips")["floatingips"]
    bound = [found for found in floating if found["port_id"] and found["port_id"] not in involved]
    records = [*site.servers(), *site.volumes(), *site.ports(), *bound]
    return {record["id"]: record for record in records if record["id"] not in involved}


def see_records(site: Site) -> Json:
    """The cloud's collections but for its servers, each by its records' ids."""
    seen = {}
    for service, paths in COLLECTIONS.items():
        for path in paths.split():
            listed = next(value for value in site.ask(service, "GET", path).values() if isinstance(value, list))
            listed = json.loads(json.dumps(listed).replace(site.admin.address, "cloud").replace(site.rados.get_fsid(), "fsid"))
            seen[path.partition("?")[0]] = {record.get("id") or json.dumps(record): record for record in listed}
    return seen
