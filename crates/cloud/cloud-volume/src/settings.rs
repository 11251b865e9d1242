//! Changes of the cloud's [`Storage`]. None may take a pool from under what is stored in it.

use cloud_state::State;
use cloud_state::compute::ServersBy;
use cloud_state::storage::{
    Account, Backend, CephPool, Cluster, DiskStore, HOST_USER, ImageStore, Owner, Storage,
};
use cloud_state::volume::VolumesBy;
use host_state::source::Credential;
use http_core::Fault;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Each backend may cost each member a RADOS client.
pub const BACKENDS_MAX: usize = 64;

/// A change of the settings.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub enum Change {
    /// Sets what it names.
    Update(Box<Update>),
    /// Removes the backend with this name.
    Remove(String),
    /// A cluster's monitors have moved.
    Monitors {
        /// The cluster.
        fsid: String,
        /// For `ceph.conf`.
        mon_host: String,
        /// For QEMU.
        monitors: Vec<(String, u16)>,
    },
}

/// New settings. A part that is left out stays as it is.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct Update {
    /// Each takes the place of the backend with its name.
    pub backends: Vec<Backend>,
    /// The other backends of these owners go. One that has volumes is disabled instead.
    pub retires: Vec<Owner>,
    /// Glance's settings.
    pub images: Option<ImageStore>,
    /// Nova's settings.
    pub disks: Option<DiskStore>,
    /// The pool of backups.
    pub backups: Option<CephPool>,
    /// The other clusters that these name.
    pub clusters: BTreeMap<String, Cluster>,
    /// The keys of their users.
    pub keys: Vec<(Account, Credential)>,
    /// For [`Storage::applied`].
    pub applied: Option<(String, u64)>,
}

/// Why a backend cannot go, or get another pool.
fn in_use(state: &State, backend: &str) -> Option<String> {
    let count = state.volume.volumes.totals(VolumesBy::Backend(backend)).count;
    let moves = state.volume.moves.iter();
    let discards = state.volume.discards.iter();
    let count = count
        + moves.map(|m| &m.backend).chain(discards.map(|d| &d.backend)).filter(|b| *b == backend).count();
    (count > 0).then(|| format!("it has {count} volume{}", if count == 1 { "" } else { "s" }))
}

fn update(state: &State, storage: &mut Storage, update: Update) -> Vec<String> {
    let mut warnings = Vec::new();
    let is_named = |name: &str| update.backends.iter().any(|backend| backend.name == name);
    storage.backends.retain(|name, backend| {
        if is_named(name) || !update.retires.contains(&backend.owner) {
            return true;
        }
        let Some(why) = in_use(state, name) else { return false };
        warnings.push(format!("the file does not name backend {name}. It is disabled, not removed: {why}"));
        backend.disabled.get_or_insert_with(|| RETIRED.to_owned());
        true
    });

    for backend in update.backends {
        let disabled = storage.backends.get(&backend.name).and_then(|old| old.disabled.clone());
        let disabled = disabled.filter(|reason| reason != RETIRED);
        storage.backends.insert(backend.name.clone(), Backend { disabled, ..backend });
    }

    storage.images = update.images.unwrap_or_else(|| storage.images.clone());
    storage.disks = update.disks.unwrap_or_else(|| storage.disks.clone());
    storage.backups = update.backups.unwrap_or_else(|| storage.backups.clone());

    for (fsid, cluster) in update.clusters {
        let fence_user =
            cluster.fence_user.clone().or_else(|| storage.clusters.get(&fsid)?.fence_user.clone());
        storage.clusters.insert(fsid, Cluster { fence_user, ..cluster });
    }

    let keys: BTreeMap<Account, Credential> = storage.keys.drain(..).chain(update.keys).collect();
    storage.keys.extend(keys);
    storage.applied.extend(update.applied);
    warnings
}

/// The reason of a backend that its file no longer names.
const RETIRED: &str = "no longer in the configuration";

/// Forgets the clusters and keys that nothing needs.
fn prune(storage: &mut Storage) {
    let mut accounts: BTreeSet<Account> = storage.pools().map(|pool| pool.account.clone()).collect();
    storage.clusters.retain(|fsid, _| accounts.iter().any(|a| a.cluster.as_ref() == Some(fsid)));
    accounts.extend(storage.clusters.iter().filter_map(|(fsid, cluster)| {
        Some(Account { cluster: Some(fsid.clone()), user: cluster.fence_user.clone()? })
    }));
    accounts.extend(storage.backends.values().filter_map(|backend| Some(backend.exports_pool()?.account)));
    storage.keys.retain(|(account, _)| accounts.contains(account));
}

