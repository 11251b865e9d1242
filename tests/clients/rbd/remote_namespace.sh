#!/usr/bin/env bash
# `loligo rbd-mirror` stops and says why when a namespace is paired with one of another name, and goes on afterwards.
# loligo-only
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/rbd/sites/lib.sh
. "$(dirname "$0")/sites/lib.sh"

site_up() { "$LOLIGO" up --dir "$SITES/$1" --osds 1 >/dev/null </dev/null; }
site_down() { "$LOLIGO" down --dir "$SITES/$1" >/dev/null 2>&1; }
tool() { on "$1" "$LOLIGO" rbd "${@:2}"; }
daemon() { exec "$LOLIGO" rbd-mirror --id rbd-mirror.a -k "$T/$1.keyring" --interval 1; }

two_sites
synced a b

# What Ceph 20's `rbd mirror pool enable --remote-namespace far` stores.
printf '\3\0\0\0far' | on a rados -p m setomapval rbd_mirroring remote_namespace
for site in a b; do
  wait_until $((60 * PATIENCE)) "the daemon of $site refuses" grep -q "has the remote namespace 'far'" "$T/$site.log"
done

printf '\0\0\0\0' | on a rados -p m setomapval rbd_mirroring remote_namespace
synced a b
say ok
