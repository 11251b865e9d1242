//! The requests that bring each holder and each action about.

use super::site::Disk;
use super::storage::Stamp;
use image_holders::{Action, Holder};

/// What a holder or an action that was accepted must have achieved in the end.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Promise {
    /// The volume, snapshot, backup, image or server `$copy` has what the disk had when it was requested.
    CopiesDisk,
    /// It has this content.
    Copies(Stamp),
    /// The disk has this content.
    Writes(Stamp),
    /// The disk is gone.
    Deletes,
    /// The client finds the image that it has opened, with the same content.
    Opens,
    /// The guest finds the same content, in whichever image.
    Boots,
    /// Nothing beyond what holds after all requests.
    Nothing,
}

#[derive(Clone, Debug)]
pub struct Script {
    /// All jobs end between two of these lines. Those of the last line take long.
    pub begin: Vec<String>,
    /// Opens the disk, right after the other party's request.
    pub connect: Option<&'static str>,
    pub promise: Promise,
}

fn script(promise: Promise, lines: &[&str]) -> Script {
    Script { begin: lines.iter().map(|line| (*line).to_owned()).collect(), connect: None, promise }
}

pub fn volume_action(body: &str) -> String {
    format!("POST /volume/v3/volumes/$disk/action {body}")
}

pub fn server_action(body: &str) -> String {
    format!("POST@93 /compute/v2.1/servers/$owner/action {body}")
}

