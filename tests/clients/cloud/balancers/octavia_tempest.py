"""Runs octavia-tempest-plugin's API tests. The host is real, so nftables and HAProxy must take what the API takes.

usage: octavia_tempest.py FOLDER 4|6 [REGEX]

With 4 the balancers have IPv4, and all tests run. With 6 they have IPv6, and those tests run that are about it.
"""

import pathlib
import sys
import warnings

from tempestlab import CLOUD_OPTIONS, configure, discover

from harness.balancer_lab import BalancerLab
from harness.network_lab import make_wire
from harness.suite import Group, judge

PACKAGE = "octavia_tempest_plugin.tests.api.v2"
# The least passes of each module, by the IP version.
GROUPS = {
    4: {"load_balancer": 9, "listener": 22, "pool": 130, "member": 190, "healthmonitor": 115}
    | {"l7policy": 7, "l7rule": 5, "provider": 1},
    6: {"load_balancer": 1, "listener": 22, "member": 38},
}

warnings.simplefilter("ignore")
folder, version, chosen = pathlib.Path(sys.argv[1], sys.argv[2]), int(sys.argv[2]), "".join(sys.argv[3:])
folder.mkdir()
pattern = chosen or ("" if version == 4 else r"ipv6|\.test_listener\.")
make_wire()
lab = BalancerLab(str(folder), options=CLOUD_OPTIONS)
lab.add_host(1)
lab.start("h1")
lab.until("port", lab.guest("first", "h1", lab.subnet("10.0.0.0/24")), "ACTIVE")

configure(folder, version == 6, {})
tests = discover(PACKAGE, pattern)
groups = [Group(name, f"{PACKAGE}.test_{name}.", 0 if chosen else least) for name, least in GROUPS[version].items()]
sys.exit(not judge(tests, pathlib.Path(__file__).parent / "tempest_expected.txt", groups, folder / "tempest.tsv"))
