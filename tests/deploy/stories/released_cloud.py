"""A cloud of release 0.2 with running guests upgrades, grows to three members, and switches to TLS. No guest restarts."""

import os

from cloudlab import NETWORK, SHARED_ADDRESS, STORAGE_HOSTS, Cloud
from consoles import check_consoles
from lab import PUBLIC_GATEWAY, WORK, sh, until
from load import DiskLoad


def create_first_resources(api):
    """That release has no table [initial]."""
    create, gateway = api.network, PUBLIC_GATEWAY.split("/")[0]
    api("POST", "/compute/v2.1/flavors", {"flavor": {"id": "1", "name": "m1.tiny", "vcpus": 1, "ram": 512, "disk": 1}})
    image = api("POST", "/image/v2/images", {"name": "tiny", "disk_format": "raw", "container_format": "bare"})
    api("PUT", f"/image/v2/images/{image['id']}/file", (WORK / "shared/tiny.raw").read_bytes())
    flat = {"router:external": True, "provider:network_type": "flat", "provider:physical_network": "public"}
    public, private = create("network", name="public", **flat)["id"], create("network", name="private")["id"]
    create("subnet", network_id=public, ip_version=4, cidr="10.77.1.0/24", gateway_ip=gateway, enable_dhcp=False)
    subnet = create("subnet", network_id=private, ip_version=4, cidr="10.0.0.0/24")["id"]
    router = create("router", name="router1", external_gateway_info={"network_id": public})["id"]
    api("PUT", f"{NETWORK}/routers/{router}/add_router_interface", {"subnet_id": subnet})
    group = create("security_group", name="ssh")["id"]
    create("security_group_rule", security_group_id=group, direction="ingress", protocol="tcp")


def story(lab):
    sh(f'strip -o {WORK}/shared/released "{os.environ["RELEASED"]}"')
    cloud = Cloud(lab, program="/lab/released", members=1, initial=False)
    admin = cloud.admin
    create_first_resources(cloud.api)
    one, two = guests = cloud.boot(one="compute1", two="compute2")
    before = [guest.identity() for guest in guests]
    disk = DiskLoad(one)

    def check_guests():
        cloud.await_agents()
        until("the guests reach each other", lambda: one.holds(f"ping -c1 -W2 {two.address}"))
        assert [guest.identity() for guest in guests] == before
        assert [guest.show()["status"] for guest in guests] == ["ACTIVE", "ACTIVE"]

    admin("/lab/bin/loligo deploy upgrade", "restart cloud", "restart agent")
    check_guests()
    admin("loligo deploy finalize --yes")
    check_guests()

    # `apply` fetches the login again, now with the shared address.
    admin("rm openrc")
    cloud.apply(members=3)
    assert cloud.api.address == f"{SHARED_ADDRESS}:5000" and not cloud.api.tls
    admin("loligo cloud member list --dir /var/lib/loligo/cloud | grep -cE 'leader|follower' | grep -x 3")
    check_guests()

    admin("loligo tls enable", "mode: required")
    cloud.log_in()
    assert cloud.api.tls
    for guest in guests:
        until("its agent speaks TLS", lambda guest=guest: guest.host().holds("test -s /var/lib/loligo/agent/ca-sha256"))
    check_guests()
    cloud.apply()
    check_consoles(one)

    # The member that began it all is needed no more.
    cloud.hosts[STORAGE_HOSTS[0]].kill("loligo-cloud")
    survivor = cloud.hosts[STORAGE_HOSTS[1]]
    until("another leads", lambda: survivor.holds(f"timeout 1 bash -c ': </dev/tcp/{SHARED_ADDRESS}/5000'"))
    two.attach_volume()
    check_guests()
    print(f"  {disk.check()} verified writes in one ssh connection")
