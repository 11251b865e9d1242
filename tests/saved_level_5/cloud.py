"""What users and the operator leave in the cloud's records, on the fake hosts of `loligo up`."""

import hashlib
import json
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from harness.backups import SERVERS
from harness.cloud import IMAGES, Json
from harness.cluster import loligo
from harness.process import Background, run
from harness.releases import digest, pattern
from harness.wait import wait_for, wait_until
from saved_level_5 import cloud_rows
from saved_level_5.site import FOLDER, NETWORK, VOLUME_3_55, Site, command, xattrs

# As in the options of `record-level-5.sh`.
PORT = 18080
URL = f"http://127.0.0.1:{PORT}"

HOST = "saved"
IDENTITY = "/identity/v3"
LBAAS = "/load-balancer/v2/lbaas"
TOTP_SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
DOWNLOAD = pattern("download", 8192)
ISO = bytes(32768) + b"\x01CD001\x01" + bytes(32761)
IMPORTED = {100: "imported", 101: "moved"}
HOTPLUG = {"hw:hotplug_max_memory_mb": "1024"}


class Outside(BaseHTTPRequestHandler):
    """The source of an image, and a provider of single sign-on that confirms every token."""

    def do_GET(self) -> None:
        provider = {"issuer": URL, "introspection_endpoint": f"{URL}/token", "userinfo_endpoint": f"{URL}/user"}
        user = {"sub": "7", "preferred_username": "sue"}
        self.answer(DOWNLOAD if self.path == "/image" else json.dumps(user if self.path == "/user" else provider).encode())

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.answer(json.dumps({"active": True, "client_id": "cloud"}).encode())

    def answer(self, body: bytes) -> None:
        self.send_response_only(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Cloud:
    def __init__(self, site: Site) -> None:
        self.site = site

    def fill_backends(self) -> None:
        site = self.site
        site.other.up("--osds 1 --osd-size 256M")
        site.other.create_pool("volumes", pgs=1)
        keyring = site.other.dir / "guests.keyring"
        keyring.write_text(site.other.ceph("auth get-or-create client.guests mon", "profile rbd", "osd", "profile rbd"))
        command("cloud backend add other --pool volumes --user guests --keyring", keyring, "--ceph-conf", site.other.conf)

        [cinder] = site.cluster.query("auth get client.cinder")
        caps = cinder["caps"] | {"osd": cinder["caps"]["osd"] + ", profile rbd pool=fast, profile rbd pool=full"}
        site.cluster.ceph("auth caps client.cinder", *(word for pair in caps.items() for word in pair))
        # The cloud's session has the former caps.
        site.cluster.kill("cloud")
        site.cluster.up("--steward")

        for name in ["fast", "full"]:
            site.cluster.create_pool(name, pgs=1)
            command("cloud backend add", name, "--pool", name)

        for name in ["ceph", "other", "fast", "full"]:
            volume_type = {"name": name, "extra_specs": {"volume_backend_name": name}}
            site.admin.ok("POST", f"/volume/v3/{site.admin.project}/types", {"volume_type": volume_type})

    def fill_users(self) -> None:
        admin = self.site.admin
        sign_on = f"{IDENTITY}/OS-FEDERATION/identity_providers/staff/protocols/openid/auth"
        admin.ok("POST", sign_on, headers={"authorization": "Bearer saved"})

        rules = {"multi_factor_auth_enabled": True, "multi_factor_auth_rules": [["totp"]]}
        user = self.site.make(IDENTITY, "user", name="tom", options=rules)
        self.site.make(IDENTITY, "credential", user_id=user, type="totp", blob=TOTP_SECRET)
        passcode = run("oathtool --totp --base32", TOTP_SECRET).strip()
        identity = {"methods": ["totp"], "totp": {"user": {"id": user, "passcode": passcode}}}
        admin.ok("POST", f"{IDENTITY}/auth/tokens", {"auth": {"identity": identity}})

    def fill_images(self) -> None:
        site = self.site
        image = site.admin.ok("POST", IMAGES, {"name": "plain", "disk_format": "raw", "container_format": "bare"})["id"]
        method = {"name": "web-download", "uri": f"{URL}/image", "loligo:checksum": hashlib.sha256(DOWNLOAD).hexdigest()}
        site.admin.ok("POST", f"{IMAGES}/{image}/import", {"method": method})
        site.admin.until("image", "plain", "active")
        site.add_image("setup", ISO, "iso")

    def fill_rebalancing(self) -> None:
        site = self.site
        site.add_flavor("large", ram=1024)
        for name in ["one", "two"]:
            site.add_server(name, HOST, "large")

        wait_until("a plan", lambda: json.loads(command("cloud rebalance plan --json"))["moves"])
        command("cloud rebalance enable --threshold 15")
        command("cloud rebalance disable")
        command("cloud rebalance apply")
        command("cloud host overcommit", HOST, "--cpu-allocation-ratio", "8", "--ram-allocation-ratio", "1.5")

    def fill_servers(self) -> None:
        site = self.site
        site.add_flavor("least")
        cds = {"loligo:cds": [{"image_id": site.id_of("image", "setup")}, {}]}
        first = site.add_server("with-cds", HOST, **cds)

        suspended = site.add_server("suspended", HOST, hints={"same_host": [first]})
        site.admin.act(suspended, "suspend", "SUSPENDED")

        site.add_flavor("small", ram=256, specs=HOTPLUG)
        site.add_flavor("grown", ram=512, specs=HOTPLUG)
        site.act_on_server(site.add_server("resized", HOST, "small"), "resize", flavorRef="grown")
        site.admin.until("server", "resized", "VERIFY_RESIZE")

    def fill_transfer(self) -> None:
        site = self.site
        volume = site.add_volume("offered", imageRef=site.id_of("image", "plain"))
        site.add_snapshot("bootable", volume)

        transfers = f"/volume/v3/{site.admin.project}/volume-transfers"
        transfer = site.admin.ok("POST", transfers, {"transfer": {"volume_id": volume}}, VOLUME_3_55)["transfer"]
        (FOLDER / "transfer.json").write_text(json.dumps(transfer))

    def fill_imports(self, scratch: Path) -> None:
        """Their images keep Proxmox's names, so they are tagged. The servers go, and the volumes stay."""
        site = self.site
        for number, name in IMPORTED.items():
            loligo(f"rbd create volumes/vm-{number}-disk-0 --size 1G")
            lines = [f"name: {name}", f"smbios1: uuid={uuid.uuid4()}", "scsihw: virtio-scsi-single", "boot: order=scsi0"]
            conf = scratch / f"{number}.conf"
            conf.write_text("\n".join([*lines, f"scsi0: ceph:vm-{number}-disk-0,size=1G"]))
            for step in f"proxmox {conf} --project {site.admin.project}", f"hand-over --server {name}", "commit":
                loligo(f"import {step} --openrc", FOLDER / "openrc")

            server = site.admin.find("server", name)
            [volume] = [attached["id"] for attached in server["os-extended-volumes:volumes_attached"]]
            site.admin.ok("DELETE", f"{SERVERS}/{server['id']}")
            site.admin.until("volume", volume, "available")
            site.admin.ok("PUT", f"{site.admin.paths['volume']}/{volume}", {"volume": {"name": name}})

        def tagged() -> int:
            return sum(row.get("is_tagged", False) for row in cloud_rows.present().values())

        wait_for("the tags", tagged, len(IMPORTED))

    def fill_balancer(self) -> None:
        site = self.site
        network = site.make(NETWORK, "network", name="saved")
        subnet = site.make(NETWORK, "subnet", network_id=network, ip_version=4, cidr="10.8.0.0/24")
        balancer = site.make(LBAAS, "loadbalancer", vip_subnet_id=subnet)

        def status() -> str:
            return site.admin.ok("GET", f"{LBAAS}/loadbalancers/{balancer}")["loadbalancer"]["provisioning_status"]

        wait_for("the balancer", status, "ACTIVE")
        headers = {"X-Forwarded-For": "True"}
        site.make(LBAAS, "listener", loadbalancer_id=balancer, protocol="HTTP", protocol_port=80, insert_headers=headers)

    def fill(self, background: Background) -> None:
        with ThreadingHTTPServer(("127.0.0.1", PORT), Outside) as outside:
            threading.Thread(target=outside.serve_forever, daemon=True).start()
            self.fill_users()
            self.fill_images()
            outside.shutdown()

        unlimited = {"quota_set": {"instances": -1, "cores": -1}}
        self.site.admin.ok("PUT", f"/compute/v2.1/os-quota-sets/{self.site.admin.project}", unlimited)
        unlimited = {"quota_set": {"volumes": -1}}
        self.site.admin.ok("PUT", f"/volume/v3/{self.site.admin.project}/os-quota-sets/{self.site.admin.project}", unlimited)

        self.fill_imports(background.folder)
        self.fill_backends()
        self.fill_rebalancing()
        self.fill_servers()
        self.fill_transfer()
        self.fill_balancer()

    def owner_records(self) -> list[str]:
        """The pools that have one for their own clients."""
        [name] = [name for name in loligo("rados -p images ls").split() if name.startswith("loligo_cloud.")]
        return [pool for pool in ["vms", "volumes"] if "owner" in xattrs(pool, name, "-N", "loligo")]

    def show(self) -> Json:
        site = self.site
        [listener] = site.admin.ok("GET", f"{LBAAS}/listeners")["listeners"]
        return {
            "download": digest(site.admin.ok("GET", f"{IMAGES}/{site.id_of('image', 'plain')}/file")),
            "cds": site.admin.ok("GET", f"/compute/servers/{site.id_of('server', 'with-cds')}/hardware"),
            "ratios": json.loads(command("cloud host overcommit --json", HOST)),
            "headers": listener["insert_headers"],
            "owner records": self.owner_records(),
            "tag": loligo("rbd image-meta get", "volumes/vm-100-disk-0", "loligo.volume_id"),
        }

    def use(self, background: Background) -> None:
        site = self.site
        assert "threshold is 15" in command("cloud rebalance plan")
        site.admin.act(site.id_of("server", "suspended"), "resume", "ACTIVE")

        site.admin.ok("POST", f"{SERVERS}/{site.id_of('server', 'resized')}/action", {"confirmResize": None})
        assert site.admin.until("server", "resized", "ACTIVE")["flavor"]["ram"] == 512

        transfer = json.loads((FOLDER / "transfer.json").read_text())
        ann = site.admin.new_member("ann")
        accept = f"/volume/v3/{ann.project}/volume-transfers/{transfer['id']}/accept"
        ann.ok("POST", accept, {"accept": {"auth_key": transfer["auth_key"]}}, VOLUME_3_55)
        ann.until("volume", "offered", "available")
