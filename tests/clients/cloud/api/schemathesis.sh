#!/usr/bin/env bash
# schemathesis against each service's OpenAPI description: see schemathesis_run.py.
# loligo-only
# needs-python-tools
# limit-seconds: 1500
HERE=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/clients/lib.sh
. "$HERE/../../lib.sh"
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/lib.sh"

fake_cloud_up <"$HERE/cloud.conf"
"$PYTHON_TOOLS/api/bin/python" "$HERE/schemathesis_run.py" "$D" "$@"
say ok
