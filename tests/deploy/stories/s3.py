"""The role `s3`: two gateways with TLS in a cloud with TLS, a power cut, and a gateway that is taken away."""

import json

from lab import boot, sh, until, write

FILE = """public_network = "10.77.0.0/24"
[s3]
trusted_proxies = ["192.0.2.0/24"]
[s3.limits]
user_size = "1G"
[hosts.ceph1]
roles = ["mon", "admin", "s3"]
osds = ["sdb"]
[hosts.ceph2]
roles = [{second}]
osds = ["sdb"]
[hosts.ceph3]
osds = ["sdb"]
"""


def story(lab):
    ceph1, ceph2, _ = lab.add("ceph1", "ceph2", "ceph3")
    folder = ceph1.root / "root/my-cluster"

    def apply(second):
        write(folder / "cluster.toml", FILE.format(second=second))
        ceph1("loligo deploy apply cluster.toml --yes")

    def curl(options, ca="s3-ca.pem"):
        return sh(f"curl -fsS --noproxy '*' --cacert {folder}/{ca} {options}")

    apply('"cloud", "s3"')
    assert ceph2("stat -c %U /proc/$(systemctl show -P MainPID loligo-s3)") == "loligo-s3"
    assert ceph1("stat -c %a s3-master-key") == "600" and ceph1("cat s3-master-key") == ceph1("loligo s3 master-key")
    assert "--trusted-proxy=192.0.2.0/24" in ceph2("cat /var/lib/loligo/s3.flags")
    assert json.loads(ceph1("loligo s3 limits show --json"))["user_size"] == 1 << 30
    [key] = json.loads(ceph1("loligo radosgw-admin user create --uid one --display-name One"))["keys"]
    signed = f"--aws-sigv4 aws:amz:us-east-1:s3 -u {key['access_key']}:{key['secret_key']}"
    signed += " -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'"
    curl(f"{signed} -X PUT https://10.77.0.1:7480/bucket")
    curl(f"{signed} -X PUT -d hello https://10.77.0.2:7480/bucket/object")
    assert "PutObject" in curl("http://10.77.0.2:9284/metrics")
    until("the journal has the request", lambda: ceph2.holds("journalctl -u loligo-s3 | grep PutObject"))

    user = {"name": "admin", "domain": {"id": "default"}, "password": ceph1(". ./openrc; echo $OS_PASSWORD")}
    scope = {"project": {"name": "admin", "domain": {"id": "default"}}}
    login = json.dumps({"auth": {"identity": {"methods": ["password"], "password": {"user": user}}, "scope": scope}})
    said = curl(f"-i -H 'Content-Type: application/json' -d '{login}' https://10.77.0.2:5000/identity/v3/auth/tokens", "ca.pem")
    [token] = [line.split()[1] for line in said.splitlines() if line.startswith("x-subject-token")]
    [swift] = [service for service in json.loads(said.splitlines()[-1])["token"]["catalog"] if service["type"] == "object-store"]
    curl(f"-X PUT -H 'X-Auth-Token: {token}' {swift['endpoints'][0]['url']}/container")
    # The cloud's page knows the gateways' CA.
    cookie = sh(f"printf %s {token} | basenc --base64url -w0 | tr -d =")
    assert "/dashboard/buckets/container" in curl(f"-b loligo-5000={cookie} https://10.77.0.2:5000/dashboard/buckets", "ca.pem")

    before = ceph1("systemctl show -P MainPID loligo-s3")
    ceph1("loligo s3 replace-master-key new-key")
    apply('"cloud"')
    assert ceph1("cat s3-master-key") == ceph1("cat new-key")
    assert ceph1("systemctl show -P MainPID loligo-s3") == before and not ceph2.holds("systemctl is-active loligo-s3")
    ceph1.cut_power()
    boot(ceph1)
    until("the gateway is back", lambda: ceph1.holds("test -S /var/lib/loligo/s3/s3.asok && systemctl is-active loligo-s3"))
    assert curl(f"{signed} --retry 30 --retry-connrefused https://10.77.0.1:7480/bucket/object") == "hello"
