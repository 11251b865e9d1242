"""The article's cloud from one file: two guests on different hosts, with stock's librbd and with ours; their consoles."""

from cloudlab import NETWORK, Cloud
from consoles import check_consoles
from lab import until


def library(guest):
    [(host, pid)] = guest.copies().items()
    return guest.cloud.hosts[host](f"grep -oE 'librbd|libloligo-client' /proc/{pid}/maps | sort -u")


def check_volume(guest):
    _, device = guest.attach_volume()
    guest(f"""head -c 1048576 /dev/urandom >/tmp/data; dd if=/tmp/data of={device} bs=64k oflag=direct
        dd if={device} bs=64k count=16 iflag=direct | cmp - /tmp/data""")


def resources(cloud):
    paths = {kind.replace("-", "_"): f"{NETWORK}/{kind}" for kind in ["networks", "subnets", "routers", "security-group-rules"]}
    paths |= {"flavors": "/compute/v2.1/flavors", "images": "/image/v2/images"}
    return {kind: sorted(thing["id"] for thing in cloud.api("GET", path)[kind]) for kind, path in paths.items()}


def daemons(cloud):
    return [host("systemctl show -P MainPID 'loligo-*' 'ceph-*@*' | sort") for host in cloud.hosts.values()]


def story(lab):
    cloud = Cloud(lab, osds=["sdb:sdd", "sdc:sdd"])
    cloud.admin("loligo tls status", "mode: required")
    cloud.admin("loligo deploy apply cluster.toml --dry-run", "consoles at 10.77.0.12:6080", "the image tiny", "10.77.1.0/24")
    before = resources(cloud), daemons(cloud)
    cloud.apply()
    assert (resources(cloud), daemons(cloud)) == before, "the second run has changed something"
    assert cloud.openstack("flavor list -f value -c Name").split() == ["m1.tiny", "m1.small", "m1.medium", "m1.large"]

    one = cloud.create("one", "compute1")
    until("the first guest runs", one.copies)
    cloud.apply(client_lib=False)
    [two] = cloud.boot(two="compute2")
    one.await_ssh()
    assert (one.host().name, two.host().name) == ("compute1", "compute2")
    assert (library(one), library(two)) == ("libloligo-client", "librbd")
    one(f"ping -c3 {two.address}")
    two(f"ping -c3 {one.address}")
    check_volume(one)
    check_volume(two)
    assert all(100 <= int(guest.floating.split(".")[3]) < 200 for guest in [one, two])
    check_consoles(two)

    # A guest needs no agent, and outlives a short loss of its host's links.
    before = one.identity()
    one.host().kill("loligo-agent")
    two(f"ping -c1 {one.address}")
    one.host()("systemctl start loligo-agent")
    one.host().cut_link()
    assert not one.host().holds("nc -zw1 compute2 22")
    one.host().restore_link()
    one.await_ssh()
    assert one.identity() == before
