#!/usr/bin/env bash
# promtool accepts the package's alert rules and the dashboard's queries, and the cluster has each metric in them.
# loligo-only
# needs-debian: prometheus
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

FILES=$HERE/../../../crates/tools/deploy/debian
own_cluster --osds 1 --cloud --fake-hypervisor
jq '{groups: [{name: "panels", rules: [.panels[].targets[] | {record: "x", expr: (.expr | gsub("\\$__rate_interval"; "1m"))}]}]}' \
  "$FILES/grafana-dashboard.json" >"$T/panels.yml"
promtool check rules "$FILES/prometheus-rules.yml" && promtool check rules --lint=none "$T/panels.yml"

# A check must fail, or its metric has no sample.
"$LOLIGO" ceph osd set noout
"$LOLIGO" ceph mgr module enable prometheus
# shellcheck source=/dev/null
. "$OWN/openrc"
LOGIN=$(jq -n '{name: "Default"} as $domain | {auth: {scope: {project: {name: "admin", $domain}},
  identity: {methods: ["password"], password: {user: {name: "admin", password: env.OS_PASSWORD, $domain}}}}}')
TOKEN=$(curl -fsS -o /dev/null -w '%header{x-subject-token}' --json "$LOGIN" "${OS_AUTH_URL%/identity*}/identity/v3/auth/tokens")
scrape() { curl -fsS "$("$LOLIGO" ceph mgr services | jq -r .prometheus)metrics" >"$T/metrics" && grep -q '^ceph_osd_commit' "$T/metrics"; }
wait_until 60 "the monitor serves no metrics" scrape
curl -fsS -H "x-auth-token: $TOKEN" "${OS_AUTH_URL%/identity*}/compute/metrics" >>"$T/metrics"
grep -oh '\(ceph\|openstack\)_[a-z_]*' "$FILES/prometheus-rules.yml" "$T/panels.yml" | grep -vx ceph_daemon | sort -u | while read -r name; do
  grep -qE "^(# TYPE )?${name}[ {]" "$T/metrics" || die "there is no metric $name"
done
grep '^openstack_nova_agent_state' "$T/metrics" | grep 'hostname=' | grep -q 'adminState="enabled"' || die "the hosts' labels"
say ok
