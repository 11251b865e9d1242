"""The steps of volumes_stock.sh: a transcript of commands, and subvolumes that one kind of manager leaves to the other."""

import contextlib
import re
import sys

import cephfs
from support.volume_commands import (
    await_clone,
    await_purges,
    clone_state,
    fs,
    mon,
    mount,
    names,
    read,
    send,
    wait,
    write,
)

# A line is a command's words, then its arguments. `clones` and `purges` wait for those; `files` shows what is stored.
TRANSCRIPT = """
volume ls
volume rm
volume rm; vol_name=none yes-i-really-mean-it=--yes-i-really-mean-it
volume info; vol_name=none
subvolume ls; vol_name=none
subvolume rm; vol_name=none sub_name=s force
subvolumegroup ls
subvolumegroup exist
subvolume ls
subvolume exist
subvolume exist; group_name=g
subvolume ls; group_name=g
subvolume create; sub_name=s group_name=g
subvolumegroup create; group_name=_nogroup
subvolumegroup create; group_name=_index
subvolumegroup create; group_name=g mode=9
subvolumegroup create; group_name=g pool_layout=none
subvolumegroup create; group_name=g size=-1
subvolumegroup create; group_name=g size=1000000 uid=5 gid=6 mode=750 pool_layout=more
subvolumegroup info; group_name=g
subvolumegroup info; group_name=none
subvolumegroup getpath; group_name=g
subvolumegroup ls
subvolumegroup exist
subvolumegroup resize; group_name=g new_size=0
subvolumegroup resize; group_name=g new_size=Much
subvolumegroup resize; group_name=g new_size=inf
subvolumegroup pin; group_name=g pin_type=distributed pin_setting=maybe
subvolumegroup pin; group_name=g pin_type=export pin_setting=0
subvolumegroup snapshot create; group_name=g snap_name=x
subvolumegroup snapshot ls; group_name=g
subvolumegroup snapshot rm; group_name=g snap_name=x
subvolumegroup snapshot rm; group_name=g snap_name=x force
subvolume create; sub_name=s group_name=g
subvolume info; sub_name=s group_name=g
subvolume create; sub_name=s group_name=g size=5000 mode=700 uid=9
subvolume info; sub_name=s group_name=g
subvolumegroup rm; group_name=g
subvolume create; sub_name=bad pool_layout=none
subvolume create; sub_name=bad size=-1
subvolume create; sub_name=bad uid=-1
subvolume create; sub_name=bad mode=rwx
subvolume create; sub_name=t namespace_isolated size=1000000
subvolume info; sub_name=t
subvolume ls
subvolume exist
subvolume getpath; sub_name=t
subvolume getpath; sub_name=none
subvolume resize; sub_name=t new_size=2000000 no_shrink
subvolume resize; sub_name=t new_size=-5
subvolume pin; sub_name=t pin_type=export pin_setting=-1
subvolume metadata rm; sub_name=t key_name=a
subvolume metadata set; sub_name=t key_name=Key value=Välue
subvolume metadata get; sub_name=t key_name=KEY
subvolume metadata get; sub_name=t key_name=none
subvolume metadata rm; sub_name=t key_name=none
subvolume metadata rm; sub_name=t key_name=none force
subvolume metadata ls; sub_name=t
subvolume authorize; sub_name=t auth_id=admin
subvolume authorize; sub_name=t auth_id=u access_level=r tenant_id=x
subvolume authorize; sub_name=t auth_id=u tenant_id=x
subvolume authorize; sub_name=s group_name=g auth_id=u tenant_id=x
subvolume authorize; sub_name=t auth_id=u
subvolume authorize; sub_name=t auth_id=v access_level=r
subvolume authorized_list; sub_name=t
subvolume evict; sub_name=t auth_id=u
subvolume snapshot create; sub_name=t snap_name=one
subvolume snapshot create; sub_name=t snap_name=one
subvolume snapshot ls; sub_name=t
subvolume snapshot info; sub_name=t snap_name=one
subvolume snapshot info; sub_name=t snap_name=none
subvolume snapshot info; sub_name=t snap_name=_one
subvolume snapshot rm; sub_name=t snap_name=none
subvolume snapshot protect; sub_name=t snap_name=one
subvolume snapshot unprotect; sub_name=t snap_name=one
subvolume snapshot metadata rm; sub_name=t snap_name=one key_name=k
subvolume snapshot metadata set; sub_name=t snap_name=one key_name=k value=v
subvolume snapshot metadata set; sub_name=t snap_name=none key_name=k value=v
subvolume snapshot metadata get; sub_name=t snap_name=one key_name=k
subvolume snapshot metadata ls; sub_name=t snap_name=one
files
subvolume deauthorize; sub_name=t auth_id=none
subvolume deauthorize; sub_name=t auth_id=v
subvolume deauthorize; sub_name=t auth_id=u
subvolume deauthorize; sub_name=t auth_id=u
subvolume deauthorize; sub_name=s group_name=g auth_id=u
subvolume snapshot clone; sub_name=t snap_name=none target_sub_name=c
subvolume snapshot clone; sub_name=t snap_name=one target_sub_name=t
subvolume snapshot clone; sub_name=t snap_name=one target_sub_name=c target_group_name=none
subvolume snapshot clone; sub_name=t snap_name=one target_sub_name=c pool_layout=none
subvolume snapshot clone; sub_name=t snap_name=one target_sub_name=c target_group_name=g
subvolume snapshot clone; sub_name=t snap_name=one target_sub_name=d
clone status; clone_name=c group_name=g
clone status; clone_name=t
subvolume getpath; sub_name=d
subvolume rm; sub_name=d
subvolume rm; sub_name=d force
clone cancel; clone_name=d
subvolume snapshot info; sub_name=t snap_name=one
subvolume snapshot rm; sub_name=t snap_name=one
clones
clone status; clone_name=d
clone status; clone_name=c group_name=g
clone cancel; clone_name=c group_name=g
subvolume info; sub_name=c group_name=g
subvolume rm; sub_name=d force
subvolume rm; sub_name=t
subvolume rm; sub_name=t retain_snapshots
purges
subvolume info; sub_name=t
subvolume getpath; sub_name=t
subvolume create; sub_name=t
subvolume snapshot ls; sub_name=t
subvolume rm; sub_name=t retain_snapshots
purges
files
subvolume snapshot rm; sub_name=t snap_name=one
subvolume rm; sub_name=t
subvolume rm; sub_name=s group_name=g
subvolume rm; sub_name=c group_name=g
subvolumegroup rm; group_name=g
subvolumegroup rm; group_name=g
purges
volume info
volume info; human_readable
"""

