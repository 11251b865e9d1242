#!/usr/bin/env bash
# Today's aws cli, boto3, s3cmd, rclone, restic and OpenTofu, from conda-forge by micromamba, with s3rc alone.
# loligo-only
# downloads
# limit-seconds: 600
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/s3/lib.sh
. "$(dirname "$0")/lib.sh"

[ -x "$TOOLS/s3-clients/bin/tofu" ] || micromamba create -q -y -p "$TOOLS/s3-clients" -c conda-forge awscli boto3 s3cmd rclone restic opentofu
export PATH=$TOOLS/s3-clients/bin:$PATH HOME=$T
unset AWS_CA_BUNDLE
s3_up
cd "$T" && mkdir -p "tree/a b/ü+%" && head -c 20M /dev/urandom >tree/large && : >tree/empty
for i in $(seq 20); do head -c $((i * i * 100)) /dev/urandom >"tree/a b/ü+%/$i"; done

say "$(aws --version)"
aws s3 mb s3://aws && aws s3 sync --quiet tree s3://aws/in && aws s3 cp --quiet --recursive s3://aws/in s3://aws/copy
aws s3 sync --quiet s3://aws/copy aws && diff -r tree aws
curl -fsS "$(aws s3 presign s3://aws/in/large)" | cmp - tree/large
same "$("$LOLIGO" s3 check --json | json 'd["chunks"]')" 13 "chunks, which the copies share"
aws s3 rb --force s3://aws >/dev/null

say "$(s3cmd --version)"
for version in "" --signature-v2; do
  cmd() { s3cmd -q --no-ssl --host "${AWS_ENDPOINT_URL#*//}" --host-bucket "${AWS_ENDPOINT_URL#*//}" $version "$@"; }
  cmd mb s3://s3cmd && cmd sync tree/ s3://s3cmd/ && rm -rf back && mkdir back && cmd sync s3://s3cmd/ back/ && diff -r tree back
  cmd info s3://s3cmd/large && cmd rb --recursive s3://s3cmd
done

say "$(rclone version | head -n 1)"
export RCLONE_CONFIG_S3_TYPE=s3 RCLONE_CONFIG_S3_PROVIDER=Ceph RCLONE_CONFIG_S3_ENV_AUTH=true RCLONE_CONFIG_S3_ENDPOINT=$AWS_ENDPOINT_URL
rclone -q sync --s3-upload-cutoff 5M tree s3:rclone && rclone -q check tree s3:rclone && rclone -q check --download tree s3:rclone
rclone -q sync s3:rclone s3:second && rm "tree/a b/ü+%/1" && rclone -q sync tree s3:second && rclone -q check tree s3:second
rclone -q purge s3:rclone && rclone -q purge s3:second

say "$(restic version)"
export RESTIC_REPOSITORY=s3:$AWS_ENDPOINT_URL/restic RESTIC_PASSWORD=password
restic -q init && restic -q backup tree && head -c 5M /dev/urandom >tree/large && restic -q backup tree
restic -q forget --keep-last 1 --prune && restic -q check --read-data && restic -q restore latest --target restored
diff -r tree restored/tree

say "$(tofu version | head -n 1)"
aws s3 mb s3://state && mkdir tofu && cd tofu
cat >main.tf <<'END'
terraform {
  backend "s3" {
    bucket                      = "state"
    key                         = "site.tfstate"
    use_lockfile                = true
    use_path_style              = true
    skip_credentials_validation = true
    skip_requesting_account_id  = true
  }
}
resource "terraform_data" "one" { input = "first" }
END
tofu init -no-color >/dev/null && tofu apply -no-color -auto-approve >/dev/null && tofu plan -no-color -detailed-exitcode >/dev/null
aws s3 cp s3://state/site.tfstate - | grep -q first
echo '{"ID": "another"}' | aws s3 cp - s3://state/site.tfstate.tflock
expect_fail 1 'Error acquiring the state lock' tofu apply -no-color -auto-approve
tofu force-unlock -force another >/dev/null && tofu destroy -no-color -auto-approve >/dev/null

python "$HERE/boto.py"
s3_is_clean
say ok
