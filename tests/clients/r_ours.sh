#!/usr/bin/env bash
# `loligo rados` beside stock's `rados`, call by call: the same output, first line of messages and exit code.
# Each program has pools of its own, so both meet the same objects.
# loligo-only
. "$(dirname "$0")/lib.sh"
printf '#!/bin/sh\nexec "%s" rados "$@"\n' "$LOLIGO" >"$T/ours"; chmod +x "$T/ours"
POOLS="ro.s ro.o rt.s rt.o"
for p in $POOLS; do "$LOLIGO" ceph osd pool create $p 8 2>/dev/null; "$LOLIGO" ceph osd pool application enable $p rados 2>/dev/null; done
# Without what differs from run to run: times, clients, the letter of the pool.
plain() {
  sed -E "s/\b(r[ot])\.[so]\b/\1/g; s,$T/[so]/,F/,g; s/[0-9]{4}[-.][0-9]{2}[-.][0-9]{2}[T ][0-9:]{8}(\.[0-9]+\+0000)?/TIME/g
    s/client\.[0-9]+/client.N/g; s/(cookie[ =]|notify_id |from )[0-9]+/\1N/g; s,127.0.0.1:0/[0-9]+,ADDR,g" "$@"
}
# each PROGRAM LETTER: runs the table. For its lines, P is a pool, Q another one, F a folder. The log gets the output, the exit code and the first
# line of messages, but for the log lines that stock's library writes now and then.
each() {
  local program=$1 me=$2 P=ro.$2 Q=rt.$2 F=$T/$2 code line said rc
  while read -r code line; do
    eval "set -- $line"; rc=0; echo "== rados $line"
    timeout 30 "$program" "$@" >"$T/$me.out" 2>"$T/$me.err" </dev/null || rc=$?
    [ "$code" != "${code%u}" ] || cat "$T/$me.out"
    while said=; IFS= read -r said; do [[ -z $said || $said =~ ^[0-9-]{10}T ]] || break; done <"$T/$me.err"
    echo "-- exit code $rc $said"; [ "$rc" = "${code%u}" ] || echo "$program $line: exit code $rc, not ${code%u}: $said" >>"$T/wrong"
  done <"$T/table"
}
# Lines of a table: the exit code and the arguments. With `u` behind the code the usage follows, which has our own words.
table() {
  cat >"$T/table"; each rados s >"$T/stock.log" & each "$T/ours" o >"$T/ours.log"; wait $!
  [ ! -e "$T/wrong" ] || die "$(head -5 "$T/wrong")"
  diff -a -U 4 <(plain "$T/stock.log") <(plain "$T/ours.log") >"$T/differences" || die "stock's program and ours differ: $(head -c 2000 "$T/differences")"
}
printf 'hi\n' >"$T/hi"; printf 'k\001' >"$T/key"; { head -c 60 /dev/zero; printf 'text\200'; head -c 50 /dev/zero; } >"$T/bin"; head -c 9M /dev/urandom >"$T/big"; mkdir "$T/s" "$T/o"

