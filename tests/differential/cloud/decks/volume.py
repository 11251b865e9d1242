"""Cinder."""

from differential.cloud.templates import (
    BOOL,
    METADATA,
    NAMED,
    RENAMED,
    Maybe,
    Mix,
    Often,
    One,
    action,
    metadata,
    reads,
    resource,
)
from differential.cloud.templates import Operation as Op

VOLUME = "/volumes/{volume}"
SNAPSHOT = "/snapshots/{snapshot}"
BACKUP = "/backups/{backup}"
TYPE = "/types/{volume_type}"
QOS = "/qos-specs/{qos_spec}"
GROUP = "/groups/{volume_group}"
GROUP_TYPE = "/group_types/{group_type}"

ANY = One("3.0", "3.44", "3.70", "3.70")
CONNECTOR = {"host": "elsewhere", "platform": "x86_64", "os_type": "linux", "multipath": False}
NEW = Mix(NAMED, {"metadata": Maybe(METADATA)})
AFTER_VOLUME = "snapshot backup backup offer clone attachment"


def listing(kind: str, **filters) -> One:
    page = {"sort": One("name:asc", "name:desc"), "limit": One(1, 2), "marker": Maybe(f"{{{kind}}}"), "offset": Maybe(1)}
    found = {"name": Maybe(f"{{{kind}.name}}"), "status": Maybe("available", "error"), "all_tenants": Maybe(1), **filters}
    return One(page, found, {"with_count": True, "name~": kind[:3]}, {})


def transfers(path: str, kind: str, version: One, **more) -> list[Op]:
    item = f"{path}/{{{kind}}}"
    offer = {"transfer": {"volume_id": "{volume}", "name": Often("{name}"), **more}}
    key = One(*[f"{{{kind}.auth_key}}"] * 7, "0123456789abcdef")
    after = f"accept_{kind} accept_{kind} admin:reset_volume admin:reset_volume delete_{kind} admin:tighten_taker"
    return [
        Op(f"POST {path}", offer, version=version, makes=kind, label="offer", weight=2, then=after),
        Op(
            f"POST {item}/accept",
            {"accept": {"auth_key": key}},
            version=version,
            label=f"accept_{kind}",
            by="other",
            takes="volume",
            at_once="owner:after_accept",
            then="increment restore_backup revert show_volume other:show_snapshot delete_volume",
        ),
        Op(f"DELETE {item}", version=version, label=f"delete_{kind}"),
        *reads(item, path, f"{path}/detail", version=version),
    ]


