"""The forms of a newcomer's first day, with the input that such a user gives."""

import html
import re
import urllib.parse
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.browser import Browser, chromium
from harness.cloud import IMAGES, Login
from harness.cluster import Cluster
from harness.dashboard import Client
from harness.vmware import MACS, MIB, Vm, assert_same_bytes, make_raw, write_manifest

NETWORK = "/network/v2.0"
FLAVORS = "/compute/v2.1/flavors"
SERVERS = "/compute/v2.1/servers"
LAN = {"name": "lan", "wire": "public", "vlan": "3102", "cidr": "192.0.2.0/24", "gateway": "192.0.2.1", "giver": "cloud"}
POOL = {"first": "192.0.2.100", "last": "192.0.2.199"}


class User:
    """A login with a network in its project, and a session of the page."""

    def __init__(self, login: Login) -> None:
        self.login = login
        self.client = Client(login.address, login.openrc["OS_USERNAME"], login.openrc["OS_PASSWORD"])
        self.network = login.ok("POST", f"{NETWORK}/networks", {"network": {"name": "VM Network"}})["network"]["id"]
        subnet = {"network_id": self.network, "cidr": "10.9.0.0/24", "ip_version": 4}
        login.ok("POST", f"{NETWORK}/subnets", {"subnet": subnet})

    def page(self, path: str, form: dict[str, str] | None = None) -> str:
        return html.unescape(self.client.ask(f"/dashboard/{path}", form)[1])

    def errors(self, path: str, form: dict[str, str]) -> dict[str, str]:
        """The refusal at each field."""
        return dict(re.findall(r'id="about-(\w+)" class="error"><bdi>(.*?)</bdi>', self.page(path, form)))

    def server_form(self) -> dict[str, str]:
        image = self.login.ok("POST", IMAGES, {"name": "disk", "disk_format": "raw", "container_format": "bare"})["id"]
        self.login.ok("PUT", f"{IMAGES}/{image}/file", bytes(4096))
        return {"name": "books", "image": image, "flavor": "2", "count": "1", "network": self.network}

    def boot(self) -> str:
        assert self.errors("servers/new", self.server_form()) == {}
        return self.login.until("server", "books", "ACTIVE")["id"]

    def open_import(self, b: Browser) -> None:
        b.page.goto(f"http://{self.login.address}/dashboard/import")
        b.submit({"User": self.login.openrc["OS_USERNAME"], "Password": self.login.openrc["OS_PASSWORD"]})


@pytest.fixture
def user(member: Login) -> User:
    return User(member)


@pytest.fixture(scope="module")
def operator(module_cluster: Cluster) -> User:
    """Of a cloud of its own, because only the project `admin` has administrators."""
    module_cluster.up("--osds 1 --osd-size 8G")
    module_cluster.up("--cloud --fake-hypervisor --fake-vcpus 16 --fake-memory 16G")
    return User(Login.administrator(module_cluster.dir))


@pytest.fixture
def vm(tmp_path: Path) -> Vm:
    return Vm("books", [make_raw(tmp_path / "root", 6 * MIB, step=5000), make_raw(tmp_path / "data", 5 * MIB)])


@pytest.fixture
def b() -> Iterator[Browser]:
    with chromium() as browser:
        yield browser


def show_plan(b: Browser, *files: Path) -> None:
    b.page.locator("[type=file]").set_input_files(files)
    b.page.locator(".form button").click()


def finish_import(b: Browser, fields: dict[str, str] | None = None) -> str:
    b.sees("h1", "Import books")
    b.submit({"Network of card 2": "VM Network"} | (fields or {}))
    b.sees(".title .badge", "Shutoff")
    return b.page.url.rpartition("/")[2]


def test_the_disks_of_an_import_do_not_look_like_leftovers(user: User, vm: Vm, b: Browser, tmp_path: Path) -> None:
    user.open_import(b)
    show_plan(b, vm.as_ova(tmp_path / "vm"))
    server = finish_import(b)

    assert sorted(volume["name"] for volume in user.login.all("volume")) == ["books-sda", "books-sdb"]
    assert "Unfinished" not in user.page(f"servers/{server}")


