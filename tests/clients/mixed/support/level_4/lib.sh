# shellcheck shell=bash
# The saved cluster with the formats of level 4.
# shellcheck source=tests/clients/mixed/support/fixed_folder.sh
. "$(dirname "${BASH_SOURCE[0]}")/../fixed_folder.sh"

up() { "$LOLIGO" up --dir "$D" --steward >/dev/null; }
# level_4 ACTION: see main.py.
level_4() {
  local clients=$SUPPORT/../..
  PYTHONPATH="$SUPPORT:$clients${PYTHONPATH:+:$PYTHONPATH}" /usr/bin/python3 -B "$SUPPORT/level_4/main.py" "$1" "$D"
}