USE = [
    *resource(
        "/volumes",
        "volume",
        "volume",
        Mix(NEW, {"size": One(1, 1, 2)}),
        Mix(RENAMED, {"metadata": Maybe(METADATA)}),
        listing("volume", bootable=Maybe(True), metadata=Maybe("{'k1': 'v1'}")),
        version=ANY,
        then=AFTER_VOLUME,
        weight=3,
    ),
    *(
        Op(f"POST /volumes {label}", {"volume": Mix(NEW, source)}, makes="volume", label=label, then=after)
        for label, source, after in [
            ("clone", {"source_volid": "{volume}", "size": Maybe(1, 3)}, "show_volume"),
            ("of_snapshot", {"snapshot_id": "{snapshot}", "size": Maybe(1, 3)}, "delete_snapshot show_volume"),
            ("of_backup", {"backup_id": "{backup}", "size": Often(2, 3)}, "delete_backup show_volume"),
            ("of_image", {"imageRef": "{image}", "size": 1}, "show_volume snapshot backup"),
        ]
    ),
    Op(f"DELETE {VOLUME} cascade", query=One({"cascade": True}, {"force": True}), label="delete_volume", weight=0.5),
    *reads("/volumes/detail", query=listing("volume"), version=ANY),
    *reads("/volumes/summary", f"{VOLUME}/encryption", f"{VOLUME}/encryption/encryption_key_id", "/limits"),
    *metadata(VOLUME, weight=0.3),
    action(VOLUME, "os-extend", {"new_size": One(1, 3, 4)}, version=ANY, then="revert restore_backup increment of_snapshot"),
    action(VOLUME, "revert", {"snapshot_id": "{snapshot}"}),
    action(VOLUME, "os-set_bootable", {"bootable": BOOL}, weight=0.5),
    action(VOLUME, "os-update_readonly_flag", {"readonly": BOOL}, weight=0.5, then="attachment show_volume clone"),
    action(VOLUME, "os-set_image_metadata", {"metadata": METADATA}, weight=0.5, then="os-unset_image_metadata clone"),
    action(VOLUME, "os-unset_image_metadata", {"key": "{key}"}, weight=0.3),
    action(VOLUME, "os-show_image_metadata", {}, weight=0.3),
    action(VOLUME, "os-reimage", {"image_id": "{image}"}, then="show_volume"),
    action(VOLUME, "os-reserve", {}, at_once="after_reserve"),
    action(
        VOLUME,
        "os-attach",
        {"host_name": "elsewhere", "mountpoint": "/dev/vdb"},
        weight=0.3,
        then="os-detach os-begin_detaching backup",
    ),
    action(VOLUME, "os-unreserve", {}, weight=0.2),
    action(VOLUME, "os-begin_detaching", {}, weight=0.2, then="os-roll_detaching os-detach"),
    action(VOLUME, "os-roll_detaching", {}, weight=0.2),
    action(VOLUME, "os-detach", {}, weight=0.3),
    action(VOLUME, "os-initialize_connection", {"connector": CONNECTOR}, weight=0.3, then="os-terminate_connection"),
    action(VOLUME, "os-terminate_connection", {"connector": CONNECTOR}, weight=0.2),
    action(VOLUME, "os-force_detach", {}, by="admin", weight=0.3),
    action(VOLUME, "os-force_delete", {}, by="admin", weight=0.3, label="delete_volume"),
    action(
        VOLUME,
        "os-reset_status",
        {"status": One(*["available"] * 6, "error", "in-use"), "attach_status": Maybe("detached")},
        by="admin",
        label="reset_volume",
        then="accept accept offer snapshot admin:reset_volume",
    ),
    *resource(
        "/snapshots",
        "snapshot",
        "snapshot",
        Mix(NEW, {"volume_id": "{volume}", "force": Maybe(True)}),
        RENAMED,
        listing("snapshot", volume_id=Maybe("{volume}")),
        version=ANY,
        then="of_snapshot revert offer delete_volume os-extend backup_of_snapshot",
        weight=2,
    ),
    *reads("/snapshots/detail", query=listing("snapshot"), version=ANY),
    *metadata(SNAPSHOT, weight=0.3),
    action(SNAPSHOT, "os-reset_status", {"status": One("available", "error")}, by="admin", weight=0.5, then="of_snapshot offer"),
    action(SNAPSHOT, "os-force_delete", {}, by="admin", weight=0.3, label="delete_snapshot"),
    *resource(
        "/backups",
        "backup",
        "backup",
        Mix(NEW, {"volume_id": "{volume}", "force": Maybe(True)}),
        Mix(RENAMED, {"metadata": Maybe(METADATA)}),
        listing("backup", volume_id=Maybe("{volume}")),
        then="increment offer offer restore_backup of_backup delete_volume",
        weight=2,
    ),
    Op(
        "POST /backups incremental",
        {"backup": {"name": "{name}", "volume_id": "{volume}", "incremental": True, "force": Maybe(True)}},
        makes="backup",
        label="increment",
        then="increment delete_backup restore_backup show_backup",
    ),
    Op(
        "POST /backups of_snapshot",
        {"backup": {"name": "{name}", "snapshot_id": "{snapshot}", "volume_id": "{volume}", "incremental": Maybe(True)}},
        makes="backup",
        label="backup_of_snapshot",
        then="delete_snapshot increment restore_backup",
    ),
    *reads("/backups/detail", query=listing("backup"), version=ANY),
    Op(
        f"POST {BACKUP}/restore",
        {"restore": One({"volume_id": "{volume}"}, {"name": "{name}"})},
        label="restore_backup",
        makes="restored",
    ),
    action(
        BACKUP, "os-reset_status", {"status": One("available", "error")}, by="admin", weight=0.5, then="restore_backup increment"
    ),
    action(BACKUP, "os-force_delete", {}, by="admin", weight=0.3, label="delete_backup"),
    *transfers("/volume-transfers", "transfer", One("3.55", "3.70"), no_snapshots=Maybe(True, False)),
    *transfers("/os-volume-transfer", "old_transfer", ANY, no_snapshots=Maybe(True)),
    *resource(
        "/attachments",
        "attachment",
        "attachment",
        {"volume_uuid": "{volume}", "connector": CONNECTOR, "mode": Maybe("ro", "rw")},
        {"connector": CONNECTOR},
        {"volume_id": Maybe("{volume}")},
        then="os-complete os-complete delete_attachment update_attachment show_volume",
    ),
    Op(
        "POST /attachments reserved",
        {"attachment": {"volume_uuid": "{volume}"}},
        makes="attachment",
        label="reserve",
        at_once="show_volume update_attachment",
        then="os-complete delete_attachment",
        weight=0.5,
    ),
    *reads("/attachments/detail"),
    action("/attachments/{attachment}", "os-complete", then="snapshot backup os-extend delete_attachment clone"),
    Op(
        "PUT /os-quota-sets/{mine}",
        {
            "quota_set": One(
                *({key: One(0, 2, 4)} for key in ("volumes", "gigabytes", "snapshots", "backups")), {"per_volume_gigabytes": 1}
            )
        },
        by="admin",
        label="tighten_volumes",
        at_once="owner:more_volumes owner:more_volumes owner:more_volumes owner:volume_usage loosen_volumes",
    ),
    Op("DELETE /os-quota-sets/{mine}", by="admin", label="loosen_volumes", weight=0.2),
    Op("GET /os-quota-sets/{mine}", query={"usage": Often(True)}, label="volume_usage"),
]

