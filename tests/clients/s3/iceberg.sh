#!/usr/bin/env bash
# pyiceberg writes and reads a table with a session's credentials, and reaches nothing beside its prefix.
# loligo-only
# downloads
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

PYTHON=$TOOLS/python/s3-iceberg/bin/python
if ! "$PYTHON" -c 'import pyiceberg' 2>/dev/null; then
  python3 -m venv "$TOOLS/python/s3-iceberg"
  "$PYTHON" -m pip install -q 'pyiceberg[pyarrow,sql-sqlite]' boto3
fi
s3_up
cd "$T" && "$PYTHON" "$HERE/iceberg.py"
s3_is_clean
say ok
