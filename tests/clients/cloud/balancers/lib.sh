# shellcheck shell=bash
# Scripts source ../../lib.sh first.

# in_lab SCRIPT [ARGUMENTS]: runs a script of this folder in namespaces of its own.
in_lab() {
  local here
  here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
  PYTHONPATH=$here/..:$here/../..${PYTHONPATH:+:$PYTHONPATH} unshare --net --pid --kill-child --mount-proc \
    /usr/bin/python3 -B "$here/$1" "$T" "${@:2}" || die "$(find "$T" -name agent.log -exec tail -n 20 {} +)"
}
