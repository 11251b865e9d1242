"""Runs docs/cloud/other-services.md in the container of other_services.sh, and then checks what the guide only says."""

import re

import tutorial

SETUP = """
```console
$ ip address add 192.0.2.10/32 dev lo
$ ln -s /opt/tests/clients/cloud/support/warm_openstack.py /usr/local/bin/openstack; openstack --serve >/dev/null 2>&1
$ loligo up --dir /tmp/cloud --osd-size 2G --cloud --fake-hypervisor --fs
...
$ export CEPH_CONF=/tmp/cloud/ceph.conf; . /tmp/cloud/openrc
$ truncate -s 1M tiny.raw; openstack image create --public --disk-format raw --file tiny.raw tiny >/dev/null
```
"""

# The zone `other.test.` is the administrator's, and `mail` is a record of alice's own.
NAMES = """
```console
$ health() { loligo ceph health detail | sed -nE 's/^.WRN. (CLOUD_DNS_[A-Z]*).*/\\1/p; s/^ .*floating IP.: //p' | sort; }
$ named() { alice floating ip create --dns-name $1 --dns-domain $2 -f value -c floating_ip_address public; }
$ lookup() { dig @$ADDRESS +short "$@"; }
$ openstack zone create --email admin@example.com other.test. >/dev/null
$ alice zone create --email alice@example.com shop.test. >/dev/null
$ alice recordset create --type A --record 198.51.100.1 shop.test. mail >/dev/null
$ foreign=$(named www other.test.) taken=$(named mail shop.test.) edited=$(named edited shop.test.)
$ health    # repeat until
CLOUD_DNS_REFUSED
mail.shop.test. is not published: mail.shop.test. already has another A record
www.other.test. is not published: its project has no such zone
$ lookup edited.shop.test | grep -cx $edited    # repeat until
1
$ alice recordset set --record $edited --record 198.51.100.2 shop.test. edited.shop.test. >/dev/null
$ alice floating ip delete $foreign $taken $edited
$ health; lookup -x $edited    # repeat until
$ openstack recordset list --all-projects --type A -f value -c name --sort-column name all
edited.shop.test.
mail.shop.test.
$ lookup mail.shop.test
198.51.100.1
```
"""

# A server's name is published late, by a cloud that was killed in between.
OUTAGE = """
```console
$ alice network create --dns-domain shop.test. app >/dev/null
$ alice subnet create --network app --subnet-range 10.2.0.0/24 app >/dev/null
$ alice router create --external-gateway public app >/dev/null; alice router add subnet app app
$ alice server create --image tiny --flavor m1.tiny --network app --wait db >/dev/null
$ systemctl stop designate-api
$ ip=$(alice floating ip create -f value -c floating_ip_address public); alice server add floating ip db $ip
$ health    # repeat until
CLOUD_DNS_FAILED
db.shop.test. is not published: http://192.0.2.10:9001 does not answer: ...
$ kill -KILL $(cat /tmp/cloud/run/cloud.pid); systemctl start designate-api
$ loligo up --dir /tmp/cloud >/dev/null 2>&1
$ lookup db.shop.test | grep -cx $ip; lookup -x $ip; health    # repeat until
1
db.shop.test.
$ alice server delete --wait db
$ lookup db.shop.test; lookup -x $ip    # repeat until
```
"""

# Designate's `/reverse/floatingips` asks our network service for the caller's addresses.
REVERSE = """
```console
$ id=RegionOne:$(alice floating ip show -f value -c id $ip)
$ alice ptr record set -f value -c ptrdname $id mail.shop.test.
mail.shop.test.
$ lookup -x $ip    # repeat until
mail.shop.test.
$ alice ptr record list -f value -c ptrdname
mail.shop.test.
$ openstack ptr record list -f value
$ alice ptr record unset $id
$ lookup -x $ip    # repeat until
```
"""

guide = (tutorial.PAGES.parent / "cloud/other-services.md").read_text()

# `tutorial` saves a block as a file if its language is TOML.
guide = re.sub(r"^```(sh|yaml)\n(?=# )", "```toml\n", guide, flags=re.M)
page = SETUP + guide + NAMES + OUTAGE + REVERSE
tutorial.run(page.replace("/tmp/cloud", "/srv/cloud"), "/root", "/usr/local/bin", ssh_config="")
