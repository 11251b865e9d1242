//! A store that goes on where the store of one of Ceph's monitors ends.
//!
//! Unlike [`crate::adopt()`] it needs no daemon or client to stop. To them it is as if the monitors had
//! restarted: every map goes on at its epoch, and the rotating secrets keep their tickets valid. So the store
//! must be the newest of the cluster, and none of Ceph's monitors may ever run again.
//!
//! The secrets of the AUTH service keep Ceph's cipher until rotation has replaced them.
//! Left behind are the cluster's log, muted health checks, and what belongs to Ceph's managers.

use crate::adopt::{self, AdoptError};
use crate::auth::key_name;
use crate::config::Who;
use crate::mkfs::{MkfsConfig, mkfs};
use crate::options;
use crate::osd::FULL_EVERY;
use crate::state::MonConfig;
use bytes::Bytes;
use cephx::env::Env;
use cephx::keyserver::{EntityAuth, KeyServerData};
use cephx::proto::AuthName;
use denc::{Decode, Decoder, DencError};
use replica::{Stored, encoded, num_key};
use std::collections::{BTreeMap, BTreeSet};
use thiserror::Error;
use types::fsmap::FsMap;
use types::interval_set::IntervalSet;
use types::mgrmap::MgrMap;
use types::monmap::MonMap;
use types::osdmap::{OsdMap, OsdMapIncremental, release};
use types::pool::flag;
use types::{EntityType, Epoch};

/// The services that are read whole.
const SERVICES: [&str; 9] = [
    "auth",
    "mds_metadata",
    "mdsmap",
    "mon_config_key",
    "mon_sync",
    "monmap",
    "osd_metadata",
    "osd_snap",
    "osdmap",
];

/// Why a store cannot be converted.
#[derive(Debug, Error)]
pub enum ConvertError {
    #[error("it lacks the key {0}")]
    Missing(String),
    #[error("its key {0} does not decode: {1}")]
    Undecodable(String, DencError),
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Map(#[from] AdoptError),
}

/// The keys and values of a `MonitorDBStore`. A key is a service's name, a zero byte, and a name.
pub struct CephStore(pub BTreeMap<Vec<u8>, Bytes>);

impl CephStore {
    /// False for keys that [`convert`] does not read.
    pub fn is_needed(key: &[u8]) -> bool {
        let service = key.split(|byte| *byte == 0).next().unwrap_or_default();
        key.ends_with(b"\0last_committed") || SERVICES.iter().any(|name| name.as_bytes() == service)
    }

    fn find(&self, service: &str, name: &str) -> Option<&Bytes> {
        self.0.get(format!("{service}\0{name}").as_bytes())
    }

    fn bytes(&self, service: &str, name: &str) -> Result<&Bytes, ConvertError> {
        self.find(service, name).ok_or_else(|| ConvertError::Missing(format!("{service}/{name}")))
    }

