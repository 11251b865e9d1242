#!/usr/bin/env bash
# Ceph's own tests of CephFS against our MDS, or with MDS=stock against stock's. CI does not run them: they are in
# no package.
#
#   tests/cephfs/run.sh SOURCE [PART...]
#
# SOURCE is a tree of Ceph 16.2. A PART is `python`, for test_cephfs.py, or a file below qa/workunits/fs. Without
# one, all run that download nothing. They need python3-cephfs, python3-nose, attr and acl.
# shellcheck source=tests/clients/fs/lib.sh
. "$(dirname "$0")/../clients/fs/lib.sh"
SOURCE=$(realpath "${1:?usage: $0 SOURCE [PART...]}"); shift
UNITS=$SOURCE/qa/workunits/fs
if [ $# = 0 ]; then
  mapfile -t snaps < <(cd "$UNITS" && grep -L -e wget -e 'git clone' snaps/*)
  set -- python "${snaps[@]}" quota/quota.sh misc/{acl,i_complete_vs_rename,layout_vxattrs,rstats,subvolume,xattrs}.sh \
    misc/filelock_{deadlock,interrupt}.py
fi

run_part() {
  if [ "$1" = python ]; then
    timeout 300 /usr/bin/python3 -B -m nose "$SOURCE/src/test/pybind/test_cephfs.py"
  else
    cd "$(mktemp -d "$T/mnt/unit.XXXXXX")" && timeout 300 "$UNITS/$1"
  fi
}

fs_up
mds_start a; await_active a
fs_mount "$T/mnt" --fuse-default-permissions=false --client-acl-type=posix_acl
failed=()
for part in "$@"; do
  if (run_part "$part") >"$T/part.txt" 2>&1; then
    say "$part passes $(grep '^Ran [0-9]* tests' "$T/part.txt")"
  else
    say "$part FAILS"; tail -n 25 "$T/part.txt"; failed+=("$part")
  fi
done
[ ${#failed[@]} = 0 ] || die "${failed[*]}"
say ok
