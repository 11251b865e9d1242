#!/usr/bin/env bash
# `loligo rbd` beside stock's `rbd`: the same command lines, the same output, messages and exit codes, and images that each can use when the other made them.
# loligo-only
. "$(dirname "$0")/lib.sh"
P=rbo$$; ceph osd pool create $P 8 >/dev/null 2>&1; ceph osd pool create $P.d 8 >/dev/null 2>&1; rbd pool init $P; export CEPH_ARGS="--rbd_default_pool=$P"
mkdir "$T/bin"; ln -s "$LOLIGO" "$T/bin/rbd"; ours() { "$T/bin/rbd" "$@"; }
cd "$T"
# run WHO program args...: stdout, messages and exit code into WHO.*. Progress and librbd's log are no messages, and % in a word is WHO: images of its own.
run() {
  local who=$1 rc=0; shift; timeout 60 "${@//%/$who}" >"$who.out" 2>"$who.said" </dev/null || rc=$?
  # (Stock's `du` fails an assertion of its own now and then.)
  [ $rc != 134 ] || { rc=0; timeout 60 "${@//%/$who}" >"$who.out" 2>"$who.said" </dev/null || rc=$?; }
  echo $rc >"$who.rc"
  tr '\r' '\n' <"$who.said" | sed -zE 's/20[0-9]{2}-[0-9]{2}-[0-9]{2}T[^\n]*\n\n?//g' | grep -av '% complete\.\.\.$\|^$' | sed "${mask:+s/$who/$mask/g;} s/: [0-9]*% complete...failed/: failed/" >"$who.err" || :
}
# The tables: an exit code, and a command line that both programs get. Both must end so and say the same. `each` is for commands that change something: output is not compared.
table() {
  local compare=$1 code line words mask=; [ "$1" = all ] || mask=WHO
  while read -r code line; do
    eval "words=($line)"; run them rbd "${words[@]}" & run ours "$T/bin/rbd" "${words[@]}"; wait
    same "$(cat them.rc) $(cat ours.rc)" "$code $code" "exit codes of stock's and our rbd $line: $(cat them.err ours.err)"
    cmp -s them.err ours.err || die "messages of rbd $line: $(diff them.err ours.err | head -20)"
    [ "$compare" = each ] || cmp -s them.out ours.out || die "output of rbd $line: $(diff them.out ours.out | head -20)"
  done
}

head -c 5000001 /dev/urandom >file; truncate -s 8M file
say "making images"
table each <<'END'
0 create %1 --size 10M
0 create %2 --size 10 --stripe-unit 64K --stripe-count 4 --data-pool $P.d
0 create %3 --size 1G --object-size 8M --image-feature layering,exclusive-lock
0 create %4 -s 5M --image-shared
17 create %1 --size 10M
0 import file %
17 import file %
0 image-meta set % key 'a "value" <b>'
0 snap create %@s1
17 snap create %@s1
0 bench --io-type write --io-size 64K --io-total 1M %
0 snap create %@s2
0 snap protect %@s1
16 snap protect %@s1
0 clone %@s1 %c
17 clone %@s1 %c
22 clone %@s2 %d
0 snap create %c@c1
0 bench --io-type write --io-size 4K --io-total 64K %c
0 feature disable %1 object-map
0 feature enable %1 fast-diff
22 feature enable %1 object-map
0 object-map rebuild %1
0 snap limit set %1 --limit 1
0 snap create %1@a
122 snap create %1@b
0 lock add %1 me
16 lock add %1 me
0 group create %g
0 group image add %g %
0 group snap create %g@gs
0 trash mv %4
END
say "showing them"
# Each program shows the images of both.
for who in ours them; do sed "s/%/$who/g" <<'END'
0 info %
0 info % --format json
0 info %@s1 --format xml --pretty-format
0 info %c --format json --pretty-format
0 info %1
0 info %2
0 info %3 --format xml
0 snap ls %
0 snap ls % --all --format json
0 snap ls % --all
0 diff %
0 diff % --from-snap s1
0 diff % --from-snap s1 --whole-object --format json
0 diff %c
0 children %@s1 --format json
0 lock ls %1
0 lock ls %1 --format json
0 image-meta ls %
0 image-meta ls % --format xml
0 group image ls %g
0 group snap ls %g --format json
0 object-map check %
0 object-map check %@s1
0 object-map check %c
30 object-map check %1
30 snap create %1@locked
END
done >both; cat - both <<'END' | table all
0 ls
0 ls --format json
0 ls -l
0 ls -l --format json
0 ls -l --format xml --pretty-format
0 du
0 du --format json
0 du --exact --merge-snapshots
0 trash ls -l
0 trash ls --format json
0 pool stats
0 pool stats --format json
0 group ls
0 namespace ls
0 status ours
0 status ours --format json
END
say "their bytes"
for i in ours ours@s1 ours@s2 oursc oursc@c1 ours2 them them@s1 them@s2 themc themc@c1 them2; do
  same "$(ours export --no-progress $i - | stdin_sum $i)" "$(rbd export --no-progress $i - 2>/dev/null | stdin_sum $i)" "export of $i"
