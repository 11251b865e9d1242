"""See https_tofu.sh.

usage: https_tofu.py FOLDER TOFU_FOLDER
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from lab_script import say
from o_http import openrc, same

from harness.balancer_lab import BalancerLab, Server
from harness.balancer_tls import SECRETS, Certificate, Client, Load, trusting
from harness.network_lab import make_wire

folder, tools = Path(sys.argv[1]), Path(sys.argv[2])
make_wire()
lab = BalancerLab(str(folder))
lab.add_host(1)
lab.start("h1")
subnet = lab.subnet("10.0.0.0/24")
member = lab.guest("a", "h1", subnet, security_groups=[lab.open_group()])
lab.guest("client", "h1", subnet)
Server("a")

root = Certificate("root")
intermediate = Certificate("intermediate", root, is_ca=True)
www, renewed, shop = (Certificate(f"{name}.example.com", intermediate) for name in ("www", "www", "shop"))
files = {"www.p12": www.pkcs12(), "certificate.pem": shop.pem, "private_key.pem": shop.key_pem}
for name, content in (files | {"intermediates.pem": intermediate.pem}).items():
    (folder / name).write_bytes(content)
shutil.copy(Path(__file__).with_name("https.tf"), folder)


def tofu(command, *arguments):
    variables = {"HOME": str(folder), "TF_VAR_subnet": subnet["id"], "TF_VAR_member": member["ips"][0]}
    environment = os.environ | openrc(folder / "cloud") | variables
    line = [tools / "bin/tofu", command, "-no-color", *arguments]
    done = subprocess.run(line, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True)
    assert done.returncode == 0, f"FAILED: tofu {command}: {done.stdout}"
    return done.stdout


say("a site with two names; a second plan is empty")
tofu("init", "-plugin-dir", tools / "plugins")
tofu("apply", "-auto-approve")
tofu("plan", "-detailed-exitcode")
address = tofu("output", "-raw", "address")
for name, certificate in ("www", www), ("shop", shop):
    client = Client("client", address, 443, f"{name}.example.com", trusting(root))
    same((client.get()[1].split()[0], client.serial), ("a", certificate.serial))

say("a certificate is renewed under load")
(folder / "www.p12").write_bytes(renewed.pkcs12())
with Load("client", address, 443, "www.example.com", trusting(root)) as load:
    load.await_serving(www)
    tofu("apply", "-auto-approve")
    load.await_serving(renewed)

tofu("destroy", "-auto-approve")
same([lab.cloud.ok("GET", SECRETS)["total"], lab.api("GET", "loadbalancers")["loadbalancers"]], [0, []])
say("ok")
