#!/usr/bin/env bash
# The load of `cargo xtask bench --s3`. Both gateways have their defaults, 32 PGs for data and 8 or 32 for the rest.
# One line a run: JOB+KIND or JOB+OBJECTS, and requests a second. The last line has our gateway's peak memory in MiB.
# usage: CEPH_CONF=... s3.sh LOLIGO LOAD STOCK_CONF ROUNDS PORT (which takes the next one, too)
set -euo pipefail
LOLIGO=$1 LOAD=$2 STOCK=$3 ROUNDS=$4
export AWS_ACCESS_KEY_ID=bench AWS_SECRET_ACCESS_KEY=bench0secret
declare -A PID AT=([loligo]=127.0.0.1:$5 [stock]=127.0.0.1:$(($5 + 1)))
trap 'kill -9 "${PID[@]}"' EXIT
USER=(user create --uid bench --display-name bench --access-key "$AWS_ACCESS_KEY_ID" --secret "$AWS_SECRET_ACCESS_KEY")

serve() { "$LOLIGO" s3 serve --listen "${AT[loligo]}" 2>>gateway.log & PID[loligo]=$!; }
# load KIND JOB BUCKET BYTES CLIENTS NUMBERS REQUESTS
load() { "$LOAD" "${AT[$1]}" "${@:2}"; }
make_bucket() { for _ in $(seq 200); do load "$1" put "$2" 0 1 0..0 1 >/dev/null 2>&1 && return; sleep 0.3; done; return 1; }
# measure NAME ARGUMENTS-OF-LOAD
measure() { local rate; sync; rate=$(load "${@:2}"); echo "$1 $rate"; }

# The default size follows the disk's free space, and may be too small for the upload of 5 GiB.
LOLIGO_NO_STEWARD=1 "$LOLIGO" up --dir . --osds 3 --osd-size 12G >&2
for pool in .rgw.root:8 default.rgw.{log,control,meta,buckets.non-ec}:8 default.rgw.buckets.{index,data}:32; do
  ceph -c "$STOCK" osd pool create "${pool%:*}" "${pool#*:}" >&2
done
mkdir rgw
radosgw -c "$STOCK" -f -n client.admin --rgw-frontends "beast endpoint=${AT[stock]} tcp_nodelay=1" --rgw-data rgw \
  --admin-socket '' --log-file '' --debug-rgw 0 >radosgw.log 2>&1 &
PID[stock]=$!
until curl -so /dev/null --noproxy '*' "http://${AT[stock]}"; do kill -0 "${PID[stock]}"; sleep 0.5; done
radosgw-admin -c "$STOCK" "${USER[@]}" >stock-user.json
"$LOLIGO" s3 init >&2
"$LOLIGO" radosgw-admin "${USER[@]}" >user.json
serve
for kind in stock loligo; do make_bucket $kind small; make_bucket $kind large; done

# Both get the same objects. Reads go round them, ours more often, so that each run lasts some seconds.
declare -A TIMES=([stock]=1 [loligo]=5)
for ((round = 0; round < ROUNDS; round++)); do
  for kind in $([ $((round % 2)) = 0 ] && echo loligo stock || echo stock loligo); do
    numbers=$((round * 5000))..$((round * 5000 + 5000))
    measure "put-4k+$kind" "$kind" put small 4096 32 "$numbers" 5000
    measure "get-4k+$kind" "$kind" get small 4096 32 "$numbers" $((10000 * TIMES[$kind]))
    measure "list+$kind" "$kind" list small 0 1 "$numbers" $((40 * TIMES[$kind]))
    measure "put-64m+$kind" "$kind" put large $((64 << 20)) 4 "$numbers" 8
    measure "get-64m+$kind" "$kind" get large $((64 << 20)) 4 "${numbers%..*}..$((round * 5000 + 8))" 24
  done
done
# The commands answer with all of stock's fields.
for command in 'user info --uid bench' 'user stats --uid bench --sync-stats' 'bucket stats --bucket small'; do
  read -ra words <<<"$command"
  fields() { "$@" "${words[@]}" | grep -oP '"[\w.]+":' | sort -u; }
  fields radosgw-admin -c "$STOCK" >stock-fields
  missing=$(fields "$LOLIGO" radosgw-admin | comm -13 - stock-fields)
  [ -z "$missing" ] || { echo "$command lacks $missing" >&2; exit 1; }
done
kill -9 "${PID[stock]}"; unset 'PID[stock]'
"$LOLIGO" radosgw-admin bucket rm --bucket large --purge-objects

for objects in 100000 1000000; do
  make_bucket loligo "b$objects"
  load loligo put "b$objects" 64 64 "0..$objects" $objects >&2
done
for ((round = 0; round < ROUNDS; round++)); do
  for objects in 100000 1000000; do
    first=$((objects + round * 10000))
    measure "put-4k+$objects" loligo put "b$objects" 4096 32 "$first..$((first + 10000))" 10000
    measure "list+$objects" loligo list "b$objects" 0 1 "$((round * 1000))..$objects" 500
  done
done

kill "${PID[loligo]}"; wait "${PID[loligo]}"; serve; make_bucket loligo huge
load loligo put huge $((5 << 30)) 1 0..1 1 >&2
awk '/VmHWM/ { print "memory", $2 / 1024 }' "/proc/${PID[loligo]}/status"