done
rbd export-diff --no-progress them@s1 d1 2>/dev/null; ours export-diff --no-progress them@s1 o1; cmp d1 o1
rbd export-diff --no-progress --from-snap s1 them@s2 d2 2>/dev/null; ours export-diff --no-progress --from-snap s1 them@s2 o2; cmp d2 o2
rbd merge-diff --no-progress d1 d2 d3 2>/dev/null; ours merge-diff --no-progress d1 d2 o3; cmp d3 o3
# (With a group's snapshot stock's cannot export them all.)
ours group snap rm themg@gs; rbd group snap rm oursg@gs 2>/dev/null
rbd export --no-progress --export-format 2 them d4 2>/dev/null; ours export --no-progress --export-format 2 them o4; cmp d4 o4
S="$(rbd_sum them) $(rbd_sum them@s1) $(rbd_sum them@s2)"; sums() { echo "$(rbd_sum "$1") $(rbd_sum "$1@s1") $(rbd_sum "$1@s2")"; }
ours import --no-progress --export-format 2 d4 i1; same "$(sums i1)" "$S" "import of an image with snapshots"
ours deep cp --no-progress them i2; same "$(sums i2)" "$S" "deep cp"; ours cp --no-progress them@s1 i3; same "$(rbd_sum i3)" "$(rbd_sum them@s1)" "cp"
ours deep cp --no-progress themc i4; same "$(rbd_sum i4) $(rbd_sum i4@c1)" "$(rbd_sum themc) $(rbd_sum themc@c1)" "deep cp of a clone"; rbd info i4 | grep -q "parent: $P/them@s1"
ours create i5 --size 1; ours import-diff --no-progress d1 i5; cat d2 | ours import-diff --no-progress - i5; same "$(rbd_sum i5)" "$(rbd_sum them@s2)" "import-diff"
for i in i1 i2 i3 i4 i5; do rbd object-map check --no-progress $i 2>&1 | grep 'error' && die "the object map of $i is wrong"; rbd info $i | grep -q 'flags: $' || die "flags of $i: $(rbd info $i)"; done
say "changing and removing what the other made"
"$T/bin/rbd" --no-progress snap rollback them@s1; rbd --no-progress snap rollback ours@s1 2>/dev/null; same "$(rbd_sum them) $(rbd_sum ours)" "$(rbd_sum them@s1) $(rbd_sum ours@s1)" rollback
for i in themc i4; do ours flatten --no-progress $i; done; rbd flatten --no-progress oursc 2>/dev/null; ours snap unprotect them@s1; rbd snap unprotect ours@s1
ours resize --no-progress them --size 5M --allow-shrink; rbd resize --no-progress ours --size 5M --allow-shrink 2>/dev/null
locker() { rbd lock ls "$1" --format json | json 'd[0]["locker"]'; }
ours lock rm them1 me "$(locker them1)"; rbd lock rm ours1 me "$(locker ours1)"; same "$(ours lock ls ours1; rbd lock ls them1)" "" "locks that are left"
ours group rm themg; rbd group rm oursg; ours trash restore "$(ours trash ls | awk '/them4/ {print $1}')"; ours rm --no-progress them4; rbd trash purge --no-progress 2>/dev/null
for i in them themc i1 i2; do ours snap unprotect $i@s1 2>/dev/null || :; ours snap purge --no-progress $i; ours rm --no-progress $i; done
for i in ours oursc; do rbd snap purge --no-progress $i 2>/dev/null; rbd rm --no-progress $i 2>/dev/null; done
say "what is refused"
touch there; table all <<'END'
22 create
22 create b
1 create b --size x
1 create b --size
1 create b --size 1G --image-feature foo
1 create b --size 1G --objct 4M
22 create b@s --size 1
2 create nopool/b --size 1
2 create $P/nons/b --size 1
33 create b --size 1M --object-size 1K
22 create b --size 1M --image-feature object-map
22 create b --size 1M --stripe-unit 4096
2 info nope
22 info
1 info a b
2 info ours3@nope
2 ls nopool
22 ls --pretty-format
1 ls --format yaml
2 rm nope
39 rm ours1
22 resize ours3 --size 1
22 resize ours3
22 resize ours3 --size 1G
22 feature enable ours3
1 feature enable ours3 foo
22 feature disable ours3 layering
22 flatten ours3
2 rename nope x
17 rename ours3 ours1
22 rename ours3 other/x
22 snap create ours3
2 snap rm ours3@nope
2 snap protect ours3@nope
34 snap limit set ours3
2 snap rollback ours3@nope
22 snap rename ours1@a them1@b
2 children ours3@nope
2 du nope
22 export ours3
17 export ours3 there
2 import nofile x
22 import-diff file ours3
22 merge-diff d2 d1 x
2 trash rm nope
2 trash restore nope
2 lock rm ours1 me client.1
22 lock rm ours1 me foo
22 lock add ours1
2 image-meta get ours3 nope
2 image-meta rm ours3 nope
2 group image add nogroup ours3
2 namespace rm $P/nope
22 config pool set $P rbd_cache maybe
2 config image get ours3 rbd_cache
22 config global ls nobody
22 bench ours3
22 bench --io-type write --io-size 2G ours3
END
expect_fail 95 'journal' ours journal info ours3; expect_fail 1 "unknown option 'nonsense'" ours nonsense; ours help snap create | grep -q -- --no-progress
for i in $P $P.d; do ceph osd pool rm $i $i --yes-i-really-really-mean-it >/dev/null 2>&1; done
say ok
