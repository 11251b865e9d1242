"""The web page's import of an OVA, without a browser."""

import hashlib
import http.client
import urllib.parse
from pathlib import Path

import pytest

from harness.cloud import Login
from harness.dashboard import Client
from harness.vmware import MIB, Vm, make_raw, pack
from harness.wait import LIMIT_SECONDS, wait_until

NETWORK = "/network/v2.0"


def create(login, kind, **fields):
    return login.ok("POST", f"{NETWORK}/{kind}s", {kind: fields})[kind]["id"]


class Upload:
    """A member's VM with two disks, of which the OVF asks 3 GiB for the second."""

    def __init__(self, member: Login, folder: Path) -> None:
        self.client = Client(member.address, member.openrc["OS_USERNAME"], member.openrc["OS_PASSWORD"])
        self.network = create(member, "network")
        self.subnet = create(member, "subnet", network_id=self.network, cidr="10.0.0.0/24", ip_version=4)

        disks = [make_raw(folder / "root", 10 * MIB), make_raw(folder / "data", 5 * MIB)]
        self.ovf = Vm("books", disks).as_ovf(folder / "vm")
        self.edit(f'ovf:capacity="{5 * MIB}"', f'ovf:capacity="{3 << 30}"')

    def edit(self, old: str, new: str) -> None:
        assert old in self.ovf.read_text()
        self.ovf.write_text(self.ovf.read_text().replace(old, new))

    def send(self, held_back: int = 0, **fields: str) -> http.client.HTTPConnection:
        """Sends the OVA without so many of its last bytes."""
        ova = pack(self.ovf.parent).read_bytes()
        fields |= {"plan": hashlib.sha256(self.ovf.read_bytes()).hexdigest(), "name": "books", "flavor": "1"}
        fields |= {"drivers": "virtio", "network1": self.network, "network2": self.network}

        connection = http.client.HTTPConnection(self.client.host, timeout=LIMIT_SECONDS)
        headers = {"cookie": self.client.cookie, "x-csrf-token": self.client.csrf, "content-length": str(len(ova))}
        connection.request("PUT", f"/dashboard/import?{urllib.parse.urlencode(fields)}", ova[: len(ova) - held_back], headers)
        return connection


@pytest.fixture
def upload(member: Login, tmp_path: Path) -> Upload:
    return Upload(member, tmp_path)


def test_the_images_of_an_upload_are_temporary(member: Login, upload: Upload) -> None:
    """By that tag the cloud deletes them if the upload's node dies."""

    def tags() -> list[list[str]]:
        return [image["tags"] for image in member.all("image") if image["owner"] == member.project]

    connection = upload.send(held_back=30_000)
    wait_until("both images", lambda: len(tags()) == 2)
    assert tags() == [["loligo-temporary"]] * 2

    connection.close()
    wait_until("the images to go", lambda: tags() == [])


def test_the_largest_volume_is_checked_before_the_upload(cloud: Login, member: Login, upload: Upload) -> None:
    assert "data-ready" in upload.send(head="1").getresponse().read().decode()

    cloud.ok("PUT", f"/volume/v3/{cloud.project}/os-quota-sets/{member.project}", {"quota_set": {"per_volume_gigabytes": 2}})
    assert "quota of per-volume-gigabytes is 2" in upload.send(head="1").getresponse().read().decode()


def test_a_raw_disk_that_was_cut_off_before_its_packing_is_refused(member: Login, upload: Upload) -> None:
    upload.edit('ovf:href="disk0.vmdk"', f'ovf:href="disk0.img" ovf:size="{10 * MIB}"')
    make_raw(upload.ovf.with_name("disk0.img"), MIB)

    assert "disk0.img is cut off" in upload.send().getresponse().read().decode()
    assert member.all("server") == []


def former_port(member, upload):
    """What an earlier import leaves when its server is deleted."""
    fields = {"description": "Of an imported VM", "fixed_ips": [{"ip_address": "10.0.0.9"}]}
    return create(member, "port", network_id=upload.network, **fields)


def test_a_former_port_goes_only_when_the_disks_have_arrived(member, upload):
    port = former_port(member, upload)

    assert "data-ready" in upload.send(head="1", address1="10.0.0.9").getresponse().read().decode()
    member.ok("GET", f"{NETWORK}/ports/{port}")

    upload.send(address1="10.0.0.9").getresponse().read()
    [successor] = member.ok("GET", f"{NETWORK}/ports?network_id={upload.network}&fixed_ips=ip_address=10.0.0.9")["ports"]
    assert successor["name"] == "books-ethernet0"


@pytest.mark.parametrize("is_forwarded", [False, True])
def test_a_former_port_stays_while_a_floating_ip_leads_to_it(member, upload, is_forwarded):
    port = former_port(member, upload)
    [public] = member.ok("GET", f"{NETWORK}/networks?router:external=true&name=public")["networks"]
    router = create(member, "router", external_gateway_info={"network_id": public["id"]})
    member.ok("PUT", f"{NETWORK}/routers/{router}/add_router_interface", {"subnet_id": upload.subnet})

    address = create(member, "floatingip", floating_network_id=public["id"], port_id=None if is_forwarded else port)
    if is_forwarded:
        inside = {"internal_port_id": port, "internal_ip_address": "10.0.0.9", "internal_port": 22}
        forwarding = {"port_forwarding": {"protocol": "tcp", "external_port": 2222, **inside}}
        member.ok("POST", f"{NETWORK}/floatingips/{address}/port_forwardings", forwarding)

    assert "still leads to the port" in upload.send(address1="10.0.0.9").getresponse().read().decode()
    member.ok("GET", f"{NETWORK}/ports/{port}")