@pytest.mark.long
def test_the_files_of_vsphere_s_export_need_no_packing(user: User, vm: Vm, b: Browser, cluster: Cluster, tmp_path: Path) -> None:
    ovf = vm.as_ovf(tmp_path / "vm")
    # Too long for the header of a tar archive.
    long_name = f"{'Bücher ' * 20}1.vmdk"
    ovf.with_name("disk1.vmdk").rename(ovf.with_name(long_name))
    ovf.write_text(ovf.read_text().replace("disk1.vmdk", urllib.parse.quote(long_name)))
    ovf.with_name("books.nvram").write_bytes(b"odd")
    write_manifest(ovf.parent)

    user.open_import(b)
    show_plan(b, ovf.with_name("disk0.vmdk"))
    assert "one .ovf file with" in b.page.locator(".form .error").inner_text()
    show_plan(b, ovf)
    b.sees(".form .error", "disk0.vmdk is missing")

    show_plan(b, *sorted(ovf.parent.iterdir()))
    finish_import(b)
    for raw, volume in zip(vm.disks, ["books-sda", "books-sdb"], strict=True):
        assert_same_bytes(raw, user.login.find("volume", volume)["id"], cluster.conf)


@pytest.mark.long
def test_an_operator_s_import_keeps_the_size_of_the_vm(operator: User, vm: Vm, b: Browser, tmp_path: Path) -> None:
    operator.open_import(b)
    ova = vm.as_ova(tmp_path / "vm")

    # The second time its flavor exists.
    for name in "first", "second":
        b.go("Import a VM")
        show_plan(b, ova)
        b.page.get_by_label("Keep the MAC addresses").uncheck()
        assert "Create LAN or VLAN" in b.page.locator("main").inner_text()

        finish_import(b, {"Name": name})
        assert "1 vCPU, 256 MiB" in b.page.locator(".facts").inner_text()


@pytest.mark.long
def test_a_member_learns_who_chooses_addresses_in_a_lan(
    cloud: Login, user: User, vm: Vm, b: Browser, name: str, tmp_path: Path
) -> None:
    lan = cloud.ok("POST", f"{NETWORK}/networks", {"network": {"name": name, "shared": True}})["network"]["id"]
    try:
        cloud.ok("POST", f"{NETWORK}/subnets", {"subnet": {"network_id": lan, "cidr": "192.0.2.0/24", "ip_version": 4}})
        errors = user.errors("servers/new", user.server_form() | {"network": lan, "address": "192.0.2.20"})

        user.open_import(b)
        show_plan(b, vm.as_ova(tmp_path / "vm"))
        for option in "Keep the MAC addresses", "Use no security group":
            b.page.get_by_label(option).uncheck()
        b.fill({"Network of card 2": name, "Address of card 2": "192.0.2.20"})
        b.page.locator(".form button").click()

        error = b.page.locator(".form .error")
        assert "an administrator" in error.inner_text()
        assert error.get_attribute("id") == "about-address2"
        assert "an administrator" in errors["address"]
    finally:
        cloud.ok("DELETE", f"{NETWORK}/networks/{lan}")


def test_no_server_gets_the_address_of_its_gateway(user: User) -> None:
    assert "gateway" in user.errors("servers/new", user.server_form() | {"address": "10.9.0.1"})["address"]

    card = {"network": user.network, "address": "10.9.0.1"}
    assert "gateway" in user.errors(f"servers/{user.boot()}/cards/new", card)["address"]


@pytest.mark.parametrize(
    ("change", "field", "reason"),
    [
        ({"gateway": "192.0.3.1"}, "gateway", "outside 192.0.2.0/24"),
        ({"cidr": "192.0.2.0"}, "cidr", "such as 192.0.2.0/24"),
        ({"last": "192.0.3.199"}, "last", "outside 192.0.2.0/24"),
        ({"vlan": ""}, "wire", "The network public is"),
    ],
)
def test_a_mistyped_lan_is_refused_at_its_field(operator: User, change: dict[str, str], field: str, reason: str) -> None:
    assert reason in operator.errors("networks/lan", LAN | POOL | change)[field]


