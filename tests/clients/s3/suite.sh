#!/usr/bin/env bash
# Ceph's s3-tests. Exactly the cases of suite-failures.txt may fail. S3_TESTS names a local copy of its repository.
# loligo-only
# downloads
# limit-seconds: 1500
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"
COMMIT=8f0ae7b PASSES_MIN=480 SHARES=3 SECRET=a0secret0for0the0suite
LEFT_OUT='lifecycle_expiration or lifecycle_transition or cloud_transition or cloud_restore or bucket_logging or fails_on_rgw'

git clone -q --no-checkout "${S3_TESTS:-https://github.com/ceph/s3-tests}" "$T/suite" || die "set S3_TESTS to a copy of ceph/s3-tests"
cd "$T/suite" && git checkout -q $COMMIT
PYTHON=$TOOLS/python/s3-tests/bin/python
if [ ! -x "$PYTHON" ]; then
  python3 -m venv "$TOOLS/python/s3-tests"
  "$PYTHON" -m pip install -q -r requirements.txt pytest-timeout
fi
s3_up

# section NAME UID [TENANT]
section() {
  [ "$2" = none ] || "$LOLIGO" radosgw-admin user create --uid "$2" --tenant "${3:-}" --display-name "$2" \
    --email "$2@example.com" --access-key "$2" --secret $SECRET >/dev/null
  printf '%s\n' "[$1]" "user_id = ${3:+$3\$}$2" "display_name = $2" "email = $2@example.com" "access_key = $2" \
    "secret_key = $SECRET" "tenant = ${3:-}" "api_name = default"
}
for ((i = 0; i < SHARES; i++)); do {
  printf '%s\n' '[DEFAULT]' 'host = 127.0.0.1' "port = ${AWS_ENDPOINT_URL##*:}" 'is_secure = False' '[fixtures]' 'bucket prefix = t-{random}-'
  section 's3 main' "main$i"; section 's3 alt' "alt$i"; section 's3 tenant' "tenant$i" testx
  section iam none; section 'iam root' none; section 'iam alt root' none
} >"$T/$i.conf"; done

pytest() { S3TEST_CONF=$T/$1.conf "$PYTHON" -m pytest -p no:cacheprovider "${@:2}"; }
pytest 0 --collect-only -q -m "not ($LEFT_OUT)" s3tests/functional/test_s3.py | grep '^s3tests/.*::' >"$T/cases"
say "$(wc -l <"$T/cases") cases"
for ((i = 0; i < SHARES; i++)); do
  awk "NR % $SHARES == $i" "$T/cases" >"$T/$i.cases"
  # `multipart_get_part` copies over 100 GB in its own memory.
  pytest "$i" -v --tb=line --timeout 600 "@$T/$i.cases" >"$T/$i.log" 2>&1 &
done
wait
# A case whose cleanup fails is printed twice.
cat "$T"/?.log | sed -nE 's/^s3tests[^:]*::test_(\S+) ([A-Z]+) .*/\1 \2/p' | awk '!seen[$1]++' >"$T/results"
same "$(wc -l <"$T/results")" "$(wc -l <"$T/cases")" "cases that ran"
cut -d' ' -f2 "$T/results" | sort | uniq -c
awk '$2 != "PASSED" { print $1 }' "$T/results" | sort >"$T/others"
grep -v '^#\|^$' "$HERE/suite-failures.txt" | sort | diff - "$T/others" || die "other cases fail than suite-failures.txt has"
[ "$(grep -c PASSED "$T/results")" -ge $PASSES_MIN ] || die "fewer than $PASSES_MIN cases pass"
s3_is_clean
say ok
