"""Draws the calls that build servers and volumes, and those that change them after their backup."""

import re
from collections.abc import Callable, Sequence
from typing import Any

from differential.cloud.decks import OPERATIONS, compute, network, of
from differential.cloud.draw import Draw, Thing, called, link
from differential.cloud.templates import BOOL, FILE, NAMED, Maybe, Mix, Often, One
from differential.cloud.templates import Operation as Op
from differential.engine.calls import Answer, Call
from round_trip.site import OFFICE_NET

HARDWARE = {
    "hw_firmware_type": Often("uefi", "bios"),
    "hw_machine_type": Maybe("q35"),
    "hw_disk_bus": Maybe("scsi", "sata"),
    "hw_vif_model": Maybe("e1000"),
    "hw_tpm_version": Often("2.0"),
    "os_type": Maybe("linux"),
}
DRIVE = {"disk_bus": Often("sata", "scsi", "virtio"), "tag": Maybe("{name}"), "delete_on_termination": Maybe(True)}
VOLUME = {"source_type": "volume", "destination_type": "volume"}
ROOT = Mix(DRIVE, {"boot_index": 0, "source_type": "image", "destination_type": "volume", "uuid": "{image}", "volume_size": 1})
DATA = Mix(One(DRIVE, DRIVE, {"device_type": "cdrom"}), VOLUME, {"uuid": "{volume}", "boot_index": -1})
CARD = {"uuid": "{network}", "tag": Maybe("{tag}")}

SERVER = Mix(
    compute.OPTIONS,
    {
        "name": "{name}",
        "flavorRef": "{flavor}",
        "networks": One([CARD], [CARD, {"port": "{port}"}], [{"port": "{port}"}, {"uuid": "{network:2}"}, CARD]),
        "hostname": Maybe("host-{name}"),
        "user_data": Maybe("I2Nsb3VkLWNvbmZpZwo="),
        "config_drive": Maybe(True),
        "accessIPv4": Maybe("192.0.2.9"),
        "OS-DCF:diskConfig": Maybe("AUTO"),
        "availability_zone": Maybe("nova"),
        "security_groups": Maybe([{"name": "{security_group}"}]),
    },
    One(
        {"imageRef": "{image}"},
        {"imageRef": "{image}", "block_device_mapping_v2": [DATA]},
        {"block_device_mapping_v2": One([ROOT], [ROOT, DATA])},
    ),
)

# What the differential tester's decks lack, since stock's fake drivers would not show it.
NEW_IMAGE, UPLOAD = of(
    "image",
    [
        Op(
            "POST /images hardware",
            Mix({"name": "{name}", "disk_format": One(*["raw"] * 7, "iso"), "container_format": "bare"}, HARDWARE),
            makes="image",
        ),
        Op("PUT /images/{image}/file", FILE),
    ],
)
[NEW_SERVER] = of(
    "compute",
    [Op("POST /servers rich", {"server": SERVER, "os:scheduler_hints": Maybe({"group": "{server_group}"})}, makes="server")],
)
PORT = {
    "network_id": "{network}",
    "admin_state_up": Often(BOOL),
    "dns_name": Maybe("{name}"),
    "qos_policy_id": Maybe("{qos_policy}"),
    "extra_dhcp_opts": Maybe([{"opt_name": "bootfile-name", "opt_value": "boot"}]),
}
[NEW_PORT] = of("network", [Op("POST /ports rich", {"port": Mix(NAMED, PORT)}, makes="port")])
[NEW_VOLUME] = of(
    "volume",
    [Op("POST /volumes rich", {"volume": Mix(NAMED, {"size": 1, "volume_type": Maybe("{volume_type}")})}, makes="volume")],
)
FURTHER = [
    *of(
        "network",
        [
            Op("PUT /ports/{port} dns", {"port": {"dns_name": "{name}", "propagate_uplink_status": Maybe(BOOL)}}),
            Op("PUT /networks/{network} dns", {"network": {"dns_domain": "example.org."}}, weight=0.4),
            Op(
                "POST /floatingips bound",
                {"floatingip": {"floating_network_id": "{public}", "port_id": "{port}"}},
                makes="floatingip",
                weight=2,
            ),
            Op(
                "POST /floatingips/{floatingip}/port_forwardings any",
                {"port_forwarding": {"protocol": "tcp", "external_port": 80, "internal_port": 81, "internal_port_id": "{port}"}},
            ),
            Op("PUT /ports/{port} anything", {"port": network.PORT_CHANGE}, weight=4),
        ],
    ),
    *of("volume", [Op("POST /volumes/{volume}/action firmware", {"os-set_image_metadata": {"metadata": Often(HARDWARE)}})]),
]

