"""Hosts of Debian 13 get loligo from the signed repository. A guest's TPM keeps a sealed secret wherever the guest goes."""

import os
import subprocess

from cloudlab import SSH, Cloud
from lab import WORK, sh, until

SUITE = "trixie"
TOOLS = "/usr/bin/tpm2 /usr/lib/x86_64-linux-gnu/libtss2-tcti-device.so.0"
TPM = "export TPM2TOOLS_TCTI=device:/dev/tpmrm0; cd /tmp"
SEAL = f"""{TPM}; tpm2 createprimary -Q -G ecc -c primary
    printf opensesame | tpm2 create -Q -C primary -i - -u public -r private
    tpm2 load -Q -C primary -u public -r private -c sealed; tpm2 evictcontrol -Q -c sealed 0x81000001; sync"""
UNSEAL = f"{TPM}; tpm2 unseal -c 0x81000001"


class FromRepository:
    """A lab whose new hosts follow the manual's first steps."""

    def __init__(self, lab):
        self.lab = lab
        sh(f"cp -r {os.environ['REPOSITORY']} {WORK}/shared/apt; rm {WORK}/shared/bin/*")

    def ship_client_lib(self):
        """The package has it."""

    def add(self, *names):
        hosts = self.lab.add(*names)
        source = "deb [signed-by=/etc/apt/keyrings/loligo.gpg] copy:/lab/apt ./"
        for host in hosts:
            host(f"grep -x VERSION_CODENAME={SUITE} /etc/os-release; echo '{source}' >/etc/apt/sources.list")
            assert not host.holds("apt-get -qq update"), "a repository is taken without its key"
            host("cp /lab/apt/loligo.gpg /etc/apt/keyrings; apt-get -qq update")
            host("apt-get -qq install --no-install-recommends loligo")
        return hosts


def story(lab):
    cloud = Cloud(FromRepository(lab), members=1)
    flavor = {"id": "tpm", "name": "tpm", "vcpus": 1, "ram": 256, "disk": 1}
    cloud.api("POST", "/compute/v2.1/flavors", {"flavor": flavor})
    cloud.api("POST", "/compute/v2.1/flavors/tpm/os-extra_specs", {"extra_specs": {"hw:tpm_version": "2.0"}})
    guest = cloud.create("one", "compute1", flavorRef="tpm")
    guest.await_ssh()
    # The guest keeps its own C library and loader: they are of the same Debian as these.
    files = sh(f"ldd {TOOLS} | grep -o '/[^ :]*' | grep -v 'libc.so\\|ld-linux' | sort -u").split()
    packed = subprocess.run(["tar", "-chf", "-", *files], capture_output=True, check=True).stdout
    subprocess.run([*SSH, f"root@{guest.floating}", "tar -xf - -C / && ln /usr/bin/tpm2 /bin"], input=packed, check=True)
    guest(SEAL)

    def arrives(host, status="ACTIVE"):
        def is_there():
            server = guest.show()
            assert server["status"] != "ERROR", server.get("fault")
            return (server["OS-EXT-SRV-ATTR:host"], server["status"], server["OS-EXT-STS:task_state"]) == (host, status, None)

        until(f"the server is {status} on {host}", is_there, 300)
        guest.await_ssh()
        assert guest(UNSEAL) == "opensesame"
        guest.qemu().check_disks(lambda: guest("date >/root/arrived; sync"))

    print("  it moves live", flush=True)
    boot = guest.boot_id()
    guest.action({"os-migrateLive": {"host": "compute2", "block_migration": False}})
    arrives("compute2")
    assert guest.boot_id() == boot

    print("  it moves cold", flush=True)
    guest.action({"migrate": None})
    arrives("compute1", "VERIFY_RESIZE")
    guest.action({"confirmResize": None})
    arrives("compute1")

    print("  its host fails", flush=True)
    cloud.hosts["compute1"].cut_power()
    arrives("compute2")
