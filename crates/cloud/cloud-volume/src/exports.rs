//! Attachments by iSCSI: the grants of a volume's [`Export`], and the job that applies them.
//!
//! Invariants:
//! - A client gets its secret only when the gateways admit it, and learns that its attachment has ended only
//!   when its sessions have. The request waits meanwhile ([`wait`]).
//! - No grant outlives its attachment, however that ends ([`follow`]).
//! - An attachment keeps its protocol, whatever becomes of the volume's type or backend.

use crate::common::invalid;
use crate::scheduler::protocol;
use cloud_state::feed::Topic;
use cloud_state::jobs::JobOutcome;
use cloud_state::storage::{Gateways, Protocol};
use cloud_state::volume::{
    Attachment, Export, ExportsBy, Grant, Holder, Status, Tables, Task, Volume, VolumeJob, target_name,
};
use cloud_state::{Ctx, Halt, Owned};
use data_encoding::HEXLOWER;
use host_state::source::{Credential, DiskSource, IscsiSource};
use http_core::{Fault, Fields};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The most grants of a volume. A server has at most two hosts, and a target at most 64 logins.
const GRANTS_MAX: usize = 32;
/// Stands before a connector's name in the key of a grant that has no attachment.
const CONNECTOR: &str = "connector/";
/// Stands before the reason that a volume has from its export.
const TROUBLE: &str = "its iSCSI target: ";
/// The longest name of an initiator (RFC 7143, 4.2.7.1).
const INITIATOR_MAX: usize = 223;

/// Whether a new attachment of a volume goes by iSCSI.
pub fn is_chosen(all: &Tables, v: &Volume) -> bool {
    let both = all.backend(&v.placement).zip(all.types.get(&v.volume_type_id));
    both.is_some_and(|(backend, volume_type)| protocol(backend, &volume_type.specs) == Some(Protocol::Iscsi))
}

fn gateways<'s>(all: &'s Tables, volume: &str) -> Option<&'s Gateways> {
    all.backend(&all.volumes.get(volume)?.placement)?.gateways.as_ref()
}

/// The grant of an attachment or a connector.
pub fn grant<'s>(all: &'s Tables, volume: &str, key: &str) -> Option<&'s Grant> {
    all.exports.get(volume)?.grants.get(key)
}

/// Changes a volume's grants. The gateways get work only if that changes the logins.
fn change(all: &mut Tables, volume: &str, edit: impl FnOnce(&mut BTreeMap<String, Grant>)) {
    let none = || Export { volume: volume.to_owned(), grants: BTreeMap::new(), is_applied: true, why: None };
    let old = all.exports.get(volume).cloned().unwrap_or_else(none);
    let mut new = old.clone();
    edit(&mut new.grants);
    if new == old {
        return;
    }

    if new.logins() != old.logins() {
        (new.is_applied, new.why) = (false, None);
    }

    save(all, new);
}

fn save(all: &mut Tables, export: Export) {
    if export.is_applied && export.grants.is_empty() {
        all.exports.remove(&export.volume);
    } else {
        all.exports.put(export);
    }
}

/// Gives a holder a grant with new secrets, unless it has that grant already.
fn give(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    volume: &str,
    key: &str,
    read_only: bool,
    holder: Holder,
) -> Result<(), Fault> {
    match grant(all, volume, key) {
        Some(old) if (old.read_only, &old.holder) == (read_only, &holder) => return Ok(()),
        None if all.exports.get(volume).is_some_and(|export| export.grants.len() >= GRANTS_MAX) => {
            return Err(invalid(format!("A volume has at most {GRANTS_MAX} connections by iSCSI.")));
        }
        _ => {}
    }

    let seed = Credential(HEXLOWER.encode(&ctx.random()));
    change(all, volume, |grants| drop(grants.insert(key.to_owned(), Grant { seed, read_only, holder })));
    Ok(())
}

fn initiator(connector: Fields<'_>) -> Result<Option<String>, Fault> {
    let name = connector.text("initiator", 0..=INITIATOR_MAX)?.filter(|name| !name.is_empty());
    if name.is_some_and(|name| !name.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err(invalid("The connector's initiator must be printable ASCII, without spaces."));
    }
    Ok(name.map(str::to_ascii_lowercase))
}

