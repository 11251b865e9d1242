#!/usr/bin/env bash
# `loligo rbd-mirror` stops and says why when a namespace is paired with one of another name, and goes on afterwards.
# It serves a pool in the mode init-only.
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

say "in the mode init-only, only the named namespaces are mirrored"
expect_fail 16 "still mirrored" tool b mirror pool enable m init-only
removed a b
wait_until $((60 * PATIENCE)) "the image's record stays" tool b mirror pool enable m init-only
same "$(tool b mirror pool info m --format json | jq -c '[.mode, (.peers | length)]')" '["init-only",1]'
tool a create m/stays --size 1M
tool a mirror image enable m/stays snapshot
for site in a b; do
  tool $site namespace create m/named
  expect_fail 22 "cannot be set on a namespace" tool $site mirror pool enable m/named init-only
  tool $site mirror pool enable m/named image
done
IMAGE=m/named/disk
tool a create $IMAGE --size 1M
tool a mirror image enable $IMAGE snapshot
synced a b
same "$(tool b ls m)" "" "the default namespace of b"
say ok
