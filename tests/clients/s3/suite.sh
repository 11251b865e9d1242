#!/usr/bin/env bash
# Ceph's s3-tests. Exactly the cases of suite-failures.txt may fail. S3_TESTS names a local copy of its repository,
# and S3_GROUPS some of the groups s3, sts, iam, sns and website. The last is a job of its own, so not a default.
# loligo-only
# downloads
# limit-seconds: 1800
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"
COMMIT=8f0ae7b
SHARES=3 SECRET=a0secret0for0the0suite
declare -A PASSES_MIN=([s3]=608 [sts]=16 [iam]=59 [sns]=4)
LEFT_OUT='lifecycle_expiration or lifecycle_transition or cloud_transition or cloud_restore or bucket_logging or fails_on_rgw'
# It sleeps for 15 minutes. The tests of s3-sim let sessions expire on a simulated clock.
TOO_SLOW=test_assume_role_creds_expiry
ISSUER=http://localhost:8080/auth/realms/suite
STS_ACCOUNT=300000000000

git clone -q --no-checkout "${S3_TESTS:-https://github.com/ceph/s3-tests}" "$T/suite" || die "set S3_TESTS to a copy of ceph/s3-tests"
cd "$T/suite" && git checkout -q $COMMIT
PYTHON=$TOOLS/python/s3-tests/bin/python
if [ ! -x "$PYTHON" ]; then
  python3 -m venv "$TOOLS/python/s3-tests"
  "$PYTHON" -m pip install -q -r requirements.txt pytest-timeout
fi
s3_up

# The issuers that the cases name get stored keys, so they are never contacted.
TOKEN=$(python3 -m harness.s3_issuer "$T" '{"iss": "'$ISSUER'", "sub": "subject", "aud": "audience", "azp": "party"}')
for issuer in $ISSUER http://s3-tests/example.com; do
  "$LOLIGO" s3 oidc allow "$issuer" --keys "$T/keys.json" >/dev/null
done

# section NAME UID [TENANT]
section() {
  "$LOLIGO" radosgw-admin user create --uid "$2" --tenant "${3:-}" --display-name "$2" \
    --email "$2@example.com" --access-key "$2" --secret $SECRET >/dev/null
  printf '%s\n' "[$1]" "user_id = ${3:+$3\$}$2" "display_name = $2" "email = $2@example.com" "access_key = $2" \
    "secret_key = $SECRET" "tenant = ${3:-}" "api_name = default"
}
for ((i = 0; i < SHARES; i++)); do {
  printf '%s\n' '[DEFAULT]' 'host = 127.0.0.1' "port = ${AWS_ENDPOINT_URL##*:}" 'is_secure = False' '[fixtures]' 'bucket prefix = t-{random}-'
  printf '%s\n' '[webidentity]' "token = $TOKEN" "user_token = $TOKEN" 'sub = subject' 'aud = audience' 'azp = party' \
    'KC_REALM = suite' "thumbprint = $(printf '%040d' 0)"
  section 's3 main' "main$i"; section 's3 alt' "alt$i"; section 's3 tenant' "tenant$i" testx
  section 'iam root' "10000000000$i"; section 'iam alt root' "20000000000$i"; section iam $((STS_ACCOUNT + i))
} >"$T/$i.conf"; done

pytest() { S3TEST_CONF=$T/$1.conf "$PYTHON" -m pytest -p no:cacheprovider -p suite_plugin "${@:2}"; }

# run_group GROUP FILE SHARES: notes a group whose failures are not those under [GROUP] in suite-failures.txt.
run_group() {
  local out=$T/$1 pids=()
  mkdir "$out"
  pytest 0 --collect-only -q -m "not ($LEFT_OUT)" -k "not $TOO_SLOW" "s3tests/functional/$2" | grep '^s3tests/.*::' >"$out/cases"
  say "$1: $(wc -l <"$out/cases") cases"
  for ((i = 0; i < $3; i++)); do
    awk "NR % $3 == $i" "$out/cases" >"$out/$i.cases"
    COLUMNS=300 pytest "$i" -v --tb=line --timeout 600 "@$out/$i.cases" >"$out/$i.log" 2>&1 &
    pids+=($!)
  done
  wait "${pids[@]}" || :

  # A case whose cleanup fails is printed twice.
  cat "$out"/?.log | sed -nE 's/^s3tests[^:]*::test_(\S+) ([A-Z]+) .*/\1 \2/p' | awk '!seen[$1]++' >"$out/results"
  same "$(wc -l <"$out/results")" "$(wc -l <"$out/cases")" "cases that ran"
  cut -d' ' -f2 "$out/results" | sort | uniq -c

  awk '$2 != "PASSED" { print $1 }' "$out/results" | sort >"$out/others"
  awk -v wanted="[$1]" '/^\[/ { group = $0 } group == wanted && /^[^[#]/' "$HERE/suite-failures.txt" | sort >"$out/expected"
  if ! diff "$out/expected" "$out/others" || [ "$(grep -c PASSED "$out/results")" -lt "${PASSES_MIN[$1]}" ]; then
    grep -h '^FAILED\|^ERROR' "$out"/?.log || :
    WRONG+=" $1"
  fi
}

WRONG=
for group in ${S3_GROUPS:-s3 sts iam sns}; do
  case $group in
    s3) run_group s3 test_s3.py $SHARES ;;
    iam | sns) run_group "$group" "test_$group.py" 1 ;;
    sts)
      # These cases are older than RADOS Gateway's accounts, and spell out ARNs without one. Ours are as AWS's.
      sed -i "s|iam:::role/|iam::$STS_ACCOUNT:role/|; s|iam:::assumed-role/|sts::$STS_ACCOUNT:assumed-role/|" s3tests/functional/test_sts.py
      run_group sts test_sts.py 1
      ;;
    website) bash "$HERE/websites.sh" ;;
    *) die "there is no group $group" ;;
  esac
done
[ -z "$WRONG" ] || die "too few cases pass, or others fail than suite-failures.txt has, in:$WRONG"
s3_is_clean
say ok
