#!/usr/bin/env bash
# Debian's Heat, Designate and Manila work on our cloud, by the commands of docs/cloud/other-services.md.
# They run in a container with systemd and a network of its own, and so does the cloud.
# loligo-only
# needs-other-services
# limit-seconds: 1800
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

TREE=$(realpath "$(dirname "$0")/../../..")
NAME=services-$$
CGROUPS=()
for tree in /sys/fs/cgroup{/systemd,/unified,}; do
  [ ! -e "$tree/cgroup.procs" ] || CGROUPS+=("$tree/$NAME")
done

inside() { nsenter --all --target "$INIT" env -i PATH=/usr/sbin:/usr/bin:/usr/local/bin HOME=/root LANG=C.UTF-8 PATIENCE="$PATIENCE" "$@"; }

cleanup() {
  local status=$?
  if [ -n "${INIT:-}" ]; then
    [ $status = 0 ] || inside sh -c 'grep -hE "ERROR|CRITICAL" /var/log/heat/* /var/log/designate/* /var/log/manila/* | tail -n 30' || :
    kill -KILL "$INIT" || :
  else
    jobs -p | xargs -r kill -KILL
  fi
  wait
  find "${CGROUPS[@]}" -depth -type d -delete || :
  rm -rf "$T"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap cleanup EXIT

say "the container boots"
mkdir "$T/work" "${CGROUPS[@]}"
(
  for group in "${CGROUPS[@]}"; do echo $BASHPID >"$group/cgroup.procs"; done
  exec systemd-nspawn --directory "$OTHER_SERVICES" --volatile=overlay --boot --private-network --machine "$NAME" \
    --hostname services --register=no --keep-unit --console=pipe --link-journal=no --resolv-conf=off \
    --bind /dev/fuse --bind "$T/work:/srv" --bind-ro "$LOLIGO:/usr/local/bin/loligo" \
    --bind-ro "$TREE/docs:/opt/docs" --bind-ro "$TREE/tests:/opt/tests"
) </dev/null >"$T/console" 2>&1 &
has_booted() {
  kill -0 $! || die "the container has ended: $(tail "$T/console")"
  INIT=$(pgrep -x systemd -P $!) && inside systemctl is-active --quiet multi-user.target 2>/dev/null
}
wait_until $((240 * PATIENCE)) "the container has not booted" has_booted

inside python3 -B /opt/tests/clients/cloud/support/other_services.py
say ok
