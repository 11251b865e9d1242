#!/usr/bin/env bash
# A site that OpenTofu has made at stock's Zed, on stock's Ceph, is taken over, given back, and taken for good.
# loligo-only
# downloads
# needs-stock-daemons
# needs-guest-disk
# needs-debian: keystone glance-api cinder-api cinder-scheduler cinder-volume cinder-backup placement-api
# needs-debian: nova-api nova-conductor nova-scheduler nova-compute nova-compute-kvm neutron-server neutron-linuxbridge-agent
# needs-debian: rabbitmq-server mariadb-server uwsgi-plugin-python3 iptables genisoimage sudo openssh-client swtpm-tools
# limit-seconds: 1800
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"

here=$(dirname "$0")
tools=$here/../../../target/tools/opentofu
[ -x "$tools/bin/tofu" ] || micromamba create -q -y -p "$tools" -c conda-forge opentofu terraform-provider-openstack
# Sockets lie below it, so its path must be short.
home=$(mktemp -d /tmp/import.XXXXXX)
trap 'rm -rf "$T" "$home"' EXIT
unshare --net --mount --pid --fork --kill-child --mount-proc env PYTHONPATH="$here/support" \
  /usr/bin/python3 -B "$here/openstack.py" "$home" "$(realpath "$tools")"
