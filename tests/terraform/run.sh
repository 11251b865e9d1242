#!/usr/bin/env bash
# Terraform's OpenStack provider against a new cloud without guests. Debian has neither program, so CI does not run this.
# conda-forge has both, as `opentofu` and `terraform-provider-openstack`.
set -euo pipefail
[ $# = 3 ] || { echo "usage: $0 LOLIGO TERRAFORM PROVIDER   (paths of three programs)" >&2; exit 2; }
LOLIGO=$(realpath "$1"); TERRAFORM=$(realpath "$2"); T=$(mktemp -d)
trap '"$LOLIGO" down --dir "$T/c" >/dev/null; rm -rf "$T"' EXIT
mkdir "$T/plugins"; cp "$3" "$T/plugins/terraform-provider-openstack"; cp "$(dirname "$0")/main.tf" "$T"
cd "$T"
cat >rc <<EOF
provider_installation {
  dev_overrides { "terraform-provider-openstack/openstack" = "$T/plugins" }
}
EOF
export TF_CLI_CONFIG_FILE=$T/rc CEPH_CONF=$T/c/ceph.conf
seq 100000 >disk.raw
"$LOLIGO" up --dir c --cloud --fake-hypervisor >/dev/null
. c/openrc
# Providers before 2.0 ask the network service for load balancers unless they are told.
export OS_USE_OCTAVIA=true
step() { echo "-- $*"; "$TERRAFORM" "$@" -no-color -input=false >out || { tail -n 60 out; exit 1; }; }
for round in 1 2; do
  step apply -auto-approve -var round=$round
  # The cloud must show all as it was asked for: a second plan has nothing to do.
  step plan -detailed-exitcode -var round=$round
done
step destroy -auto-approve -var round=2
left=$("$LOLIGO" rbd ls volumes && "$LOLIGO" rbd ls vms)
[ -z "$left" ] || { echo "left in RBD: $left" >&2; exit 1; }
echo ok
