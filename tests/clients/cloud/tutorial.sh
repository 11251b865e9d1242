#!/usr/bin/env bash
# The commands of docs/start/one-machine.md work, and print what that page shows.
# loligo-only
# needs-openstack
# needs-libvirt
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

# Sockets need a short path, and QEMU's user must reach it.
WORK=$(mktemp -d /tmp/tutorial.XXXXXX)
chmod 755 "$WORK"
CLOUD=$WORK/cloud
cleanup() {
  local status=$?
  [ $status = 0 ] || tail -n 12 "$CLOUD"/log/{cloud,agent}.log "$CLOUD"/agent/servers/*/console.log || :
  [ ! -e "$CLOUD/ceph.conf" ] || "$LOLIGO" down --dir "$CLOUD" >/dev/null
  rm -rf "$WORK" "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap cleanup EXIT

ln -s "$LOLIGO" "$T/loligo"
PYTHONPATH=$(dirname "$0")/support /usr/bin/python3 -B - "$CLOUD" "$T" <<'END'
import sys
import tutorial

cloud, programs = sys.argv[1:]
page = (tutorial.PAGES / "one-machine.md").read_text()
tutorial.run(page.replace("/tmp/cloud", cloud), programs, programs, ssh_config="")
END
say ok
