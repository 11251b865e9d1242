"""A compute host fails while its guest writes to a multiattach volume, which no lock protects."""

import time

from cloudlab import Cloud
from lab import until

WRITER = """setsid sh -c 'n=0; while n=$((n + 1)); echo $n | dd of={device} conv=sync,fsync; do sleep 0.1; done
    echo the write was refused >/dev/console' >/dev/null 2>&1 </dev/null &"""
# The API's port both ways, since an answer to the agent's last poll may still come; and the port of the probe.
CUT_API = """nft 'add table inet cut; add chain inet cut out { type filter hook output priority 0; }
    add chain inet cut in { type filter hook input priority 0; }; add rule inet cut in tcp sport 5000 drop
    add rule inet cut out tcp dport 5000 drop; add rule inet cut out tcp sport 9 drop'"""


class Site:
    """Two guests with one volume. `one` shares its host with the router."""

    def __init__(self, lab):
        self.cloud = cloud = Cloud(lab)
        [self.router] = [router["id"] for router in cloud.api("GET", "/network/v2.0/routers")["routers"]]
        [first] = until("the router runs", self.router_hosts)
        [second] = {"compute1", "compute2"} - {first}
        cloud.await_identities()
        self.one, self.two = cloud.boot(one=first, two=second)
        shared = {"name": "shared", "extra_specs": {"multiattach": "<is> True"}}
        cloud.api("POST", f"/volume/v3/{cloud.api.project}/types", {"volume_type": shared})
        volume, self.device = self.one.attach_volume(volume_type="shared")
        cloud.api("POST", f"{self.two.path}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume}})
        until("both have the volume", lambda: self.two.holds(f"test -b {self.device}"))
        prefix = cloud.admin(f"rbd info volumes/volume-{volume} | sed -n 's/.*block_name_prefix: //p'")
        self.object = f"{prefix}.{0:016}"

    def router_hosts(self):
        hosts = [host for host in self.cloud.hosts.values() if host.is_compute]
        return [host.name for host in hosts if host.holds(f"ip netns list | grep -q {self.router[:8]}")]

    def counter(self):
        """The number in the volume's first block."""
        return self.cloud.admin.answer(f"rados -p volumes get {self.object} - 2>/dev/null | tr -d '\\0'")[0]

    def await_a_write(self):
        before = self.counter()
        until("the guest writes", lambda: self.counter() != before)

    def start_writer(self):
        self.one(WRITER.format(device=self.device))
        self.await_a_write()

    def await_refusal(self, host):
        console = f"$(find /var/lib -path '*/servers/{self.one.id}/*' -type f)"
        until("the old guest's write is refused", lambda: host.holds(f"grep -q 'write was refused' {console} /dev/null"))

    def fence(self, host):
        """Its phase, by the metrics."""
        lines = self.cloud.api("GET", "/compute/metrics").decode().splitlines()
        start = f'openstack_nova_host_fence{{hostname="{host.name}",phase="'
        return next((line.removeprefix(start).split('"')[0] for line in lines if line.startswith(start)), None)

    def blocklisted_hosts(self):
        entries = self.cloud.admin("ceph osd blocklist ls 2>/dev/null").splitlines()
        return [entry.split(":0/0 ")[0] for entry in entries if ":0/0 " in entry]

    def is_on(self, host, status):
        server = self.one.show()
        return (server["OS-EXT-SRV-ATTR:host"], server["status"]) == (host.name, status)


def a_dead_agent_moves_nothing(site, host):
    identity = site.one.identity()
    host.kill("loligo-agent")
    end = time.monotonic() + 35
    while time.monotonic() < end:
        site.await_a_write()
        assert site.router_hosts() == [host.name] and not site.blocklisted_hosts()
        time.sleep(2)
    assert site.fence(host) == "suspected"
    host("systemctl start loligo-agent")
    until("the suspicion ends", lambda: site.fence(host) is None)
    assert site.one.identity() == identity


def a_host_is_cut_off_and_returns_halfway(site, host, other):
    one, bystander = site.one, site.two.identity()
    cut = time.monotonic()
    host.cut_link()
    until("the host stops its router", lambda: site.router_hosts() == [], 20)
    closed = time.monotonic()
    until("the host is fenced", lambda: site.fence(host) == "raised", 60)
    fenced = time.monotonic()
    # Its agent must not save the cloud from the old guest.
    host("systemctl kill --kill-whom=main --signal=STOP loligo-agent")
    last = site.counter()
    host.restore_link()
    until("the server runs elsewhere", lambda: site.is_on(other, "ACTIVE"), 60)
    active = time.monotonic()
    one.await_ssh()
    times = {"router stopped": closed, "fenced": fenced, "ACTIVE elsewhere": active, "ssh": time.monotonic()}
    print("  after the cut:", ", ".join(f"{what} {at - cut:.1f} s" for what, at in times.items()), flush=True)
    assert active - cut < 60
    [entry] = site.blocklisted_hosts()
    assert entry.startswith("[100::"), f"{entry} is no host's identity"
    assert site.router_hosts() == [other.name]
    site.await_refusal(host)
    assert len(one.copies()) == 2 and site.counter() == last

    host("systemctl kill --kill-whom=main --signal=CONT loligo-agent")
    until("the host destroys its copy", lambda: site.fence(host) == "draining")
    assert list(one.copies()) == [other.name] and not host.holds("ip link | grep -q lot-")
    until("the fence is lifted", lambda: site.fence(host) is None, 160)
    site.cloud.await_agents()
    assert not site.blocklisted_hosts() and site.counter() == last
    assert site.two.identity() == bystander
    site.two(f"echo 0 | dd of={site.device} conv=sync,fsync")


def an_administrator_evacuates(site, host, other):
    """The old guest reaches Ceph all the time, so only the fence stops it."""
    site.start_writer()
    site.cloud.openstack(f"--os-compute-api-version 2.53 compute service set --down {host.name} nova-compute")
    host(CUT_API)
    output = site.cloud.openstack(f"--os-compute-api-version 2.79 server evacuate {site.one.id} 2>&1 || true")
    # Debian 12's client fails in its own code after any successful evacuation.
    assert "'TupleWithMeta' object has no attribute 'to_dict'" in output or "OS-EXT-STS:vm_state" in output, output
    until("the host is fenced", lambda: site.fence(host) == "raised", 60)
    last = site.counter()
    until("the server runs elsewhere", lambda: site.is_on(other, "ACTIVE"), 60)
    site.await_refusal(host)
    assert site.counter() == last
    host("nft delete table inet cut")
    until("one copy remains", lambda: list(site.one.copies()) == [other.name])
    site.one.await_ssh()
    site.start_writer()


def story(lab):
    site = Site(lab)
    first, second = site.one.host(), site.two.host()
    site.start_writer()
    a_dead_agent_moves_nothing(site, first)
    a_host_is_cut_off_and_returns_halfway(site, first, second)
    an_administrator_evacuates(site, second, first)
    migrations = site.cloud.api("GET", f"/compute/v2.1/os-migrations?instance_uuid={site.one.id}")["migrations"]
    assert [(m["migration_type"], m["status"]) for m in migrations] == [("evacuation", "done")] * 2
    members = [host for host in site.cloud.hosts.values() if not host.is_compute]
    audit = "".join(member("cat /var/log/loligo/*.audit.log") for member in members)
    assert all(f'"event":"{event}"' in audit for event in ["fence", "restart", "unfence"]), audit[-2000:]
