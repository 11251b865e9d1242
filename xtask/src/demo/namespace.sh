# shellcheck shell=sh
# The first process of the demo's namespaces. It makes writable what `loligo up --cloud` writes as root, prints
# its process id, and lives until its input ends. No mount is seen outside.
set -eu

# The machine's /proc has the id by which the namespaces are entered.
read -r pid _ </proc/self/stat
mount -n -t proc proc /proc
ip link set lo up

# This also hides the socket of the machine's own libvirt.
for folder in /run /var/cache /var/log; do
  mount -n -t tmpfs -o mode=755 tmpfs $folder
done

# /var/lib/libvirt may be missing. The rest of /var/lib must stay, since it has dpkg's database.
mkdir -p /run/demo/var/lib/libvirt
for folder in /var/lib/*/; do
  mkdir -p "/run/demo$folder"
  mount -n --rbind "$folder" "/run/demo$folder"
done
mount -n --rbind /run/demo/var/lib /var/lib

# add_entry DATABASE ENTRY: makes QEMU's user or group known, with Debian's id for it.
add_entry() {
  if ! getent "$1" libvirt-qemu >/dev/null; then
    { cat "/etc/$1"; echo "$2"; } >"/run/demo/$1"
    mount -n --bind "/run/demo/$1" "/etc/$1"
  fi
}
add_entry passwd libvirt-qemu:x:64055:64055::/var/lib/libvirt:/usr/sbin/nologin
add_entry group libvirt-qemu:x:64055:

# QEMU's user is not in the machine's group kvm, even if the demo's user is. So guests are emulated.
if [ -e /dev/kvm ]; then
  install -m 0 /dev/null /run/demo/kvm
  mount -n --bind /run/demo/kvm /dev/kvm
fi

echo "$pid"

# While the shell waits, it reaps the daemons. Without the `exit`, it might become cat.
cat >/dev/null
exit
