#!/usr/bin/env bash
# The fire drill on one machine is one command: docs/start/backup-and-restore.md runs, with a real guest.
# The cloud also gets a bucket with versions, a file system and a frequent schedule, which must come back too.
# loligo-only
# needs-openstack
# needs-libvirt
# needs-kernel
# needs-s3-client
# needs-debian: guestfish ceph-fuse
# limit-seconds: 1500
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/../steward/lib.sh"

# Sockets need a short path, and QEMU's user must reach it.
WORK=$(mktemp -d /tmp/drill.XXXXXX)
chmod 755 "$WORK"
cleanup() {
  local status=$? folder
  [ $status = 0 ] || tail -n 12 "$WORK"/cloud/log/{cloud,agent,steward}.log "$WORK"/cloud/agent/servers/*/console.log || :
  for folder in "$WORK"/{cloud,trial}; do
    [ ! -e "$folder/ceph.conf" ] || "$LOLIGO" down --dir "$folder" >/dev/null
  done
  rm -rf "$WORK" "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap cleanup EXIT

use_libguestfs
ln -s "$LOLIGO" "$T/loligo"
ln -s "$HERE/../tools/drill_data.py" "$T/drill-data"
/usr/bin/python3 -B - "$WORK" "$T" <<'END'
import sys
import tutorial

BEFORE_THE_BACKUP = """```console
$ loligo up --dir /tmp/cloud --s3 --fs >/dev/null
$ drill-data fill /tmp/cloud && drill-data show /tmp/cloud >before
$ loligo schedule add often backup bucket:photos --store offsite --when "every 1m"
```
"""
AFTER_THE_RESTORE = """```console
$ drill-data show /tmp/cloud | diff before -
$ ping -c 1 -W 5 $IP >/dev/null
$ drill-data has-backup /tmp/cloud often    # repeat until the schedule has run by itself
$ loligo ceph health    # repeat until it is healthy
HEALTH_OK
```
"""

work, programs = sys.argv[1:]
page = (tutorial.PAGES / "backup-and-restore.md").read_text()
for text, block in [("A *schedule* makes", BEFORE_THE_BACKUP), ("## Stop", AFTER_THE_RESTORE)]:
    assert page.count(text) == 1, text
    page = page.replace(text, block + text)
for folder in ["cloud", "trial", "backups"]:
    page = page.replace(f"/tmp/{folder}", f"{work}/{folder}")

tutorial.run(page, programs, programs, ssh_config="")
END
say ok