/// Gives the client of an attachment its grant, if the attachment goes by iSCSI.
pub fn connect(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    v: &Volume,
    a: &Attachment,
    connector: Fields<'_>,
) -> Result<(), Fault> {
    match grant(all, &v.id, &a.id).map(|grant| &grant.holder) {
        Some(Holder::Hosts(_)) => Ok(()),
        None if !is_chosen(all, v) => Ok(()),
        _ => {
            let read_only = v.is_read_only() || a.mode.as_deref() == Some("ro");
            give(ctx, all, &v.id, &a.id, read_only, Holder::Client(initiator(connector)?))
        }
    }
}

/// The key of the grant that `os-initialize_connection` gives a connector.
pub fn connector_key(connector: Fields<'_>) -> Result<String, Fault> {
    let host = connector.text("host", 0..=255)?.unwrap_or_default();
    Ok(format!("{CONNECTOR}{}", initiator(connector)?.as_deref().unwrap_or(host)))
}

/// Gives a grant to a connector without an attachment, and answers its key. It ends at the latest when the
/// volume is free again.
pub fn connect_bare(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    v: &Volume,
    connector: Fields<'_>,
) -> Result<String, Fault> {
    if !matches!(v.status, Status::Reserved | Status::Attaching | Status::InUse) {
        let status = v.status.word();
        let message =
            format!("Invalid volume: It must be reserved before it is connected by iSCSI, but is {status}.");
        return Err(Fault::bad_request(message));
    }

    let key = connector_key(connector)?;
    give(ctx, all, &v.id, &key, v.is_read_only(), Holder::Client(initiator(connector)?))?;
    Ok(key)
}

/// Gives the hosts of an attachment's server their grant, if the volume goes by iSCSI.
pub fn reserve(ctx: &Ctx<'_>, all: &mut Tables, v: &Volume, a: &Attachment) -> Result<(), Fault> {
    if !is_chosen(all, v) {
        return Ok(());
    }
    give(ctx, all, &v.id, &a.id, a.mode.as_deref() == Some("ro"), Holder::Hosts(BTreeSet::new()))
}

/// These hosts may use a server's attachment, and no others.
pub fn set_hosts(all: &mut Tables, volume: &str, attachment: &str, hosts: &BTreeSet<String>) {
    change(all, volume, |grants| {
        if let Some(Grant { holder: Holder::Hosts(old), .. }) = grants.get_mut(attachment) {
            old.clone_from(hosts);
        }
    });
}

/// Ends the grant of an attachment or a connector.
pub fn revoke(all: &mut Tables, volume: &str, key: &str) {
    change(all, volume, |grants| drop(grants.remove(key)));
}

/// Ends the grants that have no attachment.
pub fn revoke_connectors(all: &mut Tables, volume: &str) {
    change(all, volume, |grants| grants.retain(|key, _| !key.starts_with(CONNECTOR)));
}

/// Ends the grants of attachments that have ended, and all others of a volume that is free. It runs before
/// each commit.
pub fn follow(all: &mut Tables) {
    if all.exports.is_empty() {
        return;
    }

    let ended = all.attachments.changed_keys().filter(|id| all.attachments.get(id).is_none());
    let grants =
        ended.flat_map(|id| all.exports.by(ExportsBy::Grant(id)).map(|e| (e.volume.clone(), id.to_owned())));
    for (volume, attachment) in grants.collect::<Vec<_>>() {
        revoke(all, &volume, &attachment);
    }

    let changed = all.volumes.changed_keys().filter_map(|id| all.volumes.get(id));
    let free = changed
        .filter(|v| matches!(v.status, Status::Available | Status::AwaitingTransfer | Status::Deleting));
    for volume in free.map(|v| v.id.clone()).collect::<Vec<_>>() {
        revoke_connectors(all, &volume);
    }
}

/// Whether a login that was revoked may still have a session.
pub fn is_pending(all: &Tables, volume: &str) -> bool {
    all.exports.get(volume).is_some_and(|export| !export.is_applied)
}

