"""Makes live migration safe in the lab, where QEMU 7.2 emulates the guests.

That QEMU can miss writes to pages that are in its TLB (docs/cloud/migration.md), but only when it collects dirty pages
64 at a time. It takes them singly if the memory's size is no multiple of that. libvirt rounds sizes to MiB, so a script
in QEMU's place adds two pages.
"""

from lab import write

QEMU = "/usr/bin/qemu-system-x86_64"
SCRIPT = r"""#!/bin/bash
words=()
for word; do
    if [[ $before == -m ]]; then
        word=$((word * 1024 + 8))k
    elif [[ $word =~ (.*\"pc.ram\".*\"size\":)([0-9]+)(.*) ]]; then
        word=${BASH_REMATCH[1]}$((BASH_REMATCH[2] + 8192))${BASH_REMATCH[3]}
    fi
    words+=("$word")
    before=$word
done
exec -a "$0" "$0.stock" "${words[@]}"
"""


def track_all_writes(hosts):
    """It counts for the guests that start afterwards."""
    for host in hosts:
        if host.is_compute:
            host(f"mv {QEMU} {QEMU}.stock")
            write(host.root / "root/my-cluster/qemu", SCRIPT)
            host(f"install qemu {QEMU}; sync -f {QEMU}")
