"""The article's cloud from one file: two guests on different hosts, with stock's librbd and with ours."""

from cloudlab import Cloud
from lab import until


def library(guest):
    [(host, pid)] = guest.copies().items()
    return guest.cloud.hosts[host](f"grep -oE 'librbd|libloligo-client' /proc/{pid}/maps | sort -u")


def check_volume(guest):
    _, device = guest.attach_volume()
    guest(f"""head -c 1048576 /dev/urandom >/tmp/data; dd if=/tmp/data of={device} bs=64k oflag=direct
        dd if={device} bs=64k count=16 iflag=direct | cmp - /tmp/data""")


def story(lab):
    cloud = Cloud(lab, osds=["sdb:sdd", "sdc:sdd"])
    cloud.admin("loligo tls status", "mode: required")
    one = cloud.create("one", "compute1")
    until("the first guest runs", one.copies)
    cloud.apply(client_lib=True)
    [two] = cloud.boot(two="compute2")
    one.await_ssh()
    assert (one.host().name, two.host().name) == ("compute1", "compute2")
    assert (library(one), library(two)) == ("librbd", "libloligo-client")
    one(f"ping -c3 {two.address}")
    two(f"ping -c3 {one.address}")
    check_volume(one)
    check_volume(two)

    # A guest needs no agent, and outlives a short loss of its host's links.
    before = one.copies(), one.boot_id()
    one.host().kill("loligo-agent")
    two(f"ping -c1 {one.address}")
    one.host()("systemctl start loligo-agent")
    one.host().cut_link()
    assert not one.host().holds("nc -zw1 compute2 22")
    one.host().restore_link()
    one.await_ssh()
    assert (one.copies(), one.boot_id()) == before
