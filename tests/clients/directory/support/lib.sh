# shellcheck shell=bash
# What the scripts about LDAP share. They source ../lib.sh first, and set HERE.
# shellcheck source=tests/clients/cloud/api/lib.sh
. "$HERE/../cloud/api/lib.sh"

unset "${!OS_@}" http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
PATH=$PATH:/usr/sbin
QUICK_HASHES=$'[identity]\npassword_hash_rounds = 4'
export QUICK_HASHES
