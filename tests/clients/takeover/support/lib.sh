# shellcheck shell=bash
# A cluster of stock Ceph on the hosts h1, h2 and h3, each with a monitor and an OSD. h1 and h2 have an MDS, h3 a manager.
#
# A host is an overlay of this machine with its own mounts, name and processes. All share the script's loopback.
# `ssh` and `systemctl` are the stand-ins of this folder. Each host has the empty folders /srv/a and /srv/b for new OSDs.
#
#   CEPH_ROOT  the root with Ceph's programs, such as $CEPH_20; empty for this machine's packages
#   LAYOUT     `packages` (the default), or `cephadm` for that tool's folders and units, without containers
[ -n "${OWN_MOUNTS:-}" ] || OWN_MOUNTS=1 exec unshare --mount --net --propagation private bash "$0" "$@"
SUPPORT=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
# shellcheck source=tests/clients/lib.sh
. "$SUPPORT/../../lib.sh"
ip link set lo up

HOSTS=(h1 h2 h3)
LAYOUT=${LAYOUT:-packages}
FSID=$(cat /proc/sys/kernel/random/uuid)
# Sockets lie below it, so its path must be short. Ceph's clients see it at the same path.
D=$(mktemp -d /tmp/takeover.XXXXXX)
export HOST_PIDS=$D/pids CEPH_CONF=$D/ceph.conf PATH=$D/bin:$PATH
unset CEPH_ARGS
mkdir "$HOST_PIDS" "$D/bin" "$T/memory" "$T/ceph"
ln -s "$SUPPORT/ssh" "$D/bin/ssh"
mount -t tmpfs memory "$T/memory"

# on HOST COMMAND...: runs a command there, as root.
on() { ssh -- "$1" "$(printf '%q ' "${@:2}")"; }
# stock COMMAND...: one of Ceph's own clients. It sees no other folder of the script than $D.
stock() { env -u TMPDIR PATH=/usr/sbin:/usr/bin chroot "$T/ceph" timeout $((120 * PATIENCE)) "$@"; }
ours() { timeout $((120 * PATIENCE)) "$LOLIGO" "$@"; }
ceph() { ours ceph "$@"; }

is_gone() { [ ! -e "/proc/$1" ]; }
# power_off HOST: kills all its processes at once.
power_off() {
  local pid
  pid=$(cat "$HOST_PIDS/$1")
  rm "$HOST_PIDS/$1"
  kill -9 "$pid"
  wait_until 240 "$1 does not stop" is_gone "$pid"
}
# power_on HOST: boots it, and starts its enabled units.
power_on() {
  (setsid unshare --mount --uts --pid --fork bash "$SUPPORT/boot.sh" "$1" "$T" "$HOST_PIDS/$1" >"$D/$1.boot" 2>&1 </dev/null &)
  wait_until 240 "$1 does not boot" test -s "$HOST_PIDS/$1"
  on "$1" systemctl default
}