fn create(kind: &str, fields: &str) -> String {
    format!(r#"POST /volume/v3/{kind}s {{"{kind}":{{{fields}}}}} => $copy /{kind}/id"#)
}

/// The ways to an action, each with the disks that it applies to.
pub fn of_action(action: Action) -> Vec<(Disk, Script)> {
    use Disk::*;
    use Promise::{Deletes, Nothing, Writes};

    let on = |disks: &[Disk], promise, lines: &[&str]| {
        Vec::from_iter(disks.iter().map(|disk| (*disk, script(promise, lines))))
    };
    let free = [Volume, VolumeWithSnapshot];
    let delete_server = "DELETE /compute/v2.1/servers/$owner";
    let rebuild = server_action(r#"{"rebuild":{"imageRef":"$images"}}"#);

    match action {
        Action::DeleteVolume => {
            let group = r#"{"group":{"group_type":"$group_types","volume_types":["plain","shared","san"]}}"#;
            let with_group = [
                &format!("POST /volume/v3/groups {group} => $team /group/id"),
                r#"PUT /volume/v3/groups/$team {"group":{"add_volumes":"$disk"}}"#,
                r#"POST /volume/v3/groups/$team/action {"delete":{"delete-volumes":true}}"#,
            ];
            [
                on(&[Volume], Deletes, &["DELETE /volume/v3/volumes/$disk"]),
                on(&[Volume], Deletes, &[&volume_action(r#"{"os-force_delete":{}}"#)]),
                on(&[VolumeWithSnapshot], Deletes, &["DELETE /volume/v3/volumes/$disk?cascade=1&force=1"]),
                on(&[Volume], Deletes, &with_group),
                on(&[RootVolume, RootVolumeWithSnapshot], Deletes, &[delete_server]),
            ]
            .concat()
        }
        Action::UnmanageVolume => on(&[Volume], Deletes, &[&volume_action(r#"{"os-unmanage":{}}"#)]),
        Action::RevertVolume => on(
            &[VolumeWithSnapshot],
            Writes("old"),
            &[&volume_action(r#"{"revert":{"snapshot_id":"$snap"}}"#)],
        ),
        Action::ReimageVolume => {
            let reimage = volume_action(r#"{"os-reimage":{"image_id":"$images","reimage_reserved":true}}"#);
            [
                on(&[VolumeWithSnapshot], Writes("file"), &[&reimage]),
                on(&[RootVolume], Writes("file"), &[&rebuild]),
            ]
            .concat()
        }
        Action::RestoreVolume => {
            let restore = r#"POST /volume/v3/backups/$saved/restore {"restore":{"volume_id":"$disk"}}"#;
            on(&free, Writes("saved"), &[restore])
        }
        Action::MoveVolume => {
            let retype = volume_action(r#"{"os-retype":{"new_type":"far","migration_policy":"on-demand"}}"#);
            on(&[VolumeWithSnapshot, Volume, RootVolumeWithSnapshot], Nothing, &[&retype])
        }
        Action::SwapVolume => {
            let path = "/compute/v2.1/servers/$servers/os-volume_attachments/$os-volume_attachments";
            on(
                &[Volume],
                Writes("other"),
                &[&format!(r#"PUT {path} {{"volumeAttachment":{{"volumeId":"$disk"}}}}"#)],
            )
        }
        Action::RestoreInPlace => {
            let restore = |(disk, servers)| {
                let body = format!(r#"{{"name":"k","disks":["$disk"],"servers":[{servers}]}}"#);
                let begin = format!("POST /compute/operator/restores {body} => $restore /restore/id");
                let swap = r#"POST /compute/operator/restores/$restore/swap {"staging_ids":["a"]}"#;
                (disk, script(Writes("stored"), &[&begin, swap]))
            };
            [(VolumeWithSnapshot, ""), (RootVolume, r#""$owner""#), (Own, r#""$owner""#)].map(restore).into()
        }
        Action::RollBack => {
            let rollback = r#"POST /compute/servers/$owner/snapshots/$point/rollback {"stop":true}"#;
            on(&[RootVolumeWithSnapshot, OwnWithSnapshot], Writes("old"), &[rollback])
        }
        Action::DeleteDisk => on(&[Own], Deletes, &[delete_server]),
        Action::RebuildDisk => on(&[Own], Writes("file"), &[&rebuild]),
        Action::RevertResize => {
            let resize = server_action(r#"{"resize":{"flavorRef":"$large"}}"#);
            on(&[Own], Nothing, &[&resize, &server_action(r#"{"revertResize":null}"#)])
        }
        Action::DeleteSnapshot => [
            on(&[VolumeWithSnapshot], Nothing, &["DELETE /volume/v3/snapshots/$snap"]),
            on(
                &[RootVolumeWithSnapshot],
                Nothing,
                &[r#"POST /volume/v3/snapshots/$snap/action {"os-force_delete":{}}"#],
            ),
            on(&[RootVolumeWithSnapshot], Nothing, &["DELETE /compute/servers/$owner/snapshots/$point"]),
        ]
        .concat(),
        Action::UnmanageSnapshot => on(
            &[VolumeWithSnapshot],
            Nothing,
            &[r#"POST /volume/v3/snapshots/$snap/action {"os-unmanage":{}}"#],
        ),
        Action::DeleteBackup => {
            on(&[Volume], Nothing, &[r#"POST /volume/v3/backups/$saved/action {"os-force_delete":{}}"#])
        }
        Action::DeleteImage => [
            on(&[Volume, RootVolume], Nothing, &["DELETE /image/v2/images/$images"]),
            on(&[Shelved], Nothing, &[&server_action(r#"{"unshelve":null}"#)]),
        ]
        .concat(),
        // Such an image has no record, so no record can hold it.
        Action::TrashStray => Vec::new(),
    }
}

/// The ways to a holder, each with the volume type that it needs. One that does not fit a disk is refused.
pub fn of_holder(holder: Holder) -> Vec<(&'static str, Script)> {
    use Promise::{Boots, Copies, CopiesDisk, Nothing, Opens};

    let plain = |promise, line: &str| ("plain", script(promise, &[line]));
    let also_shared = |script: Script| vec![("plain", script.clone()), ("shared", script)];
    let as_holders = |actions: &[Action]| {
        let ways = actions.iter().flat_map(|action| of_action(*action));
        let mut ways = Vec::from_iter(ways.map(|(_, script)| ("plain", script)));
        ways.dedup_by_key(|(_, script)| script.begin.clone());
        ways
    };
    let connect =
        r#"POST /volume/v3/attachments {"attachment":{"volume_uuid":"$disk","connector":{"host":"h"}}}"#;
    let find_attachment = "GET /volume/v3/attachments?volume_id=$disk => $link /attachments/0/id";

    match holder {
        Holder::Guest => {
            let path = "/compute/v2.1/servers/$servers/os-volume_attachments";
            also_shared(script(
                Boots,
                &[&format!(r#"POST {path} {{"volumeAttachment":{{"volumeId":"$disk"}}}}"#)],
            ))
        }
        Holder::Attachment => also_shared(script(Opens, &[connect])),
        Holder::Reservation => {
            let reserve = r#"POST /volume/v3/attachments {"attachment":{"volume_uuid":"$disk"}}"#;
            let connect =
                Some(r#"PUT /volume/v3/attachments/$link {"attachment":{"connector":{"host":"h"}}}"#);
            let script =
                Script { connect, ..script(Nothing, &[&format!("{reserve} => $link /attachment/id")]) };
            [vec![("san", script.clone())], also_shared(script)].concat()
        }
        // A root volume has its target from the start.
        Holder::Export => vec![
            ("san", script(Nothing, &[connect, find_attachment])),
            ("san", script(Nothing, &[find_attachment])),
        ],
        Holder::ExportChange => {
            let detach =
                volume_action(r#"{"os-reset_status":{"status":"available","attach_status":"detached"}}"#);
            let shelve = server_action(r#"{"shelve":null}"#);
            vec![
                ("san", script(Nothing, &[connect, &detach])),
                ("san", script(Nothing, &[find_attachment, &shelve])),
            ]
        }
        Holder::Upload => {
            let of_volume = volume_action(r#"{"os-volume_upload_image":{"image_name":"k","force":true}}"#);
            vec![
                plain(CopiesDisk, &format!("{of_volume} => $copy /os-volume_upload_image/image_id")),
                plain(CopiesDisk, &server_action(r#"{"createImage":{"name":"k"}} => $copy /image_id"#)),
            ]
        }
        Holder::Copy => {
            let server = r#"{"name":"k","flavorRef":"$flavors","imageRef":"$images","networks":"none"}"#;
            let boot = format!(r#"POST /compute/v2.1/servers {{"server":{server}}} => $copy /server/id"#);
            vec![
                plain(CopiesDisk, &create("volume", r#""size":1,"source_volid":"$disk""#)),
                plain(Copies("saved"), &create("volume", r#""size":1,"backup_id":"$saved""#)),
                plain(Copies("file"), &create("volume", r#""size":1,"imageRef":"$images""#)),
                plain(Copies("file"), &boot),
            ]
        }
        Holder::Backup => vec![plain(CopiesDisk, &create("backup", r#""volume_id":"$disk","force":true"#))],
        Holder::NewSnapshot => {
            vec![plain(CopiesDisk, r#"POST /volume/v3/snapshots {"snapshot":{"volume_id":"$disk"}}"#)]
        }
        Holder::SnapshotReader => vec![
            plain(Copies("old"), &create("volume", r#""size":1,"snapshot_id":"$snap""#)),
            plain(Copies("old"), &create("backup", r#""volume_id":"$disk","snapshot_id":"$snap""#)),
        ],
        Holder::SnapshotRemoval => as_holders(&[Action::DeleteSnapshot]),
        Holder::Overwrite => {
            as_holders(&[Action::RevertVolume, Action::RestoreVolume, Action::ReimageVolume])
        }
        Holder::Move => as_holders(&[Action::MoveVolume, Action::SwapVolume]),
        Holder::Restore => as_holders(&[Action::RestoreInPlace, Action::RollBack]),
        // `tests/clients/cloud/holders.py` walks these on a cluster.
        Holder::Migration
        | Holder::MirrorPrimary
        | Holder::MirrorCopy
        | Holder::Lock
        | Holder::ManualExport
        | Holder::Watcher
        | Holder::Download
        | Holder::StoreBackup => Vec::new(),
    }
}
