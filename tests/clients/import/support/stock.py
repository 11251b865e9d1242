"""Debian's OpenStack on a Ceph cluster, as the source of an import.

It needs namespaces of its own for network and mounts: it takes the services' usual ports, lays its folders over
theirs, and its agent makes bridges. Routers exist only in Neutron's database.
"""
import json
import os
import signal
import socket
import subprocess
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PASSWORD, REGION = "secret", "regionOne"
KEYSTONE = "http://127.0.0.1:5000/v3"
# Type, port and path of each service.
CATALOG = {
    "glance": ("image", 9292, ""), "cinder": ("volumev3", 8776, "/v3/%(project_id)s"), "nova": ("compute", 8774, "/v2.1"),
    "placement": ("placement", 8778, ""), "neutron": ("network", 9696, ""),
}
FOLDERS = [f"/{top}/{name}" for top in ["etc", "var/lib"] for name in ["keystone", "glance", "cinder", "nova", "neutron"]]
FOLDERS += ["/etc/placement", "/etc/ceph"]
LIBVIRT_FOLDERS = ["/etc/libvirt", "/run/libvirt", "/var/lib/libvirt", "/var/log/libvirt", "/var/cache/libvirt"]
ML2 = "--config-file /etc/neutron/neutron.conf --config-file /etc/neutron/ml2.ini"
UWSGI = "uwsgi --plugins python3 --master --die-on-term --buffer-size 65535 --disable-logging --add-header Connection:close"
SERVICES = {
    "keystone": f"{UWSGI} --processes 2 --http-socket 127.0.0.1:5000 --wsgi-file /usr/bin/keystone-wsgi-public",
    "placement": f"{UWSGI} --http-socket 127.0.0.1:8778 --wsgi-file /usr/bin/placement-api",
    "glance": "glance-api",
    "neutron": f"neutron-server {ML2}",
    "bridges": f"neutron-linuxbridge-agent {ML2}",
    **{f"cinder-{part}": f"cinder-{part}" for part in ["api", "scheduler", "volume", "backup"]},
    **{f"nova-{part}": f"nova-{part} --config-file /etc/nova/nova.conf" for part in ["api", "conductor", "scheduler", "compute"]},
}
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8"}


