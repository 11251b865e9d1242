# shellcheck shell=bash
# A cloud with a fake hypervisor in $D, for others' tests of the API. Scripts source ../../lib.sh first.

# Sockets lie below this folder, so its path must be short.
D=$(mktemp -d /tmp/api.XXXXXX)
PYTHONPATH=$(cd "$(dirname "${BASH_SOURCE[0]}")" && echo "$PWD:$PWD/../..")${PYTHONPATH:+:$PYTHONPATH}
export PYTHONPATH

# fake_cloud_up <OPTIONS: it goes with the script. Its logs are copied to $KEEP_LOGS, if that is set.
fake_cloud_up() {
  trap fake_cloud_down EXIT
  unset CEPH_CONF
  "$LOLIGO" up --dir "$D" --osds 1 --osd-size 8G >/dev/null </dev/null
  mkdir -m 700 "$D/cloud"
  cat >"$D/cloud/cloud.conf"
  "$LOLIGO" up --dir "$D" --cloud --fake-hypervisor --fake-vcpus 256 --fake-memory 256G >/dev/null
}

fake_cloud_down() {
  local status=$?
  [ $status = 0 ] || { grep -h -E 'ERROR|panicked' "$D"/log/{cloud,agent}*.log | tail -n 10; echo "FAILED: $0 (exit $status)"; }
  "$LOLIGO" down --dir "$D" >/dev/null 2>&1 || :
  [ -z "${KEEP_LOGS:-}" ] || cp -r "$D/log/." "$KEEP_LOGS"
  rm -rf "$T" "$D"
}
