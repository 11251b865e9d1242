#!/usr/bin/env bash
# Ansible's openstack.cloud makes a site, changes nothing in a second run, and removes it. Then `openstack project cleanup` removes it.
# loligo-only
# needs-openstack
# needs-python-tools
# limit-seconds: 1500
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/lib.sh"

fake_cloud_up <"$HERE/cloud.conf"
"$PYTHON_TOOLS/api/bin/python" "$HERE/tenants.py" "$D"
export OS_CLIENT_CONFIG_FILE=$D/tenants.yaml ANSIBLE_HOME=$T/ansible ANSIBLE_REMOTE_TMP=$T/ansible ANSIBLE_PIPELINING=1 LC_ALL=C.UTF-8
head -c 1M /dev/urandom >"$T/disk"
ssh-keygen -q -t ed25519 -N '' -f "$T/key"

# play PLAYBOOK: prints how many tasks have changed something.
play() {
  "$PYTHON_TOOLS/ansible/bin/ansible-playbook" -i localhost, -c local -e "ansible_python_interpreter=$PYTHON_TOOLS/ansible/bin/python files=$T" "$HERE/$1" >"$T/play" 2>&1 </dev/null ||
    die "$(tail -n 30 "$T/play")"
  sed -n 's/.* changed=\([0-9]*\) .*/\1/p' "$T/play"
}
tasks() { grep -c '^    - openstack' "$HERE/$1"; }
is_empty() { "$PYTHON_TOOLS/api/bin/python" "$HERE/leftovers.py" "$D"; }

changed=$(play site.yml)
same "$changed" "$(tasks site.yml)" "tasks that made something"
say "the site is made"
changed=$(play site.yml)
same "$changed" 0 "tasks that changed something again: $(grep -B1 '^changed' "$T/play")"
say "a second run changes nothing"
changed=$(play removal.yml)
same "$changed" "$(tasks removal.yml)" "tasks that removed something"
is_empty
say "the site is removed"

changed=$(play site.yml)
same "$changed" "$(tasks site.yml)" "tasks that made something"
"$PYTHON_TOOLS/api/bin/openstack" --os-cloud devstack project cleanup --auth-project --auto-approve >"$T/cleanup" 2>&1 || die "$(cat "$T/cleanup")"
is_empty
say ok