def sh(line):
    done = subprocess.run(["sh", "-ec", line], env=ENVIRONMENT, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, f"FAILED: {line}\n{done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done.stdout


def until(what, holds, seconds=400):
    end = time.monotonic() + seconds
    while not (value := holds()):
        assert time.monotonic() < end, f"FAILED: after {seconds} s still not: {what}"
        time.sleep(0.5)
    return value


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Session:
    """A login at a Keystone: stock's, or ours."""

    def __init__(self, url, identity, project=None):
        self.token, self.urls = "", {"identity": url}
        scope = {"scope": {"project": {"name": project, "domain": {"id": "default"}}}} if project else {}
        self.about = self("identity", "/auth/tokens", {"auth": {"identity": identity, **scope}})["token"]
        public = lambda service: next(e["url"] for e in service["endpoints"] if e["interface"] == "public")  # noqa: E731
        self.urls |= {service["type"]: public(service) for service in self.about["catalog"] if service["type"] != "identity"}

    @classmethod
    def of_user(cls, url, name, password, project):
        user = {"name": name, "password": password, "domain": {"id": "default"}}
        return cls(url, {"methods": ["password"], "password": {"user": user}}, project)

    def __call__(self, service, path, body=None, method=None, version=None):
        headers = {"x-auth-token": self.token, "content-type": "application/json"}
        headers |= {"openstack-api-version": version} if version else {}
        request = urllib.request.Request(self.urls[service] + path, body and json.dumps(body).encode(), headers, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=200) as response:
            self.token = response.headers.get("x-subject-token", self.token)
            return json.loads(response.read() or "null")


def login(user):
    return dict(auth_type="password", auth_url=KEYSTONE, username=user, password=PASSWORD, project_name="service",
                user_domain_id="default", project_domain_id="default", region_name=REGION)


def settings(home, secret):
    """Each file's sections."""
    def common(name, **default):
        bus = {"transport_url": "rabbit://guest:guest@127.0.0.1/", "my_ip": "127.0.0.1", "host": "stock"}
        return {
            "DEFAULT": bus | {"state_path": f"/var/lib/{name}"} | default,
            "database": database(name),
            "keystone_authtoken": login(name) | {"www_authenticate_uri": KEYSTONE, "service_token_roles": "admin"},
            "service_user": login(name) | {"send_service_user_token": True},
            "oslo_concurrency": {"lock_path": f"{home}/lock"},
            "oslo_messaging_rabbit": {"heartbeat_in_pthread": False},
        }

    def database(name):
        return {"connection": f"mysql+pymysql://root@localhost/{name}?charset=utf8&unix_socket={home}/mysql.sock"}

    conf, rbd = "/etc/ceph/ceph.conf", {"rbd_user": "cinder", "rbd_secret_uuid": secret}
    return {
        "keystone/keystone.conf": {"database": database("keystone"), "identity": {"password_hash_rounds": 4}},
        "placement/placement.conf": common("placement") | {"placement_database": database("placement")},
        "glance/glance-api.conf": common("glance", bind_host="127.0.0.1", workers=1, show_image_direct_url=True) | {
            "glance_store": dict(stores="rbd", default_store="rbd", rbd_store_pool="images", rbd_store_user="glance",
                                 rbd_store_ceph_conf=conf),
            "paste_deploy": {"flavor": "keystone"},
        },
        "cinder/cinder.conf": common(
            "cinder", osapi_volume_listen="127.0.0.1", osapi_volume_workers=1, enabled_backends="ceph", auth_strategy="keystone",
            glance_api_servers="http://127.0.0.1:9292", backup_driver="cinder.backup.drivers.ceph.CephBackupDriver",
            backup_ceph_user="cinder", backup_ceph_pool="backups", image_conversion_dir=f"{home}/lock",
        ) | {
            "ceph": dict(volume_driver="cinder.volume.drivers.rbd.RBDDriver", volume_backend_name="ceph", rbd_pool="volumes",
                         rbd_ceph_conf=conf, **rbd),
            "nova": login("nova"),
        },
        "nova/nova.conf": common(
            "nova", enabled_apis="osapi_compute", osapi_compute_listen="127.0.0.1", osapi_compute_workers=1, shutdown_timeout=20,
            compute_driver="libvirt.LibvirtDriver", vif_plugging_is_fatal=False, vif_plugging_timeout=0,
            initial_disk_allocation_ratio=20,
        ) | {
            "api_database": database("nova_api"), "conductor": {"workers": 1}, "vnc": {"enabled": False},
            "scheduler": {"workers": 1, "discover_hosts_in_cells_interval": 3},
            "libvirt": dict(virt_type="qemu", cpu_mode="none", images_type="rbd", images_rbd_pool="vms",
                            images_rbd_ceph_conf=conf, **rbd),
            "glance": {"api_servers": "http://127.0.0.1:9292"}, "cinder": login("nova") | {"os_region_name": REGION},
            "neutron": login("neutron"), "placement": login("placement"),
        },
        "neutron/neutron.conf": common(
            "neutron", bind_host="127.0.0.1", core_plugin="ml2", service_plugins="router,qos,trunk", api_workers=1, rpc_workers=0,
            rpc_state_report_workers=0, dhcp_agent_notification=False,
        ) | {"nova": login("nova"), "experimental": {"linuxbridge": True}, "agent": {"root_helper": "env"}},
        "neutron/ml2.ini": {
            "ml2": dict(type_drivers="flat,vlan,vxlan,geneve", tenant_network_types="vxlan", mechanism_drivers="linuxbridge",
                        extension_drivers="port_security,qos"),
            "ml2_type_vxlan": {"vni_ranges": "100:200"}, "ml2_type_vlan": {"network_vlan_ranges": "public"},
            "securitygroup": {"firewall_driver": "noop"}, "linux_bridge": {"physical_interface_mappings": "public:stock1"},
            "vxlan": {"local_ip": "192.0.2.1", "udp_dstport": 8472},
        },
    }


class Stock:
    def __init__(self, home, ceph):
        """`ceph` is a folder with a ceph.conf, and with the keyrings of client.cinder and client.glance."""
        self.home, self.processes, self.secret = home, {}, str(uuid.uuid4())
        for folder in FOLDERS + LIBVIRT_FOLDERS:
            copy = f"cp -a {folder}/. {home}/root{folder}; " * folder.startswith("/etc")
            sh(f"mkdir -p {folder} {home}/root{folder}; {copy}mount --bind {home}/root{folder} {folder}")
        sh(f"""mkdir -p {home}/lock /var/lib/nova/instances; cp {ceph}/ceph.* /etc/ceph
            rm -rf /etc/libvirt/qemu /etc/libvirt/secrets; mount -t sysfs stock /sys
            ip link add stock0 up type veth peer stock1; ip address add 192.0.2.1/24 dev stock0; ip link set stock1 up""")
        for file, sections in settings(home, self.secret).items():
            lines = (f"[{name}]\n" + "".join(f"{k} = {v}\n" for k, v in keys.items()) for name, keys in sections.items())
            Path("/etc", file).write_text("".join(lines))
        qemu = 'user = "root"\ngroup = "root"\nsecurity_driver = "none"\ncgroup_controllers = []\nnamespaces = []\n'
        Path("/etc/libvirt/qemu.conf").write_text(qemu + "remember_owner = 0\n")
        Path("/etc/libvirt/libvirtd.conf").write_text('auth_unix_rw = "none"\nauth_unix_ro = "none"\n')

    def spawn(self, name, line, **variables):
        with open(self.home / f"{name}.log", "a") as log:
            environment = ENVIRONMENT | {"HOME": str(self.home)} | variables
            self.processes[name] = subprocess.Popen(
                line.split(), env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def sql(self, query):
        client = ["mysql", "--no-defaults", "-S", f"{self.home}/mysql.sock", "--batch", "keystone"]
        return subprocess.run(client, input=query, text=True, capture_output=True, check=True).stdout

    def install(self):
        """Databases, the message bus, libvirt and the catalog. Then it starts."""
        home, data = self.home, f"--no-defaults --user=root --datadir={self.home}/mysql"
        self.spawn("epmd", "epmd -address 127.0.0.1")
        self.spawn("rabbit", "/usr/lib/rabbitmq/bin/rabbitmq-server", RABBITMQ_NODENAME="rabbit@localhost",
                   RABBITMQ_MNESIA_BASE=f"{home}/rabbit", RABBITMQ_LOG_BASE=str(home), RABBITMQ_NODE_IP_ADDRESS="127.0.0.1",
                   RABBITMQ_ENABLED_PLUGINS_FILE=f"{home}/plugins", RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="+sbwt none +S 1:1")
        sh(f"mysql_install_db {data} --skip-test-db")
        self.spawn("mysql", f"mariadbd {data} --socket={home}/mysql.sock --skip-networking --character-set-server=utf8mb3 "
                            "--innodb-flush-log-at-trx-commit=0 --max-connections=1000")
        self.spawn("virtlogd", f"virtlogd --pid-file {home}/virtlogd.pid")
        self.spawn("libvirtd", f"libvirtd --pid-file {home}/libvirtd.pid")
        until("MariaDB listens", (home / "mysql.sock").exists)
        names = ["keystone", "nova_api", "nova_cell0", *CATALOG]
        sh(f"mysql --no-defaults -S {home}/mysql.sock -e '{''.join(f'create database {name};' for name in names)}'")
        owner = "--keystone-user root --keystone-group root"
        cell0 = settings(home, "")["nova/nova.conf"]["database"]["connection"].replace("/nova?", "/nova_cell0?")
        schemas = [
            f"neutron-db-manage {ML2} upgrade heads; glance-manage db_sync; placement-manage db sync; cinder-manage db sync",
            f"""keystone-manage db_sync; keystone-manage fernet_setup {owner}; keystone-manage credential_setup {owner}
                keystone-manage bootstrap --bootstrap-password {PASSWORD} --bootstrap-region-id {REGION} \
                    --bootstrap-public-url {KEYSTONE} --bootstrap-internal-url {KEYSTONE}
                nova-manage api_db sync; nova-manage cell_v2 map_cell0 --database_connection '{cell0}'
                nova-manage cell_v2 create_cell; nova-manage db sync""",
        ]
        with ThreadPoolExecutor() as pool:
            list(pool.map(sh, schemas))
        usage = "<usage type='ceph'><name>cinder</name></usage>"
        (home / "secret.xml").write_text(f"<secret><uuid>{self.secret}</uuid>{usage}</secret>")
        sh(f"""virsh secret-define {home}/secret.xml
            key=$(ceph-authtool -p -n client.cinder /etc/ceph/ceph.client.cinder.keyring)
            virsh secret-set-value {self.secret} --base64 "$key" """)
        self.spawn("keystone", SERVICES["keystone"])
        admin = self.admin()
        project = admin("identity", "/projects", {"project": {"name": "service"}})["project"]["id"]
        role = admin("identity", "/roles?name=admin")["roles"][0]["id"]
        for name, (kind, port, path) in CATALOG.items():
            user = admin("identity", "/users", {"user": {"name": name, "password": PASSWORD}})["user"]["id"]
            admin("identity", f"/projects/{project}/users/{user}/roles/{role}", method="PUT")
            service = admin("identity", "/services", {"service": {"name": name, "type": kind}})["service"]["id"]
            for interface in ["public", "internal"]:
                endpoint = dict(service_id=service, interface=interface, region_id=REGION, url=f"http://127.0.0.1:{port}{path}")
                admin("identity", "/endpoints", {"endpoint": endpoint})
        until("RabbitMQ listens", lambda: listens(5672))
        self.start()

    def admin(self):
        until("Keystone listens", lambda: listens(5000))
        return Session.of_user(KEYSTONE, "admin", PASSWORD, "admin")

    def start(self):
        for name in SERVICES.keys() - self.processes.keys():
            self.spawn(name, SERVICES[name])

        def has_started():
            ended = [name for name, process in self.processes.items() if process.poll() is not None]
            assert not ended, f"FAILED: {ended[0]} has ended:\n{(self.home / f'{ended[0]}.log').read_text()[-3000:]}"
            return all(listens(port) for _, port, _ in CATALOG.values())

        until("all services listen", has_started)
        admin = self.admin()
        up = lambda kind: sum(service["state"] == "up" for service in admin(kind, "/os-services")["services"])  # noqa: E731
        until("the workers are up", lambda: has_started() and up("volumev3") == up("compute") == 3)
        until("Nova has its host", lambda: admin("compute", "/os-hypervisors")["hypervisors"])
        until("Neutron has its agent", lambda: admin("network", "/v2.0/agents")["agents"])

    def stop(self, names=SERVICES):
        """The services end. Their databases stay, and guests run on."""
        for name in set(names) & self.processes.keys():
            process = self.processes.pop(name)
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def end(self):
        subprocess.run("for domain in $(virsh list --name); do virsh destroy $domain; done", shell=True, capture_output=True)
        self.stop(list(self.processes))
