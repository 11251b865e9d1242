"""The cloud's leader loses its power and its unsynced writes under load, and comes back. Then all members do."""
# runs-alone

from cloudlab import SHARED_ADDRESS, Cloud
from lab import boot, until
from load import ApiLoad

# The promised seconds. A busy machine does not stretch them, so this story must run alone.
PAUSE_MAX = 5
CANARY = "/var/lib/loligo/unsynced"


def cut_power(hosts):
    """The cables go first, so nobody is told that a process has ended."""
    for host in hosts:
        host.cut_link()
    for host in hosts:
        host(f"touch {CANARY}; sync {CANARY}; echo unsynced >>{CANARY}")
        host.cut_power()
        assert not (host.root / CANARY[1:]).read_text(), f"{host.name} has lost no unsynced write"


def story(lab):
    cloud = Cloud(lab, computes=0, initial=False)
    members = list(cloud.hosts.values())

    def await_members():
        roles = "loligo cloud member list --dir /var/lib/loligo/cloud | grep -cE 'leader|follower'"
        until("all members vote", lambda: all(host.answer(roles)[0] == "3" for host in members))

    load = ApiLoad(cloud.api, repeats=True)
    for _ in range(3):
        load.longest_pause()
        [leader] = [host for host in members if host.holds(f"ip -4 address | grep -F {SHARED_ADDRESS}/")]
        cut_power([leader])
        pause = load.longest_pause()
        print(f"  {leader.name} lost its power: changes paused for {pause:.1f} s", flush=True)
        assert pause < PAUSE_MAX, f"changes paused for {pause:.1f} s, and {PAUSE_MAX} s are promised"
        boot(leader)
        await_members()

    # Two members cover up for one that does not sync. Now none can.
    load.longest_pause()
    cut_power(members)
    boot(*members)
    await_members()
    load.longest_pause()
    print(f"  each member has each of {load.check(members)} changes once")
