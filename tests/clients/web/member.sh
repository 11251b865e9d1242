#!/usr/bin/env bash
# The web page in Chromium, as a member of a project: see member.py. With LOLIGO_LONG=1 it makes every type of
# resource, and runs axe-core on every page.
# loligo-only
# needs-browser
# limit-seconds: 900
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

fake_cloud_up <<<$'[identity]\npassword_hash_rounds = 4'
"$BROWSER_PYTHON" -B "$HERE/member.py" "$D" "$T"
say ok