VARYING = [
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "UUID"),
    (r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d", "TIME"),
    (r"TIME\.\d{6}", "TIME.MICROS"),
    (r"AQ[\w+/]{36}==", "KEY"),
    (r'("(?:used|avail|used_size)": )\d+', r"\1NUMBER"),
    (r'("(?:used|avail|used_size)": )".{5}"', r"\1SHORT"),
]


def show(text):
    for pattern, replacement in VARYING:
        text = re.sub(pattern, replacement, text)
    print(text)


def show_files(client):
    for path in ("/volumes/_nogroup/t/.meta", "/volumes/g/c/.meta", "/volumes/$u.meta", "/volumes/_:t.meta"):
        with contextlib.suppress(cephfs.ObjectNotFound):
            # The order of sections and keys means nothing.
            parts = sorted(re.split(r"[{},]+ ?|\n", read(client, path).decode()))
            show(f"{path}: {parts}")
    users = {user["entity"]: user["caps"] for user in mon("auth ls")["auth_dump"]}
    show(str([users.get(name) for name in ("client.u", "client.v")]))


def transcript():
    client = mount()
    for line in TRANSCRIPT.strip().splitlines():
        words, _, rest = line.partition("; ")
        if words == "clones":
            wait("the clones end", lambda: not names(client, "/volumes/_index/clone"))
        elif words == "purges":
            await_purges()
        elif words == "files":
            show_files(client)
        else:
            pairs = (argument.partition("=") for argument in rest.split())
            arguments = {key: int(value) if key in ("size", "uid", "gid") else value or True for key, _, value in pairs}
            code, output, text = send(words, **arguments)
            show(f"$ {line}\n{code} {text!r}\n{output}")
    client.shutdown()


def leave():
    """A share with a user, metadata and a snapshot, and a clone that is still pending."""
    share, client = {"sub_name": sys.argv[2]}, mount()
    fs("subvolume create", namespace_isolated=True, **share)
    write(client, fs("subvolume getpath", **share) + "/file", b"data" * 5000)
    client.shutdown()
    fs("subvolume authorize", auth_id="tenant", tenant_id="t", **share)
    fs("subvolume metadata set", key_name="note", value="two\nlines", **share)
    fs("subvolume snapshot create", snap_name="s", **share)
    fs("subvolume snapshot clone", snap_name="s", target_sub_name="pending", **share)
    assert clone_state("pending") == "pending"


def take_over():
    share, client = {"sub_name": sys.argv[2]}, mount()
    await_clone("pending")
    assert read(client, fs("subvolume getpath", sub_name="pending") + "/file") == b"data" * 5000
    assert fs("subvolume metadata get", key_name="note", **share) == "two\nlines"
    assert fs("subvolume authorized_list", **share) == [{"tenant": "rw"}]
    fs("subvolume deauthorize", auth_id="tenant", **share)
    assert "client.tenant" not in [user["entity"] for user in mon("auth ls")["auth_dump"]]
    wait("the snapshot is free", lambda: send("subvolume snapshot rm", snap_name="s", **share)[0] == 0)
    fs("subvolume rm", **share)
    fs("subvolume rm", sub_name="pending")
    await_purges()
    client.shutdown()


globals()[sys.argv[1]]()
