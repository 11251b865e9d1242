"""Runs tempest's API tests against a cloud of `loligo up --cloud`, and judges them by expected.txt.

usage: python3 -m harness.tempest CLOUD_DIR (GROUP | sample | FILE | REGEX)...

A group is identity, image, volume, compute, network or object_storage, or trunk for those of neutron-tempest-plugin.
A file has a test's or a class's name on each line, as sample.txt has. The cloud needs the options of cloud.conf.
WORKERS classes run at once (4). Tempest is imported once, and the workers are forks: its own runner imports it in each.
"""

import configparser
import functools
import http.server
import importlib
import os
import pathlib
import re
import sys
import threading
import time
import types
import unittest
import warnings

from harness.cloud import IMAGES, Login
from harness.suite import Group, flatten, judge, lines_of, name_of
from harness.wait import LIMIT_SECONDS

# The least passes of each group: when it runs whole, and in the classes of SAMPLE.
GROUPS = {
    "identity": (125, 16),
    "image": (62, 15),
    "volume": (207, 86),
    "compute": (472, 44),
    "network": (244, 79),
    "object_storage": (113, 0),
}
TRUNKS = Group("trunk", "neutron_tempest_plugin.api.test_trunk", 49)
SAMPLE = pathlib.Path(__file__).with_name("sample.txt")
EXPECTED = pathlib.Path(__file__).with_name("expected.txt")
DISK = b"no guest" * 131072
# Tempest's shortest interval between two looks at a status is a second.
POLL_SECONDS = 0.2


def flags(on: str, off: str = "") -> dict[str, bool]:
    return dict.fromkeys(on.split(), True) | dict.fromkeys(off.split(), False)


def serve_disk(folder: pathlib.Path) -> str:
    """The URL of a disk image on a web server of this process."""

    class Quiet(http.server.SimpleHTTPRequestHandler):
        def log_message(self, *_: object) -> None:
            pass

    folder.mkdir()
    (folder / "disk.img").write_bytes(DISK)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=folder))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}/disk.img"


def configure(folder: pathlib.Path) -> None:
    """Makes the images, flavors and networks that tempest needs, and its configuration."""
    cloud = Login.administrator(folder)
    login = cloud.openrc
    home = folder / "tempest"
    home.mkdir(mode=0o700)

    def image(name: str) -> str:
        body = {"name": name, "disk_format": "raw", "container_format": "bare", "visibility": "public"}
        made = cloud.ok("POST", IMAGES, body)["id"]
        cloud.ok("PUT", f"{IMAGES}/{made}/file", DISK)
        return made

    def flavor(name: str, ram: int) -> str:
        cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": {"id": name, "name": name, "ram": ram, "disk": 1, "vcpus": 1}})
        return name

    def make(kind: str, fields: dict[str, object]) -> str:
        return cloud.ok("POST", f"/network/v2.0/{kind}s", {kind: fields})[kind]["id"]

    def network(name: str, cidr: str, more: dict[str, object]) -> tuple[str, str]:
        made = make("network", {"name": name, **more})
        return made, make("subnet", {"name": name, "network_id": made, "ip_version": 4, "cidr": cidr, "enable_dhcp": False})

    provider = {"router:external": True, "provider:network_type": "flat", "provider:physical_network": "tempest"}
    outside, _ = network("tempest-ext", "10.81.0.0/16", provider)
    _, subnet = network("tempest-net", "10.80.0.0/16", {"shared": True})
    # Floating addresses reach the servers by it.
    router = make("router", {"external_gateway_info": {"network_id": outside}})
    cloud.ok("PUT", f"/network/v2.0/routers/{router}/add_router_interface", {"subnet_id": subnet})
    extensions = [e["alias"] for e in cloud.ok("GET", "/network/v2.0/extensions")["extensions"]]
    waits = {"build_timeout": LIMIT_SECONDS, "build_interval": 1}
    disk_url = serve_disk(home / "web")

    config = configparser.ConfigParser(interpolation=None)
    config.read_dict(
        {
            "DEFAULT": {"log_file": folder / "log/tempest.log"},
            "oslo_concurrency": {"lock_path": home},
            "auth": {
                "admin_username": login["OS_USERNAME"],
                "admin_password": login["OS_PASSWORD"],
                "admin_project_name": login["OS_PROJECT_NAME"],
                "admin_domain_name": "Default",
                "create_isolated_networks": False,
                "tempest_roles": "member",
            },
            "identity": {"uri_v3": login["OS_AUTH_URL"], "region": login["OS_REGION_NAME"], "v3_endpoint_type": "public"},
            "identity-feature-enabled": flags("access_rules security_compliance"),
            "service_available": flags("cinder glance nova neutron", "horizon") | {"swift": (folder / "s3rc").exists()},
            "object-storage": {"operator_role": "member", "reseller_admin_role": "admin"},
            "image": {"disk_formats": "raw,qcow2,iso", "container_formats": "bare", "http_image": disk_url} | waits,
            "image-feature-enabled": flags("import_image"),
            "volume": {
                "catalog_type": "volumev3",
                "min_microversion": "3.0",
                "max_microversion": "3.70",
                "storage_protocol": "ceph",
                "backend_names": "ceph",
                "manage_volume_ref": "source-name,volume-%s",
                "manage_snapshot_ref": "source-name,snapshot-%s",
            }
            | waits,
            "volume-feature-enabled": flags("manage_volume manage_snapshot extend_attached_volume"),
            "network": {"public_network_id": outside, "floating_network_name": "tempest-ext"} | waits,
            "network-feature-enabled": flags("ipv6_subnet_attributes") | {"api_extensions": ",".join(extensions)},
            "neutron_plugin_options": {"available_type_drivers": "vxlan,vlan,flat,local", "provider_vlans": "tempest"},
            "compute": {
                "fixed_network_name": "tempest-net",
                "image_ref": image("tempest-1"),
                "image_ref_alt": image("tempest-2"),
                "flavor_ref": flavor("tempest-1", 128),
                "flavor_ref_alt": flavor("tempest-2", 160),
                "min_microversion": "2.1",
                "max_microversion": "2.93",
                "hypervisor_type": "QEMU",
            }
            | waits,
            # One host, and no guest to log in to.
            "compute-feature-enabled": flags(
                "resize volume_multiattach stable_rescue", "cold_migration live_migration attach_encrypted_volume"
            ),
            "validation": flags("", "run_validation"),
        }
    )
    with open(home / "tempest.conf", "w") as file:
        config.write(file)
    os.environ["TEMPEST_CONFIG_DIR"] = str(home)