say "options"
table <<'END'
1
1 nonsense
1 -p $P
1 -p nope ls
1 --nonsense ls
1 ls
1 ls -p
1 -p $P ls extra
1 --pool= ls
234 --format yaml ls
234 -p $P -b x put a $T/hi
234 -p $P -b '' put a $T/hi
1 -N x lspools
1 --object-locator x lspools
1 -s x lspools
1 -p $P -s x ls
1 -p $P -S 7 ls
1 --pgid 1.x ls
1 --pgid 999.0 ls
1 -c $T/nothing lspools
1u --create lspools
1 -p $P --create lspools
0 lspools
END
say "objects"
table <<'END'
0 -p $P put a $T/hi
0 -p $P -b 2 get a -
0 -p $P get a -
0 -p $P stat a
0 -p $P stat2 a
1 -p $P stat nope
1 -p $P --obj-name-file $T/key stat
1 -p $P get nope $F/x
1 -p $P get a /nope/x
1u -p $P get a
1 -p $P put a $T
0 -p $P append a $T/hi
0 -p $P append a /dev/null
0 -p $P get a -
0 -p $P truncate a 4
1 -p $P truncate a x
1u -p $P truncate a -4
0 -p $P put x $T/hi --offset 5
0 -p $P mapext x
1 -p $P mapext nope
0 -p $P get x -
0 -p $P put x /dev/null --offset 100
0 -p $P stat x
0 -p $P create c
1 -p $P create c
0 -p $P touch t 100
0 -p $P stat t
1 -p $P touch t x
0 -p $P cp a b
1 -p $P cp a
1 -p $P cp nope b
1 -p $P cp a b --target-pool nope
0 -p $P cp a --target-pool $Q --target-nspace n --target-locator l
0 -p $Q ls --all
0 -p $P set-alloc-hint a 5 6
1u -p $P set-alloc-hint a x 6
0 -p $P rm a b
1 -p $P rm a
1 -p $P -N ns rm a
1u rm a
0 -p $P put big $T/big
0 -p $P -b 1M get big $F/big
END
cmp "$T/big" "$T/o/big"; "$T/ours" -p ro.o get big - | cmp - "$T/big"; "$T/ours" -p ro.s -b 3M put big - <"$T/big"; rados -p ro.s get big - | cmp - "$T/big"
say "attributes and omap"
table <<'END'
0 -p $P put a $T/hi
0 -p $P setxattr a color red
0 -p $P getxattr a color
0 -p $P setxattr a color
0 -p $P listxattr a
0 -p $P rmxattr a color
1 -p $P getxattr a color
1 -p $P rmxattr nope color
1 -p $P listxattr nope
1u -p $P setxattr a b c d
0 -p $P setomapval a k1 v1
0 -p $P setomapval a k2 --input-file $T/bin
0 -p $P setomapval a --omap-key-file $T/key v
1 -p $P setomapval a k --input-file $T/nothing
0 -p $P getomapval a k1
0 -p $P getomapval a k2
0 -p $P getomapval a k1 -
1 -p $P getomapval a k9
1 -p $P getomapval nope k9
0 -p $P listomapvals a
0 -p $P listomapkeys a
1 -p $P listomapkeys nope
1 -p $P listomapvals nope
0 -p $P rmomapkey a k1
1 -p $P rmomapkey nope k1
0 -p $P setomapheader a head
0 -p $P getomapheader a
0 -p $P getomapheader a -
0 -p $P getomapheader c
1 -p $P getomapheader nope
0 -p $P clearomap a c
1 -p $P clearomap nope
0 -p $P listomapvals a
END
say "locks, watchers"
table <<'END'
0 -p $P lock list a
0 -p $P lock get a l
1 -p $P lock get a l
0 -p $P lock get a m --lock-duration 60 --lock-tag t --lock-cookie c --lock-description 'd d' --lock-type shared
0 -p $P lock list a
0 -p $P lock info a l -f json-pretty
0 -p $P lock info a m
0 -p $P lock info a nope
1 -p $P lock info nope l
1 -p $P lock list nope
1 -p $P lock get a l --lock-type some
1 -p $P lock get a l --lock-duration x
1 -p $P lock break a l client.5
1 -p $P lock break a l x
1u -p $P lock break a l
1u -p $P lock x a l
0 -p $P listwatchers a
1 -p $P listwatchers nope
0 -p $P notify a hi
1 -p $P notify nope hi
1 -p $P watch nope
0 -p $P watch a
END
# Each program's watcher hears the other's notify.
heard() {
  mkfifo "$T/enter"; "$1" -p ro.s watch a <"$T/enter" >"$T/watched" 2>&1 & exec 9>"$T/enter"
  wait_until 20 "nobody watches" sh -c "'$2' -p ro.s listwatchers a | grep -qE '^watcher=127.0.0.1:0/[0-9]+ client.[0-9]+ cookie=[0-9]+$'"
  "$2" -p ro.s notify a hello >"$T/notified"; echo >&9; exec 9>&-; wait $!; rm "$T/enter"
  plain "$T/watched" "$T/notified"
}
theirs=$(heard rados "$T/ours"); same "$(heard "$T/ours" rados)" "$theirs" "watch and notify"; grep -q '^reply client.N cookie N : 9 bytes$' <<<"$theirs"
say "snapshots"
table <<'END'
0 -p $P lssnap
0 -p $P mksnap s1
1 -p $P mksnap s1
0 -p $P put a $T/big
0 -p $P lssnap
0 -p $P listsnaps a
0 -p $P listsnaps a -f json
0 -p $P listsnaps a --pretty-format
1 -p $P listsnaps nope
0 -p $P -s s1 get a -
0 -p $P -S 1 stat a
1 -p $P -s s1 put a $T/hi
0 -p $P rollback a s1
1 -p $P rollback a nope
0 -p $P get a -
1 -p $P rmsnap nope
0 -p $P rmsnap s1
1u -p $P lssnap x
END
say "whole pools"
table <<'END'
0 -p $P -N ns put inside $T/hi
0 -p $P --object-locator lo put loc $T/hi
0 -p $P ls
0 -p $P ls --all
0 -p $P ls --all --default
0 -p $P ls --all -f json
0 -p $P ls --all --format json-pretty --pretty-format
0 -p $P -N ns ls -o $F/ls
0 -p $P --object-locator lo rm loc
1 cppool $P $P
1 cppool $P nope
1 cppool nope $P
0 cppool $P $Q
0 -p $Q ls --all
1 purge $Q
1 purge nope --yes-i-really-really-mean-it
0 purge $Q --yes-i-really-really-mean-it
0 -p $P --object-locator lo put loc $T/hi
0 -p $P setxattr a color red
0 -p $P setomapval a k1 v1
0 -p $P setomapheader a head
0 -p $P export $F/export
0 -p $Q import --dry-run $F/export
0 -p $Q import $F/export
0 -p $Q import --no-overwrite $F/export
0 -p $Q import $F/export
1 -p $Q import --other $F/export
1 -p $Q import $T/hi
1 -p $Q import $T/big
1u -p $Q export a b
0 -p $Q getomapval a k1
0 -p $Q --object-locator lo get loc -
0 list-inconsistent-pg $P
1 list-inconsistent-pg nope
END
cmp "$T/s/ls" "$T/o/ls"; "$T/ours" -p ro.s export - | cmp - "$T/s/export"
PG=$("$LOLIGO" ceph osd map ro.s a -f json | json 'd["pgid"]'); rados --pgid "$PG" ls | grep -qx a; same "$("$T/ours" --pgid "$PG" ls)" "$(rados --pgid "$PG" ls)" "ls of a PG"
figures='list(d), [list(p) for p in d["pools"]], [p["name"] for p in d["pools"]]'
same "$("$T/ours" df -f json | json "$figures")" "$(rados df -f json | json "$figures")" "df as JSON"; same "$("$T/ours" df | tr -s ' 0-9.KMGTi' ' ')" "$(rados df | tr -s ' 0-9.KMGTi' ' ')" "df"
say "bench: each reads what the other wrote"
table <<'END'
1 -p $P bench 1 seq
1 -p $P bench x seq
1u -p $P bench 1 other
1 -p $P bench 1 seq -b 5
1 -p $P bench 1 write -o $F/x
1 -p $P bench 1 write -t 0
1 -p $P cleanup --prefix x
0 -p $P cleanup
END
# Without numbers and the rows of the seconds.
shape() { sed -E 's/[0-9.]+(e[-+][0-9]+)?/N/g; s/ +/ /g' "$1" | grep -v '^ N '; }
rados -p ro.s bench 1 write -b 4096 -O 8192 -t 4 --no-cleanup >"$T/w1" & "$T/ours" -p ro.o bench 1 write -b 4096 -O 8192 -t 4 --no-cleanup >"$T/w2"; wait $!; same "$(shape "$T/w2")" "$(shape "$T/w1")" "bench write"
"$T/ours" -p ro.s bench 1 seq >"$T/r2" & rados -p ro.o bench 1 seq >"$T/r1"; wait $!; same "$(shape "$T/r2")" "$(shape "$T/r1")" "bench seq"
"$T/ours" -p ro.s bench 1 rand -f json | tail -1 | json 'int(d["total_reads_made"]) > 0' | grep -qx True
for p in ro.s ro.o; do "$T/ours" -p $p ls | grep -q benchmark_data; done
"$T/ours" -p ro.s cleanup | grep -qx 'Removed [0-9]* objects'; rados -p ro.o cleanup | grep -qx 'Removed [0-9]* objects'
for p in ro.s ro.o; do same "$(rados -p $p ls | grep benchmark || :)" "" "objects of bench after cleanup"; done
say "what is not here, and the other name"
for absent in "load-gen" "cache-flush a" "--striper ls" "set-redirect a b"; do expect_fail 1 "not in loligo's rados" "$T/ours" -p ro.o $absent; done
mkdir "$T/l"; ln -s "$LOLIGO" "$T/l/rados"; same "$("$T/l/rados" lspools)" "$(rados lspools)" "called as rados"; "$T/ours" -v | grep -q '^ceph version 20.2'
for p in $POOLS; do "$LOLIGO" ceph osd pool rm $p $p --yes-i-really-really-mean-it 2>/dev/null; done
say "ok"
