"""One host: `[proxy]` reaches the steward and the cloud, changes and goes. A new folder store is the steward's."""

import subprocess
import sys

from lab import WORK, sh, until, write
from storagelab import APPLY, spread_over_osds, write_file

sys.path.append("tests/clients/steward")

HAS_COMPUTE_HOSTS = False
FILE = """
[hosts.ceph1]
roles = ["mon", "admin", "cloud"]
osds = ["sdb"]

[damping]
after = "5s"

[notify.chat]
webhook_file = "webhook"
ca_file = "inbox.pem"

[stores.nas]
url = "/srv/backups/site"
connections = 4

[schedules.saved]
job = "backup"
when = "daily"
store = "nas"
select = ["records"]
"""
PROXY = """
[proxy]
url = "http://10.77.0.254:3128"
user = "ops"
password_file = "proxy-password"
"""
PASSWORD = "pass-word"


def fetch():
    sh("command -v tinyproxy || apt-get install -y -qq --no-install-recommends tinyproxy-bin")


def processes(host):
    return host("systemctl show -P MainPID loligo-steward@ceph1 loligo-cloud").split()


def count_with(host, text):
    return sum(host.holds(f"grep -qF {text} /proc/{pid}/environ") for pid in processes(host))


def apply(host, text):
    write_file(host, text)
    assert PASSWORD not in host(APPLY)


def story(lab):
    from inbox import Inbox

    inbox = Inbox(WORK, "10.77.0.254")
    write(WORK / "proxy.conf", f'Listen 10.77.0.254\nPort 3128\nBasicAuth ops {PASSWORD}\nLogFile "{WORK}/proxy.log"\n')
    proxy = subprocess.Popen(["tinyproxy", "-d", "-c", WORK / "proxy.conf"])
    [host] = lab.add("ceph1")
    host("mkdir /srv/backups")
    for name, text in {"webhook": inbox.webhook, "inbox.pem": (WORK / "ca.pem").read_text(), "proxy-password": PASSWORD}.items():
        write(host.root / "root/my-cluster" / name, text)
    spread_over_osds(host, size=1)

    apply(host, FILE + PROXY)
    assert count_with(host, "HTTPS_PROXY=") == 2
    host("stat -c '%U %a' /var/lib/loligo/proxy.env", "root 600")
    host("loligo ceph osd set noout")
    until("an alert arrives", lambda: inbox.posts)
    assert f"CONNECT {inbox.hook_address}" in (WORK / "proxy.log").read_text()
    host("loligo ceph osd unset noout")

    host("loligo backup create records --store nas; loligo schedule run saved")
    assert host("find /srv/backups/site ! -user ceph") == ""
    host("loligo backup store add home --url /home/backups --key-file home.key", "cannot write below /home", code=1)

    before = processes(host)
    apply(host, FILE + PROXY)
    assert processes(host) == before
    apply(host, FILE + PROXY + 'no_proxy = [".site.test"]\n')
    assert count_with(host, "NO_PROXY=.site.test") == 2

    apply(host, FILE)
    assert count_with(host, "_PROXY=") == 0 and not host.holds("test -e /var/lib/loligo/proxy.env")
    proxy.kill()