def test_cards_are_listed_as_the_guest_has_them_and_their_leftover_ports_can_go(user: User) -> None:
    login = user.login
    ports = [login.ok("POST", f"{NETWORK}/ports", {"port": {"network_id": user.network, "mac_address": mac}}) for mac in MACS]
    # Against the order of the network service.
    ports = sorted((port["port"] for port in ports), key=lambda port: port["id"], reverse=True)
    cards = [{"port": port["id"]} for port in ports]
    image = user.server_form()["image"]
    login.ok("POST", SERVERS, {"server": {"name": "books", "imageRef": image, "flavorRef": "1", "networks": cards}})
    server = login.until("server", "books", "ACTIVE")["id"]

    page = user.page(f"servers/{server}")
    assert page.index(ports[0]["mac_address"]) < page.index(ports[1]["mac_address"])

    paths = [f"networks/{user.network}/port/{port['id']}" for port in ports]
    assert paths[0] not in user.page(f"networks/{user.network}")
    assert "is in use" in user.page(paths[0], {})

    login.ok("DELETE", f"{SERVERS}/{server}")
    login.until("server", server, "gone")
    for path in paths:
        assert path in user.page(f"networks/{user.network}")
        user.page(path, {})
    assert user.client.ask(f"/dashboard/networks/delete?id={user.network}", {})[0] == 303


def test_refusals_are_in_the_words_of_the_page(user: User) -> None:
    server = user.boot()
    assert "while the server is running" in user.page(f"servers/start?id={server}", {})
    for tags in "floor/2", "x" * 61, ",".join(map(str, range(51))):
        assert "50 tags" in user.errors(f"servers/{server}/notes", {"tags": tags})["tags"]

    assert "https://" in user.errors("images/url", {"url": "debian.iso", "format": "auto"})["url"]


def test_a_resize_begins_at_the_present_flavor(user: User) -> None:
    assert re.search(r'value="2" selected>m1.small', user.page(f"servers/{user.boot()}/resize"))


def test_a_resize_begins_at_no_flavor_if_the_present_one_is_gone(cloud: Login, user: User, name: str) -> None:
    cloud.ok("POST", FLAVORS, {"flavor": {"id": name, "name": name, "vcpus": 2, "ram": 1024, "disk": 1}})
    assert user.errors("servers/new", user.server_form() | {"flavor": name}) == {}
    server = user.login.until("server", "books", "ACTIVE")["id"]
    cloud.ok("DELETE", f"{FLAVORS}/{name}")

    assert re.search(r'<option value="([^"]*)"', user.page(f"servers/{server}/resize"))[1] == ""
    assert "flavor" in user.errors(f"servers/{server}/resize", {"flavor": ""})


def test_a_flavor_with_a_device_says_so_and_is_not_the_default(operator: User, name: str) -> None:
    operator.login.ok("POST", FLAVORS, {"flavor": {"id": name, "name": name, "vcpus": 1, "ram": 64, "disk": 1}})
    operator.login.ok("POST", f"{FLAVORS}/{name}/os-extra_specs", {"extra_specs": {"pci_passthrough:alias": "nvme:1"}})

    labels = re.findall(r"<option [^>]*>([^<]* GiB disk[^<]*)", operator.page("servers/new"))
    assert labels[-1] == f"{name}: 1 vCPU, 64 MiB memory, 1 GiB disk, PCI nvme:1"


def test_flavors_show_their_room_to_grow(operator: User, name: str) -> None:
    form = {"name": name, "vcpus": "1", "ram": "1024", "disk": "1", "max_vcpus": "6", "max_ram": "7168"}
    assert operator.errors("admin/flavors/new", form) == {}
    for path in "admin/flavors", "servers/new":
        assert "6 vCPU and 7 GiB" in operator.page(path)


def test_the_form_of_roles_says_where_admin_administers(operator: User) -> None:
    assert "admin in the project admin" in operator.page(f"admin/users/{operator.login.user}/roles")


def test_only_an_operator_is_led_from_a_server_to_its_protection(operator: User, user: User) -> None:
    schedule = "/dashboard/manage/schedules/new"
    assert schedule in operator.page(f"servers/{operator.boot()}")
    assert schedule not in user.page(f"servers/{user.boot()}")


@pytest.mark.long
def test_notes_keep_their_lines(user: User, b: Browser) -> None:
    server = user.boot()
    user.page(f"servers/{server}/notes", {"notes": "Ask Ann.\r\nThen reboot."})

    user.open_import(b)
    b.page.goto(f"http://{user.login.address}/dashboard/servers/{server}")
    assert "Ask Ann.\nThen reboot." in b.page.locator(".facts").inner_text()
