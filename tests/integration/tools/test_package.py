"""The package beside Debian's: its units in place of stock's, their order at a shutdown, and what apt keeps for it."""

import re
import tempfile
from pathlib import Path

import pytest

from harness.cluster import loligo
from harness.process import run

UNIT = "systemd/system/ceph-mon@.service"

# The folder $1 gets a root in memory, and its /tmp is the folder $2.
MOUNT_HOST = """cd "$1"
mkdir upper work root
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" root
mount -t tmpfs tmpfs root/run
mount -t tmpfs tmpfs root/var/lib
mount -t proc proc root/proc
mount --bind /dev root/dev
mount --bind "$2" root/tmp
mkdir -p root/var/lib/dpkg/info root/var/lib/dpkg/updates
rm -f root/usr/lib/systemd/system/ceph*"""


def make_package(tree, name, version, path, more=""):
    """Builds TREE.deb, which has one file."""
    control = f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: none\nDescription: one file\n{more}"
    for file, text in [(tree / path, f"stock {version}"), (tree / "DEBIAN/control", control)]:
        file.parent.mkdir(parents=True)
        file.write_text(text)

    run("dpkg-deb -Znone --build", tree, f"{tree}.deb")


def dpkg(host, *words):
    run("chroot", host, "dpkg", "--force-depends", *words)


@pytest.fixture(scope="module")
def packages():
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        ours = loligo("package --uncompressed --out", folder).strip()
        Path(ours).rename(folder / "ours.deb")
        make_package(folder / "12", "ceph-mon", 12, f"lib/{UNIT}")
        make_package(folder / "13", "ceph-mon", 13, f"usr/lib/{UNIT}")
        # dpkg removes the link /lib with the last package that names it.
        make_package(folder / "base", "base-files", 1, "lib/base")
        yield folder


@pytest.fixture
def host(packages, request):
    """The root of a host without packages, whose programs are this machine's. Nothing that dpkg does there reaches them."""
    # Not below `tmp_path`, whose removal would descend into a mount that was left.
    folder = Path(tempfile.mkdtemp())
    request.addfinalizer(folder.rmdir)
    run("mount -t tmpfs tmpfs", folder)
    request.addfinalizer(lambda: run("umount --recursive", folder))

    run("sh -ec", MOUNT_HOST, "sh", folder, packages)
    dpkg(folder / "root", "--install", "/tmp/base.deb")
    return folder / "root"


@pytest.mark.parametrize("order, stock", [("ours 12", 12), ("ours 13", 13), ("13 ours", 13), ("12 ours 13 ours", 13)])
def test_our_unit_stands_in_for_stocks_until_our_removal(host, order, stock):
    """Stock's ceph-mon ships it in /lib (Debian 12) or /usr/lib (13)."""
    unit = host / "usr/lib" / UNIT

    for package in order.split():
        dpkg(host, "--install", f"/tmp/{package}.deb")
    assert re.search("^ExecStart=", unit.read_text(), re.MULTILINE)
    assert [file.read_text() for file in unit.parent.glob(f"{unit.name}.stock*")] == [f"stock {stock}"]

    dpkg(host, "--remove", "loligo")
    assert unit.read_text() == f"stock {stock}"
    assert run("chroot", host, "dpkg-divert", "--list") == ""


def test_autoremove_keeps_what_our_daemons_need_after_the_packages_that_brought_it_are_gone(host, packages):
    needed = ["lvm2", "multipath-tools", "libvirt-daemon-system", "qemu-block-extra", "nfs-ganesha-ceph", "smartmontools"]
    depends = re.sub(r" \(.*?\)| \| \S+", "", run("dpkg-deb --field", packages / "ours.deb", "Depends").strip())
    make_package(packages / "base-system", "base-system", 1, "opt/base", f"Provides: {depends}, libc6 (= 9)\n")
    for name in [*needed, "gdisk"]:
        make_package(packages / name, name, 1, f"opt/{name}")
    dpkg(host, "--install", *(f"/tmp/{name}.deb" for name in ["base-system", "ours", *needed, "gdisk"]))

    # Container images change apt's defaults.
    run("rm -r", host / "etc/apt")
    (host / "var/lib/apt").mkdir()
    run("chroot", host, "apt-mark", "auto", *needed, "gdisk")
    assert re.findall(r"(?m)^Remv (\S+)", run("chroot", host, "apt-get", "--simulate", "autoremove")) == ["gdisk"]


def words_of(packages, unit, key):
    if not (packages / "unpacked").exists():
        run("dpkg-deb --extract", packages / "ours.deb", packages / "unpacked")
    text = (packages / "unpacked/usr/lib/systemd/system" / unit).read_text()
    return " ".join(re.findall(f"(?m)^{key}=(.*)", text)).split()


def test_a_plain_shutdown_stops_the_agent_before_the_guests_and_the_gateways_after_their_clients(packages):
    assert "libvirt-guests.service" in words_of(packages, "loligo-agent.service", "After")
    for unit in "loligo-iscsi.service", "loligo-nfs.service":
        assert {"libvirt-guests.service", "remote-fs-pre.target"} <= set(words_of(packages, unit, "Before"))
        assert "remote-fs-pre.target" in words_of(packages, unit, "Wants")


@pytest.mark.parametrize("unit", ["loligo-s3.service", "loligo-cloud.service", "loligo-steward@.service"])
def test_each_daemon_that_reaches_out_gets_the_proxy(packages, unit):
    assert "-/var/lib/loligo/proxy.env" in words_of(packages, unit, "EnvironmentFile")
