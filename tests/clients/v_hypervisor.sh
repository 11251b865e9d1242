#!/usr/bin/env bash
# Our libvirt client runs machines from disks in the cluster, through a libvirtd of its own and QEMU without KVM.
# needs-libvirt
# needs-example: libvirt hypervisor
. "$(dirname "$0")/lib.sh"
P=hv$$; D=$T/d; mkdir -p "$D"/{etc,run,lib,log,cache}
ceph osd pool create $P 16 >/dev/null 2>&1; rbd pool init $P
ceph auth get-or-create client.$P mon 'profile rbd' osd "profile rbd pool=$P" >/dev/null; ceph auth get-key client.$P >"$T/key"
mon=$(ceph mon dump -f json 2>/dev/null | json '[a["addr"] for a in d["mons"][0]["public_addrs"]["addrvec"] if a["type"] == "v1"][0]')
id -u libvirt-qemu >/dev/null 2>&1 || useradd -r -U libvirt-qemu
# The machine's own libvirt is not touched: this one sees its folders in place of the machine's.
printf 'user = "root"\ngroup = "root"\nstdio_handler = "file"\nsecurity_driver = "none"\nnamespaces = []\ncgroup_controllers = []\n' >"$D/etc/qemu.conf"
printf 'unix_sock_dir = "%s"\nauth_unix_rw = "none"\nauth_unix_ro = "none"\n' "$D" >"$D/conf"
libvirtd_up() {
  unshare -m bash -c 'for p in etc run lib log cache; do
      case $p in etc | run) to=/$p/libvirt;; *) to=/var/$p/libvirt;; esac; mkdir -p $to; mount --bind "$0/$p" $to
    done; exec libvirtd -f "$0/conf" -p "$0/pid"' "$D" >>"$D/out" 2>&1 & daemon=$!
  wait_until 40 "libvirtd" answers
}
answers() { virsh -q list >/dev/null 2>&1; }
export LIBVIRT_DEFAULT_URI="qemu+unix:///system?socket=$D/libvirt-sock"
trap 'status=$?; for f in "$D"/run/qemu/*.pid; do kill "$(cat "$f")" 2>/dev/null || :; done; kill $daemon 2>/dev/null || :; ip link del $P 2>/dev/null || :
  [ $status = 0 ] || tail -n 8 "$D/out" "$T/said"; rm -rf "$T"; [ $status = 0 ] || echo "FAILED: $0 (exit $status)"' EXIT
libvirtd_up
coproc HV { "$EXAMPLES/hypervisor" "$LIBVIRT_DEFAULT_URI" "$mon" $P "$T/key" $P "$T" 2>"$T/said"; }
order() { echo "$*" >&"${HV[1]}"; }
ended() { local line; read -r -t 60 line <&"${HV[0]}" || die "no answer"; echo "$line"; }
does() { order "$@"; same "$(ended)" "done" "$*"; }

# A boot sector that writes a line to the serial port, and lets go of every device that QEMU asks for (ACPI's registers at 0xae00).
code='fa31c08ed88ed0bc007cbaf803be2a7cac84c07403eeebf8fbf4ba04ae66ed6685c074f5b20866efebef'
printf "$(sed 's/../\\x&/g' <<<"$code")loligo guest\r\n" >"$T/boot"; truncate -s 510 "$T/boot"; printf '\x55\xaa' >>"$T/boot"; truncate -s 8M "$T/boot"
rbd import --no-progress "$T/boot" $P/polite; for i in deaf extra spare more; do rbd create $P/$i --size 8M; done

say "each order does what it should, and does it twice"
does contract polite extra spare $((8 << 20))
same "$(virsh -q list --all)" "" "what is left"

say "the guest starts from the cluster, and its console and screen are there"
for o in keep "define polite" "start polite" "define deaf" "start deaf"; do does $o; done
order console polite; read -r host port log <<<"$(ended)"
wait_until 20 "the guest's console" grep -q "loligo guest" "$log"
same "$(head -c 3 <"/dev/tcp/$host/$port")" "RFB" "the screen's first word"

say "a disk is plugged in and grows with its image; it and a network card go when the guest lets them"
does attach polite extra vdb; same "$(virsh -q domblklist polite | awk '{print $1, $2}')" "$(printf 'vda %s/polite\nvdb %s/extra' $P $P)" "disks"
rbd resize --no-progress --size 24M $P/extra; does grow polite vdb $((24 << 20))
virsh domblkinfo polite vdb | grep -q "Capacity: *$((24 << 20))"
order grow polite vdb $((8 << 20)); grep -q "are fewer" <<<"$(ended)"; rbd info $P/extra | grep -q "size 24 MiB"
ip tuntap add mode tap name $P; does plug polite fa:16:3e:00:00:01 $P; virsh -q domiflist polite | grep -q "$P .*fa:16:3e:00:00:01"
does unplug polite FA:16:3E:00:00:01; same "$(virsh -q domiflist polite)" "" "network cards"; ip link del $P
does detach polite vdb; same "$(virsh -q domblklist polite | wc -l)" 1 "disks after detaching"

say "a guest that does not answer keeps its disk"
does attach deaf more vdb; order detach deaf vdb; same "$(ended)" "no: the guest does not let go of disk vdb"
say "libvirtd goes and comes back; an order that was under way ends well"
order detach deaf vdb; kill $daemon; wait $daemon || :; libvirtd_up; virsh -q reset deaf
# (On a slow machine its patience may end before the reset. A lost order would say that there is no connection.)
grep -qE "^done$|does not let go" <<<"$(ended)"; does detach deaf vdb
order observe; domains=$(ended); same "$(xargs -n1 <<<"$domains" | sort | xargs)" "deaf:Running polite:Running" "domains"
same "$(virsh -q domblklist deaf | wc -l)" 1 "disks after the reset"
does stop deaf 1; order start deaf; grep -q VIR_ERR_NO_SECRET <<<"$(ended)"
for o in "remove deaf" "remove polite" forget; do does $o; done
same "$(virsh -q list --all; virsh -q secret-list)" "" "what is left"
! grep -rqF "$(cat "$T/key")" "$D/log" "$D/out" "$T/said" || die "the key is in a log"
ceph auth rm client.$P >/dev/null 2>&1; ceph osd pool rm $P $P --yes-i-really-really-mean-it >/dev/null 2>&1
say "ok"
