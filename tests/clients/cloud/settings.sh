#!/usr/bin/env bash
# Glance's, Cinder's and Nova's sections in cloud.conf, with the rights of Ceph's classic guide: see settings.py.
# loligo-only
# needs-openstack
# needs-libvirt
# limit-seconds: 400
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"

# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/settings.XXXXXX)
clean_up() {
  local status=$? folder
  [ $status = 0 ] || { tail -n 15 "$D"/*/log/{cloud,agent}.log || :; echo "FAILED: $0 (exit $status)"; }
  for folder in classic renamed ceph; do "$LOLIGO" down --dir "$D/$folder" >/dev/null 2>&1 || :; done
  rm -rf "$T" "$D"
}
trap clean_up EXIT
unset CEPH_CONF
"$LOLIGO" up --dir "$D/ceph" --osds 1 --osd-size 2G >/dev/null
PYTHONPATH=$HERE/..:$HERE/support${PYTHONPATH:+:$PYTHONPATH} /usr/bin/python3 -B "$HERE/settings.py" "$D"
say ok