def shorten_waits() -> None:
    """Tempest polls more often, and Debian's patch does not sleep 10 s before each subnet is deleted."""
    sleeps = {
        "common.waiters": POLL_SECONDS,
        "lib.common.rest_client": POLL_SECONDS,
        "lib.services.network.subnets_client": 0,
    }
    for name, most in sleeps.items():
        clock = vars(time) | {"sleep": lambda seconds, most=most: time.sleep(min(seconds, most))}
        importlib.import_module(f"tempest.{name}").time = types.SimpleNamespace(**clock)


def select(words: list[str]) -> list[unittest.TestCase]:
    """The tests that these arguments name. Each must name some."""
    patterns = []
    for word in words:
        if word in GROUPS:
            patterns.append(rf"^tempest\.api\.{word}\.")
        elif word == "sample" or os.path.isfile(word):
            file = SAMPLE if word == "sample" else pathlib.Path(word)
            patterns += [rf"^{re.escape(name)}(\.|$)" for name in lines_of(file)]
        else:
            patterns.append(word)

    root = pathlib.Path(importlib.import_module("tempest").__file__).parent
    loader = unittest.TestLoader()
    tests = [test for group in GROUPS for test in flatten(loader.discover(root / "api" / group, top_level_dir=root.parent))]
    assert not loader.errors, f"FAILED: {loader.errors[0]}"
    names = [name_of(test) for test in tests]
    chosen = set()
    for pattern in patterns:
        found = set(filter(re.compile(pattern).search, names))
        assert found, f"FAILED: no test is named {pattern}"
        chosen |= found
    return list({name: test for name, test in zip(names, tests, strict=True) if name in chosen}.values())


def groups(words: list[str]) -> list[Group]:
    """The groups, with the passes that these arguments must give. Other files and patterns have no count."""
    return [
        Group(name, f"tempest.api.{name}.", whole if name in words else sample if "sample" in words else 0)
        for name, (whole, sample) in GROUPS.items()
    ]


def judge_trunks(folder: pathlib.Path) -> bool:
    """They need a range of VLANs, which all new networks take from then on. One test needs a project's VXLAN."""
    modules = [TRUNKS.prefix + suffix for suffix in ("", "_details", "_negative")]
    tests = list(flatten(unittest.TestLoader().loadTestsFromNames(modules)))
    first = [test for test in tests if "invalid_inherit_network" in name_of(test)]
    is_good = judge(first, EXPECTED, [Group("trunk on VXLAN", TRUNKS.prefix, 1)], folder / "log/trunk-on-vxlan.tsv")
    vlans = {"network_type": "vlan", "physical_network": "tempest", "minimum": 100, "maximum": 999}
    Login.administrator(folder).ok("POST", "/network/v2.0/network_segment_ranges", {"network_segment_range": vlans})
    return judge([test for test in tests if test not in first], EXPECTED, [TRUNKS], folder / "log/trunks.tsv") and is_good


def main() -> None:
    warnings.simplefilter("ignore")
    folder = pathlib.Path(sys.argv[1])
    words = [word for word in sys.argv[2:] if word != TRUNKS.name]
    configure(folder)
    shorten_waits()
    verdicts = [judge(select(words), EXPECTED, groups(words), folder / "log/tempest.tsv")] if words else []
    verdicts += [judge_trunks(folder)] if TRUNKS.name in sys.argv[2:] else []
    sys.exit(not all(verdicts))


if __name__ == "__main__":
    main()
