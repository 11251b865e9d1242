#!/usr/bin/env bash
# A cluster without a cloud comes back on a new one: S3's users with their keys, buckets, a file system and images.
# loligo-only
# needs-s3-client
# shellcheck source=tests/clients/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/clients/steward/lib.sh
. "$(dirname "$0")/lib.sh"

export AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
store=(--url "$T/store" --key-file "$T/key")
as_ann() { /usr/bin/python3 -c "from harness.sample_buckets import client; s3 = client('$OWN', ('ANN', 'secret-of-ann')); $1"; }

own_cluster --osds 1 --osd-size 8G --steward --s3 --fs
"$LOLIGO" radosgw-admin user create --uid ann --display-name Ann --access-key ANN --secret-key secret-of-ann >/dev/null
"$LOLIGO" ceph fs subvolume create cephfs share
"$LOLIGO" ceph osd pool create disks 4
"$LOLIGO" rbd pool init disks
head -c 3M /dev/urandom >"$T/disk"
"$LOLIGO" rbd import --no-progress "$T/disk" disks/one

say "a schedule finds a bucket that is made after it"
"$LOLIGO" backup store add here "${store[@]}"
expect_fail 1 'storage is for backups' "$LOLIGO" schedule add hourly snapshot storage --when hourly
"$LOLIGO" schedule add nightly backup storage --store here --when "monthly 1 02:30"
as_ann "s3.create_bucket(Bucket='photos'); s3.put_object(Bucket='photos', Key='one', Body=b'a photo')"
"$LOLIGO" schedule run nightly
share=$("$LOLIGO" ceph fs subvolume getpath cephfs share)
"$LOLIGO" down --dir "$OWN" >/dev/null
rm -rf "$OWN"

say "the restore of a cloud names the right command"
expect_fail 1 'backup restore-all' "$LOLIGO" up --dir "$T/cloud" --restore-from "$T/store" --key-file "$T/key"

say "a new cluster gets it all"
own_cluster --osds 1 --osd-size 8G --s3 --fs
"$LOLIGO" backup restore-all "${store[@]}" | tee "$T/restored"
grep -q 'the storage is restored' "$T/restored"
same "$(as_ann "print(s3.get_object(Bucket='photos', Key='one')['Body'].read().decode())")" "a photo" "the object"
same "$("$LOLIGO" ceph fs subvolume getpath cephfs share)" "$share" "the subvolume"
"$LOLIGO" rbd export --no-progress disks/one - | cmp - "$T/disk"
"$LOLIGO" schedule list | grep -q nightly
say ok