/// Refuses settings under which something that is stored would not be found.
fn check_contents(state: &State, new: &Storage) -> Result<(), String> {
    let old = state.storage();
    for (name, backend) in &old.backends {
        let what = match new.backends.get(name) {
            None => "be removed",
            Some(new) if !new.pool.is_same(&backend.pool) => "get another pool",
            Some(_) => continue,
        };
        if let Some(why) = in_use(state, name) {
            return Err(format!("Backend {name} cannot {what}: {why}. Migrate or delete them first."));
        }
    }

    for v in state.volume.exports.iter().filter_map(|export| state.volume.volumes.get(&export.volume)) {
        let Some(backend) = state.volume.backend(&v.placement) else { continue };
        let pool = |storage: &Storage| Some(storage.backends.get(&backend.name)?.gateways.clone()?.pool);
        if pool(new) != pool(old) {
            let name = &backend.name;
            return Err(format!(
                "Backend {name} keeps its gateways' pool while volume {} is attached by iSCSI.",
                v.id
            ));
        }
    }

    let stores = [
        ("images", &old.images.pool, &new.images.pool, state.image.images.len()),
        ("servers", &old.disks.pool, &new.disks.pool, state.compute.servers.totals(ServersBy::All).count),
        ("backups", &old.backups, &new.backups, state.volume.backups.len()),
    ];

    if let Some((contents, pool, ..)) =
        stores.iter().find(|(_, old, new, count)| *count > 0 && !old.is_same(new))
    {
        return Err(format!("The pool of {contents} stays {} while the cloud has {contents}.", pool.name));
    }

    for fence in state.compute.fences.iter() {
        if let Some(fsid) = fence.clusters.keys().find(|fsid| !new.clusters.contains_key(*fsid)) {
            return Err(format!("Cluster {fsid} needs a backend until host {} is let in again.", fence.host));
        }
    }

    Ok(())
}

/// Refuses settings that are not whole, or contradict themselves.
fn check_form(storage: &Storage) -> Result<(), String> {
    if storage.backends.len() > BACKENDS_MAX {
        return Err(format!("A cloud has {BACKENDS_MAX} backends at most."));
    }
    if storage.images.pool.account.cluster.is_some() || storage.disks.pool.account.cluster.is_some() {
        return Err(
            "Images and servers' disks are in the cloud's own cluster, that of --ceph-conf.".to_owned()
        );
    }

    let mut clusters = storage.pools().filter_map(|pool| pool.account.cluster.as_ref());
    if let Some(fsid) = clusters.find(|fsid| !storage.clusters.contains_key(*fsid)) {
        return Err(format!("The monitors of cluster {fsid} are unknown."));
    }

    let backends = storage.backends.values().map(|backend| (&backend.pool.account, &backend.secret_uuid));
    let for_hosts = storage.backends.values().map(|backend| &backend.pool).chain([&storage.disks.pool]);
    for pool in storage.backends.values().filter_map(Backend::exports_pool) {
        let is_shared = |other: &CephPool| other.account == pool.account || other.is_same(&pool);
        if pool.account == Account::own(HOST_USER) || for_hosts.clone().any(is_shared) {
            let name = &pool.name;
            let user = &pool.account;
            return Err(format!(
                "Hosts could read the CHAP secrets: pool {name} and {user} must serve only iSCSI."
            ));
        }
    }

    let mut secrets = BTreeMap::new();
    for (account, uuid) in backends.chain([(&storage.disks.pool.account, &storage.disks.secret_uuid)]) {
        if (*account != Account::own(HOST_USER) || uuid.is_some()) && storage.key_of(account).is_none() {
            return Err(format!("Hosts need the key of {account}, and it is unknown."));
        }

        if let Some(uuid) = uuid
            && let Some(other) = secrets.insert(uuid, account).filter(|other| *other != account)
        {
            return Err(format!(
                "rbd_secret_uuid {uuid} cannot hold the keys of both {other} and {account}."
            ));
        }
    }

    Ok(())
}

/// Makes a change, and gives what the operator should know of it.
pub fn apply(state: &mut State, change: Change) -> Result<Vec<String>, Fault> {
    let mut storage = state.storage().clone();
    let mut warnings = Vec::new();
    match change {
        Change::Update(new) => warnings = update(state, &mut storage, *new),
        Change::Remove(name) => {
            let unknown = || Fault::not_found(format!("There is no backend {name}."));
            storage.backends.remove(&name).ok_or_else(unknown)?;
        }
        Change::Monitors { fsid, mon_host, monitors } => {
            if let Some(cluster) = storage.clusters.get_mut(&fsid) {
                cluster.options.insert("mon_host".to_owned(), mon_host);
                cluster.monitors = monitors;
            }
        }
    }

    prune(&mut storage);
    check_form(&storage).map_err(Fault::bad_request)?;
    if storage.backends.values().any(|backend| backend.zone.is_some()) {
        state.check_level(levels::CloudLevel::V3, "zones of volumes")?;
    }

    check_contents(state, &storage).map_err(Fault::conflict)?;
    if storage == *state.storage() {
        return Ok(warnings);
    }

    let is_forgotten = |fsid: &String| !storage.clusters.contains_key(fsid);
    state.members.job_clients.remove_all(|client| client.cluster.as_ref().is_some_and(is_forgotten));

    // Their disks may have other monitors, keys or modes now.
    for host in state.compute.hosts.iter().map(|host| host.name.clone()).collect::<Vec<_>>() {
        state.compute.touch(&host);
    }
    state.volume.settings.put(storage);
    Ok(warnings)
}
