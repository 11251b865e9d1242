#!/usr/bin/env bash
# The website cases of Ceph's s3-tests, from the last commit that has them. All must pass.
# S3_TESTS names a local copy of its repository.
# loligo-only
# downloads
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"
COMMIT=cfb361a
CASES=63
# It waits for the head and the body of a response in two packets, and the gateway sends them in one.
LEFT_OUT=test_website_public_bucket_list_pubilc_errordoc

git clone -q --no-checkout "${S3_TESTS:-https://github.com/ceph/s3-tests}" "$T/suite" || die "set S3_TESTS to a copy of ceph/s3-tests"
cd "$T/suite" && git checkout -q $COMMIT
PYTHON=$TOOLS/python/s3-websites/bin/python
if [ ! -x "$TOOLS/python/s3-websites/bin/pytest" ]; then
  python3 -m venv "$TOOLS/python/s3-websites"
  "$PYTHON" -m pip install -q boto==2.49.0 lxml munch pytest PyYAML requests
fi
s3_up

cat >"$T/suite.conf" <<END
[s3 main]
host = 127.0.0.1
port = ${AWS_ENDPOINT_URL##*:}
s3website_domain = s3-website.localhost
access_key = $AWS_ACCESS_KEY_ID
secret_key = $AWS_SECRET_ACCESS_KEY
END
S3TEST_CONF=$T/suite.conf "$PYTHON" -m pytest -p no:cacheprovider -p localhost_names -q -rs --tb=short --show-capture=no \
  --disable-warnings -k "not $LEFT_OUT" s3tests/functional/test_s3_website.py | tee "$T/log"
grep -q "^$CASES passed" "$T/log" || die "not all $CASES cases have passed"
s3_is_clean
say ok