COPIES = [
    action(VOLUME, "os-volume_upload_image", {"image_name": "{name}", "force": Maybe(True)}, makes="image", then="show_image"),
]

SPECS = One({"k1": "v1"}, {"k2": "v2", "k1": ""})
ENCRYPTION = {"provider": "luks", "cipher": "aes-xts-plain64", "key_size": 256, "control_location": "front-end"}


def specs(path: str, key: str, kind: str) -> list[Op]:
    item = f"{path}/{key}/{{key}}"
    return [
        Op(f"POST {path}/{key}", {key: Mix(SPECS, {"{key}": "v1"})}, by="admin", then=f"get_{kind} put_{kind} drop_{kind}"),
        Op(f"GET {path}/{key}", by="admin"),
        Op(f"GET {item}", by="admin", label=f"get_{kind}", weight=0.3),
        Op(f"PUT {item}", {"{key}": "v3"}, by="admin", label=f"put_{kind}", weight=0.3),
        Op(f"DELETE {item}", by="admin", label=f"drop_{kind}", weight=0.3),
    ]


SETUP = [
    *resource(
        "/types",
        "volume_type",
        "volume_type",
        Mix(NAMED, {"os-volume-type-access:is_public": Maybe(False), "extra_specs": Maybe({"multiattach": "<is> True"})}),
        Mix(RENAMED, {"is_public": Often(BOOL)}),
        {"is_public": Maybe("None", False)},
        by="admin",
        then="typed_volume typed_volume addProjectAccess owner:list_volume_type",
    ),
    Op(
        "POST /volumes typed",
        {"volume": {"name": "{name}", "size": 1, "volume_type": One("{volume_type}", "{volume_type.name}")}},
        makes="volume",
        label="typed_volume",
        then="update_volume_type delete_volume_type removeProjectAccess os-retype clone offer",
    ),
    action(
        VOLUME, "os-retype", {"new_type": "{volume_type}", "migration_policy": Maybe("never", "on-demand")}, then="show_volume"
    ),
    action(TYPE, "addProjectAccess", {"project": "{mine}"}, by="admin", then="typed_volume removeProjectAccess type_access"),
    action(TYPE, "removeProjectAccess", {"project": "{mine}"}, by="admin", then="clone snapshot owner:show_volume_type"),
    Op(f"GET {TYPE}/os-volume-type-access", by="admin", label="type_access"),
    *specs(TYPE, "extra_specs", "type_spec"),
    Op(
        "POST /types for_encryption",
        {"volume_type": NAMED},
        makes="encrypted_type",
        by="admin",
        at_once="encryption",
        weight=0.3,
    ),
    Op("POST /types/{encrypted_type}/encryption", {"encryption": ENCRYPTION}, by="admin", label="encryption", weight=0.3),
    *reads("/types/{encrypted_type}/encryption", "/types/{encrypted_type}/encryption/cipher", by="admin"),
    Op("PUT /types/{encrypted_type}/encryption/provider", {"encryption": {"key_size": 512}}, by="admin"),
    Op("DELETE /types/{encrypted_type}/encryption/provider", by="admin", weight=0.5),
    Op(
        "PUT /^v3/default-types/{mine}",
        {"default_type": {"volume_type": "{volume_type}"}},
        by="admin",
        then="volume default delete_volume_type no_default",
    ),
    Op("GET /^v3/default-types/{mine}", by="admin", label="default"),
    Op("DELETE /^v3/default-types/{mine}", by="admin", label="no_default", weight=0.3),
    *reads("/^v3/default-types", by="admin"),
    *resource(
        "/qos-specs",
        "qos_spec",
        "qos_specs",
        {"name": "{name}", "consumer": Often("front-end", "both"), "total_iops_sec": Often("100")},
        {"read_iops_sec": "50"},
        by="admin",
        then="associate",
    ),
    Op(f"PUT {QOS}/delete_keys", {"keys": ["total_iops_sec"]}, by="admin"),
    Op(
        f"GET {QOS}/associate",
        query={"vol_type_id": "{volume_type}"},
        by="admin",
        label="associate",
        then="delete_qos_spec disassociate",
    ),
    Op(f"GET {QOS}/disassociate", query={"vol_type_id": "{volume_type}"}, by="admin", label="disassociate"),
    *reads(f"{QOS}/associations", f"{QOS}/disassociate_all", by="admin"),
    *resource("/group_types", "group_type", "group_type", NAMED, Mix(RENAMED, {"is_public": Maybe(BOOL)}), by="admin"),
    *specs(GROUP_TYPE, "group_specs", "group_spec"),
    Op(
        "POST /groups",
        {"group": Mix(NAMED, {"group_type": "{group_type}", "volume_types": ["{volume_type}"]})},
        makes="volume_group",
        at_once="grouped_volume",
        then="group_snapshot update_group delete_group_type group_of_source",
        weight=2,
    ),
    Op(
        "POST /volumes grouped",
        {"volume": {"name": "{name}", "size": 1, "group_id": "{volume_group}", "volume_type": "{volume_type}"}},
        makes="volume",
        label="grouped_volume",
        then="delete_volume offer os-retype",
    ),
    Op(
        f"PUT {GROUP}", {"group": One(RENAMED, {"add_volumes": "{volume}"}, {"remove_volumes": "{volume}"})}, label="update_group"
    ),
    *reads("/groups", "/groups/detail", "/group_snapshots", "/group_snapshots/detail", "/group_snapshots/{group_snapshot}"),
    *reads(GROUP, query={"list_volume": Often(True)}),
    action(GROUP, "delete", {"delete-volumes": BOOL}, label="delete_volume_group"),
    action(GROUP, "reset_status", {"status": One("available", "error")}, by="admin", weight=0.5),
    Op(
        "POST /groups/action",
        {"create-from-src": Mix(NAMED, One({"source_group_id": "{volume_group}"}, {"group_snapshot_id": "{group_snapshot}"}))},
        makes="volume_group",
        label="group_of_source",
    ),
    Op("POST /group_snapshots", {"group_snapshot": Mix(NAMED, {"group_id": "{volume_group}"})}, makes="group_snapshot"),
    Op("DELETE /group_snapshots/{group_snapshot}", label="delete_group_snapshot"),
    action("/group_snapshots/{group_snapshot}", "reset_status", {"status": One("available", "error")}, by="admin"),
    Op(f"GET {BACKUP}/export_record", by="admin", makes="backup_record", then="import_record"),
    Op(
        "POST /backups/import_record",
        {"backup-record": {"backup_service": "{backup_record.backup_service}", "backup_url": "{backup_record.backup_url}"}},
        by="admin",
        label="import_record",
    ),
    *reads("/os-quota-sets/{mine}/defaults", "/os-availability-zone", "/resource_filters", "/messages", "/types/default"),
    *reads("/os-quota-class-sets/default", "/clusters", "/clusters/detail", by="admin"),
    Op("PUT /os-quota-class-sets/default", {"quota_class_set": {"snapshots": One(1, 20)}}, by="admin", then="volume_usage"),
    *reads("/^", "/^v3/", "/extensions", label="about"),
    *reads("/capabilities/{backend_service}", "/os-hosts/{backend_service}", by="admin", label="about"),
    Op("PUT /os-services/enable", {"binary": "cinder-volume", "host": "{backend_service}"}, by="admin", label="about"),
    *(
        Op(f"POST /{path}", {key: place | {"ref": {"source-name": "missing"}}}, by="admin", label="about", weight=0.3)
        for key, place, paths in [
            ("volume", {"host": "nowhere"}, ["manageable_volumes", "os-volume-manage"]),
            ("snapshot", {"volume_id": "{first}"}, ["manageable_snapshots", "os-snapshot-manage"]),
        ]
        for path in paths
    ),
    Op("GET /messages only", makes="message", weight=0.3),
    *reads("/messages/{message}"),
    Op("DELETE /messages/{message}", label="delete_message", weight=0.3),
    *reads("/os-services", "/scheduler-stats/get_pools", "/os-hosts", by="admin", label="about"),
    *reads(
        *(
            f"/{path}{detail}"
            for path in ("manageable_volumes", "manageable_snapshots", "os-volume-manage", "os-snapshot-manage")
            for detail in ("", "/detail")
        ),
        query={"host": "{backend}"},
        by="admin",
        label="about",
    ),
]

ALL = {"all_tenants": 1}
FURTHER = [
    Op(
        "PUT /os-quota-sets/{theirs}",
        {"quota_set": {One("volumes", "gigabytes", "snapshots", "per_volume_gigabytes"): One(0, 1)}},
        by="admin",
        label="tighten_taker",
        at_once="other:accept loosen_taker",
    ),
    Op("DELETE /os-quota-sets/{theirs}", by="admin", label="loosen_taker"),
    *(
        Op(f"GET /{kind}s/detail", query=ALL, label=f"state_{kind}")
        for kind in ("volume", "snapshot", "backup", "group_snapshot")
    ),
    Op("GET /groups/detail", query=ALL, label="state_volume_group"),
    Op("GET /volume-transfers/detail", query=ALL, label="state_transfer"),
    Op("GET /types", query={"is_public": "None"}, label="state_volume_type"),
    Op("GET /os-quota-sets/{first}", query={"usage": True}, label="state_volume"),
]
