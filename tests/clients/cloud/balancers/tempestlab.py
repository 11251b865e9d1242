"""Tempest's configuration for a lab of load balancers, and the tests of its plugins."""

import configparser
import importlib
import os
import pathlib
import re
import time
import types
import unittest

from o_http import openrc

from harness.suite import flatten, name_of

# Tempest's administrators have the role in projects of their own, as Zed allows.
CLOUD_OPTIONS = "[oslo_policy]\nenforce_new_defaults = false\n"


def configure(folder: pathlib.Path, has_ipv6: bool, more: dict[str, dict]) -> None:
    login, config = openrc(folder / "cloud"), configparser.ConfigParser(interpolation=None)
    config.optionxform = str
    config.read_dict(
        {
            "DEFAULT": {"log_file": folder / "tempest.log"},
            "oslo_concurrency": {"lock_path": folder},
            "auth": {f"admin_{key}": login[f"OS_{key.upper()}"] for key in ("username", "password", "project_name")}
            | {"admin_domain_name": "Default", "create_isolated_networks": False},
            "identity": {"uri_v3": login["OS_AUTH_URL"], "region": login["OS_REGION_NAME"], "v3_endpoint_type": "public"},
            "service_available": {"nova": True, "glance": True, "neutron": True},
            "network": {"project_networks_reachable": True},
            "network-feature-enabled": {"port_security": True},
            "load_balancer": {
                "RBAC_test_type": "owner_or_admin",
                "member_role": "member",
                "admin_role": "admin",
                "provider": "amphora",
                "enabled_provider_drivers": ",".join(
                    f"{name}:nftables and HAProxy with source NAT" for name in ("amphora", "amphorav2", "octavia", "ovn")
                ),
                "test_with_ipv6": has_ipv6,
                "not_implemented_is_error": False,
            }
            | dict.fromkeys(["build_interval", "check_interval", "lb_build_interval"], 1)
            | dict.fromkeys(["build_timeout", "check_timeout", "lb_build_timeout"], 30),
        }
    )
    config.read_dict(more)
    with open(folder / "tempest.conf", "w") as file:
        config.write(file)
    os.environ["TEMPEST_CONFIG_DIR"] = str(folder)

    # Its shortest interval is a second, and Debian's patch sleeps 10 s before each subnet is deleted.
    for module in "octavia_tempest_plugin.tests.waiters", "tempest.lib.services.network.subnets_client":
        hasty = types.SimpleNamespace(**vars(time) | {"sleep": lambda _: time.sleep(0.03)})
        importlib.import_module(module).time = hasty


def discover(package: str, pattern: str) -> list[unittest.TestCase]:
    root, loader = pathlib.Path(importlib.import_module(package).__file__).parent, unittest.TestLoader()
    tests = flatten(loader.discover(root, top_level_dir=root.parents[package.count(".")]))
    assert not loader.errors, f"FAILED: {loader.errors[0]}"
    return [test for test in tests if re.search(pattern, name_of(test))]
