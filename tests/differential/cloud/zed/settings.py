"""The configuration of stock's services. No option here changes a policy or a default quota."""

from pathlib import Path

# In the order of their start.
SERVICES = ["keystone", "placement", "glance", "neutron", "cinder", "nova"]
PORTS = {daemon: 25100 + index for index, daemon in enumerate([*SERVICES, "mariadb", "memcached"])}
CATALOG = {
    "placement": ("placement", ""),
    "glance": ("image", ""),
    "neutron": ("network", ""),
    "cinder": ("volumev3", "/v3/%(project_id)s"),
    "nova": ("compute", "/v2.1"),
}
MEMCACHED = f"127.0.0.1:{PORTS['memcached']}"
PASSWORD = "secret"
REGION = "RegionOne"
HOST = "stock-host"

# No service reports itself, so none may count as down.
FOREVER = 10**9


def url(service: str) -> str:
    return f"http://127.0.0.1:{PORTS[service]}"


def database(name: str) -> str:
    return f"mysql+mysqldb://root@127.0.0.1:{PORTS['mariadb']}/{name}?charset=utf8"


LOGIN = {
    "auth_type": "password",
    "auth_url": f"{url('keystone')}/v3",
    "username": "service",
    "password": PASSWORD,
    "project_name": "service",
    "user_domain_id": "default",
    "project_domain_id": "default",
}


def common(folder: Path, service: str) -> dict[str, dict]:
    tokens = {"memcached_servers": MEMCACHED, "interface": "public", "token_cache_time": 3600}
    return {
        "DEFAULT": {"transport_url": "fake:/", "host": HOST, "my_ip": "127.0.0.1", "state_path": folder},
        "database": {"connection": database(service)},
        "keystone_authtoken": LOGIN | tokens | {"service_token_roles_required": True},
        "service_user": LOGIN | {"send_service_user_token": True},
        "oslo_concurrency": {"lock_path": folder / "locks"},
        "oslo_messaging_notifications": {"driver": "noop"},
    }


def particular(folder: Path) -> dict[str, dict[str, dict]]:
    drivers = "differential.cloud.zed.drivers"
    return {
        "keystone": {
            "cache": {"enabled": True, "backend": "dogpile.cache.memory_pickle"},
            "token": {"expiration": 36000},
            "identity": {"password_hash_rounds": 4},
            "fernet_tokens": {"key_repository": folder / "token-keys"},
            "fernet_receipts": {"key_repository": folder / "token-keys"},
            "credential": {"key_repository": folder / "credential-keys"},
        },
        "placement": {"placement_database": {"connection": database("placement")}},
        "glance": {
            "DEFAULT": {
                "node_staging_uri": f"file://{folder}/staging",
                "enabled_import_methods": "[glance-direct]",
                # As every Glance on Ceph has it.
                "show_image_direct_url": True,
            },
            "glance_store": {"stores": "file", "default_store": "file", "filesystem_store_datadir": folder / "images"},
            "paste_deploy": {"flavor": "keystone", "config_file": "/etc/glance/glance-api-paste.ini"},
        },
        "neutron": {
            "DEFAULT": {
                "api_paste_config": "/etc/neutron/api-paste.ini",
                "core_plugin": "ml2",
                "service_plugins": "router,qos,trunk,port_forwarding,network_segment_range",
                "dhcp_agent_notification": False,
                "notify_nova_on_port_status_changes": False,
            },
            "ml2": {
                "type_drivers": "flat,vlan,vxlan",
                "tenant_network_types": "vxlan",
                "mechanism_drivers": "openvswitch",
                "extension_drivers": "port_security,qos,dns",
            },
            "ml2_type_vxlan": {"vni_ranges": "1:1000"},
            "nova": LOGIN,
            "placement": LOGIN,
        },
        "cinder": {
            "DEFAULT": {
                "api_paste_config": "/etc/cinder/api-paste.ini",
                "enabled_backends": "ceph",
                "backup_driver": f"{drivers}.cinder.Backups",
                "service_down_time": FOREVER,
                "scheduler_driver_init_wait_time": 1,
            },
            "ceph": {"volume_driver": f"{drivers}.cinder.Volumes", "volume_backend_name": "ceph"},
            "nova": LOGIN,
        },
        "nova": {
            "DEFAULT": {
                "compute_driver": "guests.Guests",
                "allow_resize_to_same_host": True,
                "service_down_time": FOREVER,
                "report_interval": 0,
            },
            "api_database": {"connection": database("nova_api")},
            "wsgi": {"api_paste_config": "/etc/nova/api-paste.ini"},
            "filter_scheduler": {"track_instance_changes": False},
            "notifications": {"notification_format": "unversioned"},
            "serial_console": {"enabled": True},
            "cinder": LOGIN,
            "neutron": LOGIN,
            "placement": LOGIN,
        },
    }


def write(folder: Path) -> None:
    for service, own in particular(folder).items():
        shared = common(folder, service)
        lines = []
        for section in shared | own:
            options = shared.get(section, {}) | own.get(section, {})
            lines += [f"[{section}]", *(f"{option} = {value}" for option, value in options.items())]
        (folder / f"{service}.conf").write_text("\n".join(lines) + "\n")
