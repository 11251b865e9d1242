# shellcheck shell=bash
# A cluster of two OSDs that ages: see aging.py.
# shellcheck source=tests/clients/osd/support/faults.sh
. "$(dirname "${BASH_SOURCE[0]}")/faults.sh"

aging() { /usr/bin/python3 -B "$OSD_SUPPORT/aging.py" "$D" "$@"; }

young_cluster() {
  cluster_up --osds 2
  send_beacons_often
  new_pool data 8
}

wait_for_few_maps() { soon "the monitor or an OSD keeps over 1,000 maps" keeps_few_maps 0 1; }

# costs_as_little YOUNG OLD: each cost in the second file is at most 1.5 times that in the first.
costs_as_little() {
  local dearer
  jq -rs '.[1] as $old | .[0] | to_entries[] | "   \(.key): \(.value), and with age \($old[.key])"' "$1" "$2"
  dearer=$(jq -rs '.[1] as $old | [.[0] | to_entries[] | select($old[.key] > 1.5 * .value).key] | join("; ")' "$1" "$2")
  same "$dearer" "" "what costs over 1.5 times as much"
}
