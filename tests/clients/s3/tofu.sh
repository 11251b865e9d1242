#!/usr/bin/env bash
# OpenTofu's AWS provider makes a bucket with lifecycle and policy, a user with a key, and a role. A second plan is empty.
# loligo-only
# downloads
# needs-s3-client
# limit-seconds: 900
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

[ -x "$TOOLS/s3-tofu/bin/tofu" ] || micromamba create -q -y -p "$TOOLS/s3-tofu" -c conda-forge opentofu terraform-provider-aws
tofu() { HOME=$T "$TOOLS/s3-tofu/bin/tofu" "$1" -no-color "${@:2}"; }
unset AWS_CA_BUNDLE
s3_up
export TF_VAR_endpoint=$AWS_ENDPOINT_URL
cd "$T" && cp "$HERE/tofu.tf" .

tofu init -plugin-dir "$TOOLS/s3-tofu/plugins" >/dev/null
tofu apply -auto-approve | grep 'complete'
tofu plan -detailed-exitcode >planned || die "a second plan has work: $(cat planned)"

say "the key has what the three policies give it"
AWS_ACCESS_KEY_ID=$(tofu output -raw access) AWS_SECRET_ACCESS_KEY=$(tofu output -raw secret) /usr/bin/python3 - <<'END'
import os
from harness.s3 import client, refused

app = client(os.environ["AWS_ENDPOINT_URL"])
app.put_object(Bucket="site", Key="logs/one", Body=b"1")
assert app.get_object(Bucket="site", Key="logs/one")["Body"].read() == b"1"
assert app.list_objects_v2(Bucket="site")["KeyCount"] == 1
refused("AccessDenied", app.put_object, Bucket="site", Key="index.html")
END

tofu destroy -auto-approve | tail -n 1
s3_is_clean
say ok
