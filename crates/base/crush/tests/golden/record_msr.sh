#!/usr/bin/env bash
# Writes msr.crush and msr.mappings into the current folder, with the crushtool of Ceph 19 or later.
set -euo pipefail

# rule ID TYPE STEP...
rule() {
  printf 'rule r%s {\nid %s\ntype %s\n' "$1" "$1" "$2"
  printf 'step %s\n' "${@:3}" emit
  echo '}'
}

crushtool -o msr.crush --build --num_osds 18 host straw2 3 rack straw2 2 root straw2 0
crushtool -i msr.crush -o msr.crush --reweight-item osd.7 2.5
{
  echo 'tunable msr_descents 7'
  crushtool -d msr.crush
  rule 1 msr_indep 'take root' 'choosemsr 3 type host' 'choosemsr 2 type osd'
  rule 2 msr_firstn 'take root' 'choosemsr 0 type host' 'choosemsr 1 type osd'
  rule 3 msr_indep 'take root' 'choosemsr 2 type rack' 'choosemsr 2 type host' 'choosemsr 2 type osd'
  rule 4 msr_firstn 'set_msr_descents 2' 'set_msr_collision_tries 1' 'take root' 'choosemsr 3 type rack' 'choosemsr 3 type osd'
  rule 5 msr_indep 'take rack0' 'choosemsr 2 type osd' emit 'take rack1' 'choosemsr 2 type host' 'choosemsr 3 type osd'
} >msr.txt
crushtool -c msr.txt -o msr.crush
rm msr.txt

# All of host0 is out, most of host2, and half of osd.10.
weights=(--weight 10 0.5)
for osd in 0 1 2 6 8; do weights+=(--weight "$osd" 0); done
for size in 5 8; do
  echo "size $size"
  crushtool -i msr.crush --test --show-mappings --min-rule 1 --max-rule 5 --num-rep $size --min-x 0 --max-x "${1:-39}" "${weights[@]}"
done >msr.mappings