/// Commits a request's changes, and runs it again when the gateways have followed them.
pub fn wait(all: &Tables, volume: &str) -> Result<(), Halt> {
    match all.exports.get(volume).filter(|export| !export.is_applied).map(|export| &export.why) {
        None => Ok(()),
        Some(None) => Err(Halt::Pending(Topic::Export(volume).id())),
        Some(Some(why)) => {
            Err(Fault::busy(format!("The volume's iSCSI target was not changed yet: {why}")).into())
        }
    }
}

/// The part of the connection info that leads to a volume's target, if there is a grant under this key.
pub fn connection(all: &Tables, volume: &str, key: &str, with_secret: bool) -> Option<Value> {
    let grant = grant(all, volume, key)?;
    let portals: Vec<String> = gateways(all, volume)?.portals.iter().map(ToString::to_string).collect();
    let target = target_name(volume);
    let count = portals.len();
    let mut info = json!({
        "driver_volume_type": "iscsi", "target_discovered": false, "target_portal": portals.first()?,
        "target_iqn": target, "target_lun": 0, "auth_method": "CHAP",
    });

    if count > 1 {
        info["target_portals"] = portals.into();
        info["target_iqns"] = vec![target; count].into();
        info["target_luns"] = vec![0; count].into();
    }

    // The hosts' secrets are for them alone.
    if with_secret && matches!(grant.holder, Holder::Client(_)) {
        let login = grant.login("");
        (info["auth_username"], info["auth_password"]) = (login.user.into(), login.secret.0.into());
    }

    Some(info)
}

/// A host's connection details for a server's attachment, if that goes by iSCSI.
pub fn source(all: &Tables, volume: &str, attachment: &str, host: &str) -> Option<DiskSource> {
    let grant = grant(all, volume, attachment)?;
    let is_admitted = matches!(&grant.holder, Holder::Hosts(hosts) if hosts.contains(host));
    let login = grant.login(host);
    Some(DiskSource::Iscsi(IscsiSource {
        portal: *gateways(all, volume)?.portals.first()?,
        target: target_name(volume),
        user: login.user,
        secret: login.secret,
        is_ready: is_admitted && !is_pending(all, volume),
    }))
}

fn desired_job(all: &Tables, export: &Export) -> Option<VolumeJob> {
    let volume = export.volume.clone();
    let logins = export.logins();
    let v = all.volumes.get(&volume)?;
    let has_image = !matches!(v.task, Some(Task::Create(_)));

    let image = all.location(&volume)?;
    let pool = all.backend(&v.placement)?.exports_pool()?;
    (!export.is_applied && (has_image || logins.is_empty())).then_some(VolumeJob::Export {
        volume,
        image,
        pool,
        logins,
    })
}

/// The volumes whose targets are not as they should be, each with its job.
pub fn desired_jobs(all: &Tables) -> impl Iterator<Item = (&str, VolumeJob)> {
    all.exports
        .by(ExportsBy::Busy)
        .filter_map(|export| Some((export.volume.as_str(), desired_job(all, export)?)))
}

/// Takes the result of such a job. One that has failed is retried for ever.
pub fn finished(all: &mut Tables, volume: &str, done: &VolumeJob, outcome: &JobOutcome) {
    let Some(old) =
        all.exports.get(volume).filter(|export| desired_job(all, export).as_ref() == Some(done)).cloned()
    else {
        return;
    };

    let why = if let JobOutcome::Failed { why, .. } = outcome { Some(why.clone()) } else { None };
    if why.is_some() && why == old.why {
        return;
    }

    // A server's user has no request to be told by, and finds the reason among the volume's messages.
    if let Some(v) =
        all.volumes.get(volume).filter(|v| v.task.is_none() && v.why != why).map(Owned::for_cloud)
        && (v.why.is_none() || v.why.as_deref().is_some_and(|why| why.starts_with(TROUBLE)))
    {
        all.save(Volume { why: why.as_ref().map(|why| format!("{TROUBLE}{why}")), ..v });
    }

    save(all, Export { is_applied: why.is_none(), why, ..old });
}
