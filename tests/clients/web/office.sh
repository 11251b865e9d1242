#!/usr/bin/env bash
# An office's server in Chromium, without a shell: images from a URL, a LAN, secure boot, a TPM, two CDs and a fixed
# address. Its CDs change, it is backed up and cloned, and its address finds it. A real guest confirms each.
# loligo-only
# needs-browser
# needs-libvirt
# needs-secure-boot
# boots-guests
# needs-debian: xorriso
# limit-seconds: 1200
WEB=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$WEB/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$WEB/../steward/lib.sh"

mkdir "$T/bin" && ln -s "$SECURE_BOOT/bin/virt-fw-vars" "$T/bin"
PATH=$T/bin:$PATH

# The only source of images is a mock, which office.py starts at this address.
own_cluster --osds 1 --osd-size 4G
mkdir -m 700 "$OWN/cloud"
cat >"$OWN/cloud/cloud.conf" <<END
[identity]
password_hash_rounds = 4
[import_filtering_opts]
allowed_hosts = 127.0.0.2
allowed_ports =
END
"$LOLIGO" up --dir "$OWN" --cloud --steward --empty >/dev/null

cd "$T"
PATIENCE=$((4 * PATIENCE)) "$BROWSER_PYTHON" -B "$WEB/office.py"
say ok
