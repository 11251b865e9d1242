# shellcheck shell=bash
# For scripts that run `up --nfs` in a network of their own. Ganesha resolves its address with AI_ADDRCONFIG, which
# fails while 127.0.0.1 is the only IPv4 address.
ip -4 -oneline address | grep -qvF ' 127.0.0.1/' || ip address add 127.0.0.2/32 dev lo
