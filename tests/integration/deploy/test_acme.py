"""`[acme]` in cluster.toml, on three hosts with the package's units. Pebble runs beside them, in the lab's network."""

import json
import shutil

import pytest

from harness.lab import openstack, working_folder
from harness.pebble import Pebble, await_new, served
from harness.wait import wait_for, wait_until

APPLY = "loligo deploy apply cluster.toml"
SHARED_ADDRESS = "10.77.0.100"

HOSTS = f"""
cloud_address = "{SHARED_ADDRESS}"
dashboard = true
hosts.ceph1 = {{ roles = ["mon", "admin", "cloud"], osds = ["sdb"] }}
hosts.ceph2 = {{ roles = ["mon", "cloud", "s3"], osds = ["sdb"] }}
hosts.ceph3 = {{ roles = ["mon", "cloud"], osds = ["sdb"] }}
"""

# The hosts have no curl.
HOOK = """#!/bin/bash
[ $1 = present ] && verb=set || verb=clear
body='{"host": "'$2'", "value": "'$3'"}'
exec 3<>/dev/tcp/CONTROL
printf 'POST /%s-txt HTTP/1.0\\r\\nContent-Length: %d\\r\\n\\r\\n%s' $verb ${#body} "$body" >&3
grep -q ' 200 ' <&3
"""


@pytest.mark.long
def test_the_file_gets_certificates_by_port_80_and_by_a_hook(lab, background):
    hosts = lab.add("ceph1", "ceph2", "ceph3")
    admin, gateway, third = hosts
    folder = working_folder(admin)
    pebble = Pebble(background, "10.77.0.254")
    pebble.start(httpPort=80)
    root = pebble.root_file
    shutil.copy(pebble.ca_file, folder / "corp-ca.pem")

    def apply(lines):
        table = f'[acme]\ndirectory = "{pebble.directory}"\nagree_tos = true\nca_file = "corp-ca.pem"\n{lines}'
        (folder / "cluster.toml").write_text(HOSTS + (table if lines else ""))
        admin(APPLY)

    def states():
        return {one["state"] for one in json.loads(admin("loligo acme status --json"))}

    pebble.lead_name("cloud.example.org", SHARED_ADDRESS)
    pebble.lead_name("s3.example.org", gateway.address)
    pebble.lead_name("storage.example.org", third.address)
    names = 'cloud = ["cloud.example.org"]\ndashboard = ["storage.example.org"]\n'
    apply(names + 's3 = ["s3.example.org"]')

    cloud = await_new(root, 5000, "cloud.example.org", ip=SHARED_ADDRESS)
    await_new(root, 7480, "s3.example.org", ip=gateway.address)
    for host in hosts:
        assert await_new(root, 5000, "cloud.example.org", ip=host.address) == cloud
        await_new(root, 8443, "storage.example.org", ip=host.address)
    wait_for("all certificates", states, {"valid"})
    assert "admin" in openstack(admin, "user list")
    admin("stat -c '%a %U %G' /var/lib/loligo/dashboard-acme/certificate.pem", "640 ceph loligo-dashboard")

    # The hook is saved as on Windows.
    (folder / "hook.sh").write_text(HOOK.replace("CONTROL", pebble.dns_control.replace(":", "/")), newline="\r\n")
    apply(names + 's3 = ["*.s3.example.org"]\ndns_hook_file = "hook.sh"\ndns_delay = "1s"')
    await_new(root, 7480, "bucket.s3.example.org", ip=gateway.address)
    third("stat -c '%a %U' /var/lib/loligo/steward/dns-hook", "700 ceph")
    assert served(root, 5000, "cloud.example.org", SHARED_ADDRESS) == cloud

    apply("")
    third("test ! -e /var/lib/loligo/steward/dns-hook")
    wait_until("the page's own certificate", lambda: not served(root, 8443, "storage.example.org", third.address))
    wait_until("the cloud's own certificate", lambda: "ACME" not in admin("loligo tls status"))