# The calls of those decks that change what a backup of a server or a volume has, or what its restore needs.
RELEVANT = re.compile(
    r"compute (PUT|POST|DELETE) /servers/\{server\}(/.*)?( .*)?"
    r"|volume (PUT|POST|DELETE) /volumes/\{volume\}(/metadata.*|/action os-(extend|set_.*|update_readonly_flag))?"
    r"|network (PUT|DELETE) /(ports|floatingips)/.*|network POST /trunks|network DELETE /security-groups/.*"
    r"|image DELETE /images/\{image\}"
)
# These leave a thing in a state in which it has no backup, copy whole disks, or only concern a running guest.
UNSUITED = re.compile(r"resetState|evacuate|createImage|createBackup|[cC]onsole|crash|quota|/backups|transfer|attachments$")
DECK = [operation for operation in OPERATIONS if RELEVANT.fullmatch(operation.title)] + FURTHER
# What a project has beside its servers.
FURNITURE = [
    operation
    for operation in OPERATIONS
    if operation.method == "POST"
    and (
        operation.service == "network" and operation.makes or operation.makes in ("keypair", "server_group", "volume", "snapshot")
    )
]


class Builder(Draw):
    def __init__(self, seed: int, send: Callable[[Call], Answer]) -> None:
        super().__init__(seed, send)
        office = Thing("network", "office", "admin", is_fixed=True, net=OFFICE_NET)
        self.things += [
            office,
            Thing("subnet", "office_subnet", "admin", is_fixed=True, net=OFFICE_NET, links=[office]),
            Thing("flavor", "with_disks", "admin", is_fixed=True),
            Thing("qos_policy", "limited", "admin", is_fixed=True),
            Thing("volume_type", "secret", "admin", is_fixed=True),
        ]
        # No call deletes it.
        self.subject: Thing | None = None

    def attempt(
        self, operation: Op, focus: Sequence[Thing] = (), relation: str = "", words: Any = None, project: str = ""
    ) -> Thing | None:
        is_unsuited = UNSUITED.search(operation.title) and operation.label != "attach"
        if is_unsuited or (operation.method == "GET" and not operation.makes):
            return None
        if self.subject and operation.label == f"delete_{self.subject.kind}":
            return None

        is_admin = relation == "admin" or operation.by == "admin"
        return super().attempt(operation, focus, "admin" if is_admin else "owner", words, project or "a")

    def make_volume(self) -> Thing:
        volume = self.attempt(self.random.choice([NEW_VOLUME, NEW_VOLUME, *called("of_image")]))
        assert volume, "no volume was made"
        return volume

    def make_server(self) -> Thing:
        """Some draws ask for hardware that does not go together."""
        volume = self.make_volume()
        port = self.attempt(NEW_PORT)
        for _ in range(20):
            image = self.attempt(NEW_IMAGE)
            assert image, "no image was made"
            self.attempt(UPLOAD, [image])

            if server := self.attempt(NEW_SERVER, [image, volume, *filter(None, [port])]):
                link([server, image])
                self.attempt(called("server_port")[0], [server])
                return server

        raise AssertionError("no server was made")

    def change(self, count: int) -> None:
        """Sends about so many calls, most of which are about the subject and what it is made of."""
        assert self.subject
        near = [self.subject, *self.subject.links]
        kinds = {f"{{{thing.kind}}}" for thing in near}
        deck = [operation for operation in DECK if any(kind in f"{operation.path}{operation.body}" for kind in kinds)]

        for _ in range(count):
            operation = self.choose(deck)
            # An administrator may give a port what its owner may not.
            is_admin = operation.title.startswith("network PUT /ports") and self.random.random() < 0.25
            focus = [thing for thing in [self.subject, *self.subject.links] if not thing.is_fixed]
            self.attempt(operation, focus, "admin" if is_admin else "owner")

    def furnish(self, count: int) -> None:
        for _ in range(count):
            self.attempt(self.choose(FURNITURE))

    def take_away(self, *kinds: str) -> None:
        """Deletes some things of these kinds, as far as the cloud lets it."""
        for thing in list(self.things):
            if thing.kind in kinds and thing.exists and not thing.is_fixed and self.random.random() < 0.5:
                self.attempt(called(f"delete_{thing.kind}")[0], [thing])