    fn parse<T>(
        &self,
        service: &str,
        name: &str,
        parse: impl FnOnce(&mut Decoder<'_>) -> Result<T, DencError>,
    ) -> Result<T, ConvertError> {
        let parsed = parse(&mut Decoder::new(self.bytes(service, name)?));
        parsed.map_err(|e| ConvertError::Undecodable(format!("{service}/{name}"), e))
    }

    fn get<T: Decode>(&self, service: &str, name: &str) -> Result<T, ConvertError> {
        self.parse(service, name, |d| d.get())
    }

    fn last_committed(&self, service: &str) -> Result<u64, ConvertError> {
        self.get(service, "last_committed")
    }

    /// A service's names with their values.
    fn all(&self, service: &str) -> Result<Vec<(&str, &Bytes)>, ConvertError> {
        let prefix = format!("{service}\0").into_bytes();
        let mut all = Vec::new();
        for (key, value) in self.0.range(prefix.clone()..) {
            let Some(name) = key.strip_prefix(prefix.as_slice()) else { break };
            let refusal = |_| ConvertError::Refused(format!("its key {} is not UTF-8", key.escape_ascii()));
            all.push((str::from_utf8(name).map_err(refusal)?, value));
        }
        Ok(all)
    }
}

/// A converted store.
pub struct Converted {
    pub keys: Stored,
    pub monmap: MonMap,
    /// Of a cluster's stores, the one with the highest number has all that was ever committed.
    pub last_committed: u64,
    /// Options of the central configuration that are kept, but that only Ceph's programs read.
    pub ignored_options: BTreeSet<String>,
}

/// Converts a store. `mon` is the key of `mon.`, which Ceph keeps beside it.
pub fn convert(store: &CephStore, mon: &EntityAuth, env: &dyn Env) -> Result<Converted, ConvertError> {
    if store.find("mon_sync", "in_sync").is_some() {
        return Err(ConvertError::Refused("its monitor has not finished synchronizing".into()));
    }

    let monmap = monmap(store, env)?;
    let config = MkfsConfig {
        monmap: monmap.clone(),
        fsid: monmap.fsid,
        keyring: vec![(AuthName { kind: EntityType::MON, id: String::new() }, mon.clone())],
        options: MonConfig::default(),
    };
    let mut keys = mkfs(&config, env).map_err(ConvertError::Refused)?;
    crate::auth::ciphers::begin_with_aes(&mut keys);

    convert_auth(store, &mut keys)?;
    keys.insert("auth/entity/mon.".into(), encoded(mon));
    let ignored_options = convert_config(store, &mut keys)?;
    convert_osds(store, &monmap, &mut keys)?;
    convert_file_systems(store, &mut keys)?;

    // Subscribers take only a later map than the one that they have.
    let epoch = Epoch(store.last_committed("mgr")? as u32).next();
    keys.insert("mgr/map".into(), encoded(&MgrMap { epoch, ..MgrMap::default() }));

    Ok(Converted { keys, monmap, last_committed: store.last_committed("paxos")?, ignored_options })
}

/// The next epoch of the monitor map, since its release changes.
fn monmap(store: &CephStore, env: &dyn Env) -> Result<MonMap, ConvertError> {
    let map: MonMap = store.get("monmap", &store.last_committed("monmap")?.to_string())?;
    if map.stretch_mode_enabled {
        return Err(ConvertError::Refused("the cluster is in stretch mode, which loligo lacks".into()));
    }
    if map.min_mon_release < release::PACIFIC {
        return Err(ConvertError::Refused("the monitors are older than Ceph 16: upgrade them first".into()));
    }
    Ok(MonMap { epoch: map.epoch.next(), last_changed: env.now(), ..map })
}

/// The state of Ceph's `AuthMonitor`.
#[derive(Default)]
struct Auth {
    max_global_id: u64,
    data: KeyServerData,
}

impl Auth {
    fn decode_full(d: &mut Decoder<'_>) -> Result<Auth, DencError> {
        let _version = d.u8()?;
        Ok(Auth { max_global_id: d.u64()?, data: d.get()? })
    }

