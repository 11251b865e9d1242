#!/usr/bin/env bash
# Our tools and library as stock's: names of any bytes, forms of ceph.conf, narrow rights, time limits.
# limit-seconds: 120
# loligo-only
# needs-client-lib
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
P=behaviour$$
our_ceph() { "$LOLIGO" ceph "$@"; }
our_rados() { "$LOLIGO" rados -p "$P" "$@"; }
our_rbd() { "$LOLIGO" rbd "$@"; }
our_python() { LD_LIBRARY_PATH=$CLIENT_LIB /usr/bin/python3 - "$@"; }
for pool in "$P" "$P-snaps"; do our_ceph osd pool create "$pool" 1 2>/dev/null; done

say "names that are not UTF-8 stay apart, and stock reads them"
u=$'M\xfcller' o=$'M\xf6ller'
echo one >"$T/$u"
our_rados put "$u" "$T/$u"
echo two | our_rados put "$o" -
our_rados get "$u" "$T/$o"
same "$(cat "$T/$o") $(rados -p "$P" get "$o" -)" "one two"
same "$(our_rados ls | LC_ALL=C sort)" "$o"$'\n'"$u"
same "$(our_rados ls --format json)" "$(rados -p "$P" ls --format json)" "listing as JSON"
at=(-N "$u" --object-locator "$o")
our_rados "${at[@]}" setxattr "$u" "$o" "$u"
our_rados "${at[@]}" setomapval "$u" "$o" "$u"
same "$(rados -p "$P" "${at[@]}" getxattr "$u" "$o")" "$u"
same "$(rados -p "$P" "${at[@]}" listomapkeys "$u")" "$o"
our_rados "${at[@]}" cp "$u" "$o" --target-pool "$P" --target-nspace "$o"
same "$(our_rados -N "$o" listxattr "$o")" "$o"
our_rados rm "$o"
same "$(our_rados ls)" "$u"
our_rbd import --no-progress "$T/$u" "$P/image"
our_rbd export --no-progress "$P/image" "$T/$u.out"
cmp "$T/$u" "$T/$u.out"
rbd image-meta set "$P/image" key "$u"
our_rbd export --no-progress --export-format 2 "$P/image" - | our_rbd import --no-progress --export-format 2 - "$P/copy"
same "$(our_rbd image-meta get "$P/copy" key)" "$u"
expect_fail 22 'is not valid UTF-8: name the destination' our_rbd import -p "$P" "$T/$u"
expect_fail 22 'is not valid UTF-8' our_rbd create --size 1M "$P/$u"
expect_fail 1 'is not valid UTF-8' our_rados -p "$P-snaps" mksnap "$u"
expect_fail 22 'is not valid UTF-8' our_ceph osd pool create "$u"

say "forms of ceph.conf and keyrings"
dir="$T/my $u"
mkdir "$dir"
our_ceph auth get client.admin 2>/dev/null | tr '\n' '\r' >"$T/keyring"
our_ceph mon getmap -o "$dir/monmap" 2>/dev/null
read -r v2 v1 < <(our_ceph mon dump -f json 2>/dev/null | json '*(a["addr"] for a in d["mons"][0]["public_addrs"]["addrvec"])')
write_conf() { printf '%s\r' '[global]' "keyring = $T/keyring" 'client mount timeout = 30' "$@" >"$dir/ceph.conf"; }
connects() {
  our_rados -c "$dir/ceph.conf" "$@" stat "$u" >/dev/null
  CEPH_CONF=$dir/ceph.conf our_rbd "$@" ls "$P" >/dev/null
  our_ceph -c "$dir/ceph.conf" "$@" fsid >/dev/null
}
write_conf '[mon.a]' "mon addr = $v1"
connects
write_conf 'mon host = no:address' "mon host override = v2:$v2"
connects
write_conf
connects --monmap "$dir/monmap"
write_conf "mon host = monitors:${v2##*:}"
printf '%s monitors\n' ::1 "${v2%:*}" >"$T/hosts"
# shellcheck disable=SC2016  # The inner shell expands them.
unshare --mount sh -c 'mount --bind "$1" /etc/hosts && "$2" rados -c "$3" lspools' - "$T/hosts" "$LOLIGO" "$dir/ceph.conf" >/dev/null
write_conf "mon host = v2:$v2" 'ms client mode = secure'
connects
for tool in "our_rbd ls" "our_rados ls" "our_ceph -s"; do
  read -ra command <<<"$tool"
  expect_fail 1 "$T/absent.conf" "${command[@]}" -c "$T/absent.conf"
