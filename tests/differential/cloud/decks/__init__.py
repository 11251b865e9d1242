"""The operations of each service, and the themes that sequences draw them from."""

from dataclasses import dataclass, replace

from differential.cloud.decks import compute, identity, image, network, volume
from differential.cloud.templates import Operation


@dataclass(frozen=True)
class Theme:
    name: str
    deck: list[Operation]
    # Whose state is read at the end.
    services: tuple[str, ...]
    # The calls before that reading.
    length: int = 100


def of(service: str, operations: list[Operation]) -> list[Operation]:
    return [replace(operation, service=service) for operation in operations]


THEMES = [
    Theme("volumes", of("volume", volume.USE), ("volume",)),
    Theme("networks", of("network", network.USE), ("network",)),
    Theme("servers", of("compute", compute.USE), ("compute", "volume", "network", "image")),
    Theme("images", of("image", image.USE + image.METADEFS), ("image", "volume")),
    Theme("identity", of("identity", identity.PEOPLE), ("identity",)),
    Theme("volume types and groups", of("volume", volume.SETUP), ("volume",)),
    Theme("network policies", of("network", network.SETUP), ("network",)),
    Theme("hosts and flavors", of("compute", compute.SETUP) + of("placement", compute.PLACEMENT), ("compute",)),
    Theme("catalog and credentials", of("identity", identity.SETUP), ("identity",)),
    Theme("proxies", of("compute", compute.PROXIES), ("volume", "network", "image")),
]
# Each of these reads a whole disk, which takes an unoptimized build half a minute.
COPIES = Theme("copies of disks", of("compute", compute.COPIES) + of("volume", volume.COPIES), ("image",), length=6)


def theme_of(seed: int) -> Theme:
    return COPIES if seed % 100 == 99 else THEMES[seed % len(THEMES)]


# These are drawn only when a sequence calls for them.
FURTHER = [
    *of("identity", identity.FURTHER),
    *of("image", image.FURTHER),
    *of("volume", volume.FURTHER),
    *of("compute", compute.FURTHER),
    *of("network", network.FURTHER),
]

OPERATIONS = [operation for theme in [*THEMES, COPIES] for operation in theme.deck] + FURTHER

PROXY_VERSION = compute.PROXY["version"]

# Labels that stand for one of several others.
ALIASES = {
    "accept": "accept_transfer accept_old_transfer",
    "after_reserve": "os-attach os-attach os-unreserve",
    "after_accept": "increment increment show_volume snapshot",
    "more_volumes": "volume snapshot backup os-extend clone",
    "more_networks": "port router security_group security_group_rule floatingip",
    "more_servers": "server resize keypair",
    "meanwhile": "attach detach attach_port rebuild reboot update_server os-stop pause",
    "meanwhile_in_aggregate": "delete_aggregate show_aggregate update_aggregate",
    "revoke_grant": "revoke_grant_/projects/{guest_project}/users/{guest}/roles/{role}",
}
