#!/bin/sh
# udhcpc runs this when it has an address.
[ "$1" = bound ] || exit 0
ifconfig "$interface" "$ip" netmask "$subnet" mtu "${mtu:-1500}"
[ -z "$router" ] || ip route replace default via "${router%% *}"
ip route replace 169.254.169.254 dev "$interface"
for server in $dns; do echo "nameserver $server"; done >/etc/resolv.conf