# Processes outside the hosts that end with the script.
BACKGROUND=()
leave_cluster() {
  local status=$? host
  set +e
  kill "${BACKGROUND[@]}" 2>/dev/null
  [ $status = 0 ] || tail -n 6 "$D"/*.{boot,log} "$T"/h?/log/*.log
  for host in "${HOSTS[@]}"; do
    [ ! -e "$HOST_PIDS/$host" ] || power_off "$host"
  done
  # The mounts go first: nothing of this machine may be removed through them.
  umount -Rl "$T/ceph" "$T/memory" && rm -rf "$T" "$D"
  [ $status = 0 ] || echo "FAILED: $0 (exit $status)"
}
trap leave_cluster EXIT

mount_ceph_root() {
  local folder
  mkdir -p "$T"/memory/ceph/{upper,work}
  mount -t overlay ceph -o "lowerdir=${CEPH_ROOT:-/},upperdir=$T/memory/ceph/upper,workdir=$T/memory/ceph/work" "$T/ceph"
  mkdir -p "$T"/ceph/{etc/ceph,var/lib/ceph,var/log/ceph,run}
  cp /etc/passwd /etc/group "$T/ceph/etc"
  rm -rf "$T/ceph/var/run"
  ln -s /run "$T/ceph/var/run"
  for folder in /dev /proc /sys "$D"; do
    mkdir -p "$T/ceph$folder"
    mount --rbind "$folder" "$T/ceph$folder"
  done
}

address_of() { echo "127.0.0.1${1#h}"; }
mon_addrs() { echo "[v2:$(address_of "$1"):3300,v1:$(address_of "$1"):6789]"; }

write_conf() {
  cat >"$D/hosts.conf" <<CONF
[global]
fsid = $FSID
mon_host = $(mon_addrs h1) $(mon_addrs h2) $(mon_addrs h3)
mon_data_avail_warn = 2
mon_data_avail_crit = 1
auth_allow_insecure_global_id_reclaim = false
paxos_propose_interval = 0.1
mgr_initial_modules =
mon_allow_pool_delete = true
osd_pool_default_pg_autoscale_mode = off
osd_pool_default_pg_num = 4
[osd]
osd_mclock_skip_benchmark = true
osd_memory_target = 939524096
bluestore_block_size = 4294967296
CONF
  { cat "$D/hosts.conf"; printf '[client]\nkeyring = %s\nlog_file =\nadmin_socket =\n' "$D/keyring"; } >"$CEPH_CONF"
}

# Makes a host look as if Ceph's packages, or cephadm, were installed.
install_ceph() {
  local host=$1 kind lib
  if [ "$LAYOUT" = cephadm ]; then
    on "$host" sh -c "rm -f /lib/systemd/system/ceph*; cat >/etc/systemd/system/ceph-$FSID@.service" <<UNIT
[Service]
ExecStart=/bin/bash /var/lib/ceph/$FSID/%i/unit.run
[Install]
WantedBy=ceph-$FSID.target
UNIT
    on "$host" sh -c "printf '[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/ceph-$FSID.target"
    on "$host" systemctl enable "ceph-$FSID.target"
    return
  fi

  on "$host" sh -c 'cat >/etc/ceph/ceph.conf' <"$D/hosts.conf"
  on "$host" sh -c 'cp /opt/ceph/usr/lib/systemd/system/ceph* /lib/systemd/system'
  for kind in mon osd mds mgr; do
    printf '#!/bin/sh\nexec chroot /opt/ceph ceph-%s "$@"\n' $kind |
      on "$host" sh -c "rm -f /usr/bin/ceph-$kind; install /dev/fd/0 /usr/bin/ceph-$kind"
    on "$host" systemctl enable "ceph-$kind.target"
  done
  # This script only checks the OSD's folder.
  for lib in lib libexec; do on "$host" install -D /bin/true "/usr/$lib/ceph/ceph-osd-prestart.sh"; done
}

home_of() { if [ "$LAYOUT" = cephadm ]; then echo "/var/lib/ceph/$FSID/$1.$2"; else echo "/var/lib/ceph/$1/ceph-$2"; fi; }
unit_of() { if [ "$LAYOUT" = cephadm ]; then echo "ceph-$FSID@$1.$2.service"; else echo "ceph-$1@$2.service"; fi; }

# add_daemon HOST KIND ID [FLAGS OF --mkfs] <KEYRING
add_daemon() {
  local host=$1 kind=$2 id=$3 home command
  home=$(home_of "$kind" "$id")
  command=(chroot /opt/ceph "ceph-$kind" --cluster ceph -i "$id" -c "$home.conf" "--$kind-data" "$home")
  on "$host" mkdir -p "$home"
  on "$host" sh -c "cat >$home.conf" <"$D/hosts.conf"

  if [ "$kind" = mon ]; then
    on "$host" sh -c 'cat >/run/keyring'
    on "$host" "${command[@]}" --mkfs --keyring /run/keyring "${@:4}"
  else
    on "$host" sh -c "cat >$home/keyring"
    [ $# = 3 ] || on "$host" "${command[@]}" --mkfs "${@:4}"
  fi

  on "$host" mv "$home.conf" "$home/config"
  if [ "$LAYOUT" = cephadm ]; then
    on "$host" sh -c "cat >$home/unit.run" <<<"exec ${command[*]/%$home.conf/$home/config} -f"
  else
    # The folders of running daemons are left out, since their files come and go.
    on "$host" chown ceph:ceph /var/lib/ceph "$(dirname "$home")"
    on "$host" chown -R ceph:ceph "$home" /var/log/ceph
  fi
  on "$host" systemctl enable --now "$(unit_of "$kind" "$id")"
}

add_osd() {
  local host=$1 id=$2 uuid
  uuid=$(cat /proc/sys/kernel/random/uuid)
  ceph osd new "$uuid" "$id" >/dev/null
  ceph auth get-or-create "osd.$id" mon 'allow profile osd' mgr 'allow profile osd' osd 'allow *' |
    add_daemon "$host" osd "$id" --osd-uuid "$uuid" 2>"$D/$host.mkfs" || die "osd.$id: $(cat "$D/$host.mkfs")"
}

has_quorum() { [ "$(ceph --connect-timeout 5 quorum_status | json 'len(d["quorum"])' 2>/dev/null)" = ${#HOSTS[@]} ]; }
osds_are_up() { ceph osd stat | grep -q " $1 up"; }
has_manager() { ceph mgr stat | grep -q '"available": *true'; }
mds_is_active() { ceph mds stat | grep -q up:active; }

cluster_up() {
  local host monitors=() jobs=() job
  mount_ceph_root
  write_conf
  for host in "${HOSTS[@]}"; do monitors+=(--addv "$host" "$(mon_addrs "$host")"); done
  stock ceph-authtool --create-keyring "$D/keyring" --gen-key -n mon. --cap mon 'allow *' >/dev/null
  stock ceph-authtool "$D/keyring" --gen-key -n client.admin \
    --cap mon 'allow *' --cap osd 'allow *' --cap mds 'allow *' --cap mgr 'allow *'
  stock monmaptool --create --fsid "$FSID" "${monitors[@]}" "$D/monmap" >/dev/null

  for host in "${HOSTS[@]}"; do
    power_on "$host"
    install_ceph "$host"
    on "$host" sh -c 'cat >/run/monmap' <"$D/monmap"
    add_daemon "$host" mon "$host" --monmap /run/monmap <"$D/keyring"
  done
  wait_until $((60 * PATIENCE)) "the monitors have no quorum" has_quorum

  ceph auth get-or-create mgr.h3 mon 'allow profile mgr' osd 'allow *' mds 'allow *' | add_daemon h3 mgr h3
  for host in "${HOSTS[@]}"; do
    add_osd "$host" $((${host#h} - 1)) &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job"; done
  wait_until $((120 * PATIENCE)) "the OSDs do not boot" osds_are_up ${#HOSTS[@]}
  wait_until $((120 * PATIENCE)) "the manager does not start" has_manager
}

# file_system_up NAME: with the pools NAME.meta and NAME.data, an active MDS and a standby.
file_system_up() {
  local host
  ceph osd pool create "$1.meta" 4
  ceph osd pool create "$1.data" 4
  ceph fs new "$1" "$1.meta" "$1.data"
  for host in h1 h2; do
    ceph auth get-or-create "mds.$host" mon 'allow profile mds' mgr 'allow profile mds' osd 'allow rwx' mds allow |
      add_daemon "$host" mds "$host"
  done
  wait_until $((120 * PATIENCE)) "no MDS is active" mds_is_active
}

pgs_are_clean() {
  ceph status -f json | json '[s["state_name"] for s in d["pgmap"]["pgs_by_state"]], d["pgmap"]["num_pools"]' |
    grep -qxF "['active+clean'] $(ceph osd pool ls | wc -l)"
}
# The manager hears of new pools' PGs some seconds late, and `takeover start` refuses until then.
await_clean_pgs() { wait_until $((120 * PATIENCE)) "the PGs are not clean" pgs_are_clean; }