    /// Applies one commit. False if it has a change of an unknown kind.
    fn apply(&mut self, d: &mut Decoder<'_>) -> Result<bool, DencError> {
        const GLOBAL_ID: u32 = 0;
        const AUTH_DATA: u32 = 1;
        const NOTHING: u32 = 0;
        const ADD: u32 = 1;
        const DELETE: u32 = 2;
        const SET_ROTATING: u32 = 3;

        let _version = d.u8()?;
        while !d.is_empty() {
            let (_, mut change) = d.open("AuthMonitor::Incremental", 2)?;
            match change.u32()? {
                GLOBAL_ID => self.max_global_id = change.u64()?,
                AUTH_DATA => {
                    let _protocol = change.u32()?;
                    let mut data = change.sub("KeyServerData::Incremental")?;
                    let _version = data.u8()?;
                    match data.u32()? {
                        NOTHING => {}
                        ADD => _ = self.data.secrets.insert(data.get()?, data.get()?),
                        DELETE => _ = self.data.secrets.remove(&data.get::<AuthName>()?),
                        SET_ROTATING => self.data.decode_rotating(&mut data.sub("rotating secrets")?)?,
                        _ => return Ok(false),
                    }
                }
                _ => return Ok(false),
            }
        }
        Ok(true)
    }
}

fn convert_auth(store: &CephStore, keys: &mut Stored) -> Result<(), ConvertError> {
    let mut auth = Auth::default();
    let mut full = 0u64;
    if store.find("auth", "full_latest").is_some() {
        full = store.get("auth", "full_latest")?;
        auth = store.parse("auth", &format!("full_{full}"), Auth::decode_full)?;
    }

    for version in full.saturating_add(1)..=store.last_committed("auth")? {
        if !store.parse("auth", &version.to_string(), |d| auth.apply(d))? {
            return Err(ConvertError::Refused(format!("its key auth/{version} has an unknown change")));
        }
    }

    keys.retain(|key, _| !key.starts_with("auth/entity/"));
    for (name, entity) in &auth.data.secrets {
        keys.insert(format!("auth/entity/{}", key_name(name)), encoded(entity));
    }
    for (service, secrets) in &auth.data.rotating_secrets {
        keys.insert(format!("auth/rotating/{service}"), encoded(secrets));
    }
    keys.insert("auth/max_global_id".into(), encoded(&auth.max_global_id));
    Ok(())
}

/// Ceph keeps the central configuration among the config-keys. Returns the options that loligo ignores.
fn convert_config(store: &CephStore, keys: &mut Stored) -> Result<BTreeSet<String>, ConvertError> {
    let mut ignored = BTreeSet::new();
    for (name, value) in store.all("mon_config_key")? {
        match (name.strip_prefix("config/"), str::from_utf8(value)) {
            (Some(key), Ok(text)) => {
                let (who, option) = Who::split(key);
                keys.insert(format!("config/{}", who.key(&option)), encoded(&text.to_owned()));
                if options::find(&option).is_none_or(|known| known.is_ignored()) {
                    ignored.insert(option);
                }
            }
            (Some(key), Err(_)) => {
                return Err(ConvertError::Refused(format!("the value of the option {key} is not UTF-8")));
            }
            (None, _) => _ = keys.insert(format!("config-key/{name}"), encoded(value)),
        }
    }
    Ok(ignored)
}

/// The maps keep their bytes, and so the checksums that OSDs compare.
fn convert_osds(store: &CephStore, monmap: &MonMap, keys: &mut Stored) -> Result<(), ConvertError> {
    let first: u64 = store.get("osdmap", "first_committed")?;
    let last = store.last_committed("osdmap")?;
    let map: OsdMap = store.get("osdmap", &format!("full_{last}"))?;
    adopt::check(&map, monmap.fsid)?;

    if let Some((id, _)) = map.pools.iter().find(|(_, pool)| pool.flags & flag::CREATING != 0) {
        let name = map.pool_name(*id).unwrap_or_default();
        return Err(ConvertError::Refused(format!("pool '{name}' is still being created: wait for its PGs")));
    }

    adopt::begin_for(keys, &map);
    for epoch in first..=last {
        if epoch == first || epoch == last || epoch.is_multiple_of(FULL_EVERY.into()) {
            let full = store.bytes("osdmap", &format!("full_{epoch}"))?;
            keys.insert(num_key("osdmap/full/", epoch), full.clone());
        }
        if epoch > first {
            store.get::<OsdMapIncremental>("osdmap", &epoch.to_string())?;
            keys.insert(num_key("osdmap/inc/", epoch), store.bytes("osdmap", &epoch.to_string())?.clone());
        }
    }

    for osd in map.osds() {
        if let Some(metadata) = store.find("osd_metadata", &osd.0.to_string()) {
            keys.insert(format!("osd/metadata/{}", osd.0), metadata.clone());
        }
    }

    let snaps = store.all("osd_snap")?;
    for pool in map.pools.keys() {
        let prefix = format!("purged_snap_{}_", pool.0);
        let mut purged = IntervalSet::new();
        for (name, _) in snaps.iter().filter(|(name, _)| name.starts_with(&prefix)) {
            let (begin, end): (u64, u64) = store.get("osd_snap", name)?;
            purged.insert_range(begin, end.saturating_sub(begin));
        }
        crate::osd::purged::store(keys, *pool, &purged);
    }
    Ok(())
}

fn convert_file_systems(store: &CephStore, keys: &mut Stored) -> Result<(), ConvertError> {
    let epoch = store.last_committed("mdsmap")?;
    let map: FsMap = store.get("mdsmap", &epoch.to_string())?;
    if let Some(contradiction) = map.contradiction() {
        return Err(ConvertError::Refused(format!("its FSMap contradicts itself: {contradiction}")));
    }
    keys.insert(num_key("fsmap/full/", epoch), encoded(&map));

    if store.find("mds_metadata", "last_metadata").is_some() {
        let all: BTreeMap<u64, BTreeMap<String, String>> = store.get("mds_metadata", "last_metadata")?;
        for (gid, metadata) in all.iter().filter(|(gid, _)| map.mds_roles.contains_key(gid)) {
            keys.insert(format!("mds/metadata/{gid}"), encoded(metadata));
        }
    }
    Ok(())
}