done
CEPH_CONF=$T/absent.conf expect_fail 2 "$T/absent.conf" our_rbd ls
expect_fail 2 "no keyring found at $T/absent" our_rbd ls -c "$dir/ceph.conf" -k "$T/absent"

say "the library: a path with spaces, and locks whose microseconds are unset"
cp "$dir/ceph.conf" "$T/my ceph.conf"
our_python "$T/my ceph.conf" "$P" <<'P'
import rados, sys
with rados.Rados(conffile=sys.argv[1]) as cluster, cluster.open_ioctx(sys.argv[2]) as io:
    for n in range(6):
        io.lock_exclusive(f"locked{n}", "lock", "cookie", "", 600)
P
for n in 0 1 2 3 4 5; do
  end=$(our_rados lock info "locked$n" lock | json 'd["lockers"][0]["expiration"]')
  [ "$(date -d "$end" +%s)" -le $(($(date +%s) + 605)) ] || die "a lock of 600 s ends at $end"
done

say "narrow rights, and pools that take no images"
our_rbd namespace create "$P/tenant"
our_ceph auth get-or-create "client.$P" mon 'profile rbd' osd "profile rbd pool=$P namespace=tenant" >"$T/users"
our_ceph auth get-or-create "client.$P-reader" mon 'profile rbd' osd "profile rbd-read-only pool=$P" >>"$T/users"
as_tenant() { our_rbd --id "$P" -k "$T/users" "$@"; }
as_tenant import --no-progress "$T/$u" "$P/tenant/mine"
as_tenant snap create --no-progress "$P/tenant/mine@s"
same "$(as_tenant ls "$P/tenant")" mine
expect_fail 1 'not permitted' as_tenant ls "$P"
expect_fail 2 'does not exist' our_rbd ls "$P/other"
expect_fail 39 'snap purge' as_tenant rm --no-progress "$P/tenant/mine"
expect_fail 1 'not permitted' our_rbd --id "$P-reader" -k "$T/users" rm --no-progress "$P/tenant/mine"
as_tenant snap purge --no-progress "$P/tenant/mine"
as_tenant rm --no-progress "$P/tenant/mine"
our_rados -p "$P-snaps" mksnap s >/dev/null
expect_fail 22 'self-managed' our_rbd create --size 1M "$P-snaps/image"

say "a connection that has ended leaves nothing behind"
our_python "$P" <"$(dirname "$0")/reconnects.py"

say "images leave a full pool"
our_rbd snap create --no-progress "$P/copy@s"
our_rbd snap protect "$P/copy@s"
our_ceph osd pool set-quota "$P" max_objects 1 2>/dev/null
is_full() { our_ceph osd pool ls detail | grep -q "'$P' .*full_quota"; }
wait_until $((40 * PATIENCE)) "the pool is full" is_full
for step in "snap unprotect $P/copy@s" "snap purge --no-progress $P/copy" "rm --no-progress $P/copy"; do
  read -ra command <<<"$step"
  our_rbd --rados-osd-op-timeout=30 "${command[@]}"
done

say "time limits, as a flag, in CEPH_ARGS and in the file"
write_conf "mon host = v2:$v2" 'rados osd op timeout = 1'
our_ceph osd pause 2>/dev/null
expect_fail 110 'timed out' our_rbd --rados-osd-op-timeout=1 info "$P/image"
CEPH_ARGS='--rados_osd_op_timeout 1' expect_fail 1 'timed out' our_rados stat "$u"
expect_fail 110 'timed out' our_rbd -c "$dir/ceph.conf" ls "$P"
our_ceph osd unpause 2>/dev/null
# stalled DAEMON COMMAND...: the daemon stops when the command, which has logged in by then, opens $T/input.
mkfifo "$T/input"
stalled() {
  local pid status=0
  pid=$(cat "$(dirname "$CEPH_CONF")/run/$1.pid")
  { kill -STOP "$pid"; } >"$T/input" &
  timeout 30 "$LOLIGO" "${@:2}" || status=$?
  kill -CONT "$pid"
  return $status
}
expect_fail 110 ETIMEDOUT stalled osd.0 ceph --rados-osd-op-timeout=1 -i "$T/input" tell osd.0 version
expect_fail 110 ETIMEDOUT stalled mon.a ceph --rados-mon-op-timeout=1 -i "$T/input" status
expect_fail 1 'timed out' stalled mon.a rados --rados-mon-op-timeout=1 --obj-name-file "$T/input" df

for user in "$P" "$P-reader"; do our_ceph auth rm "client.$user" 2>/dev/null; done
for pool in "$P" "$P-snaps"; do our_ceph osd pool rm "$pool" "$pool" --yes-i-really-really-mean-it 2>/dev/null; done
