//! The storage's format level: `format-level status`, `format-level finalize`, and who may boot at it.
//!
//! Monitors and OSDs announce their newest level in their metadata. Monitors of every release replace that
//! whole at each start of a daemon, so an announcement does not outlive a rollback.

use crate::run::Run::{self, Across, Report};
use crate::session::Session;
use crate::state::{PendingState, View};
use crate::volatile::VolatileState;
use bytes::Bytes;
use command::{Answer, CommandRequest, done, render};
use levels::{Level, Status, StorageLevel};
use messages::{MFormatLevel, Message};
use serde_json::json;
use std::collections::BTreeMap;
use types::logentry::LogPrio;
use types::monmap::MonMap;
use types::osdmap::{OsdMap, state};
use types::pool::autoscale;
use types::{Epoch, Errno, OsdId};

pub(crate) const COMMANDS: &[(&str, Run)] =
    &[("format-level status", Report(show)), ("format-level finalize", Across(finalize))];

type Metadata = BTreeMap<String, String>;

fn announced(metadata: Option<&Metadata>) -> u16 {
    levels::announced(metadata.and_then(|m| m.get(levels::METADATA_KEY)).map(String::as_str))
}

/// The newest level that an OSD reads; `None` for one of stock's, which has none of our formats.
fn osd_reads(metadata: &Metadata) -> Option<u16> {
    let is_ours = metadata.get("osd_objectstore").is_some_and(|store| store == crate::osd::OURS);
    is_ours.then(|| announced(Some(metadata)))
}

/// Why an OSD with this metadata may not boot at `level`, if it may not.
pub(crate) fn boot_refusal(level: StorageLevel, osd: OsdId, metadata: &Metadata) -> Option<String> {
    let reads = osd_reads(metadata).filter(|reads| *reads < level.number())?;
    Some(format!(
        "osd.{osd} may not boot: format level {level} is in use, and it reads up to level {reads}. Start it \
         with the new program"
    ))
}

fn monitors<'a>(
    v: &View,
    map: &MonMap,
    volatile: &VolatileState,
    metadata: impl Fn(&str) -> Option<&'a Metadata>,
) -> Vec<(String, u16)> {
    let reads = |name: &String| match volatile.announced.get(name) {
        Some(reads) if v.quorum.quorum.contains(name) => *reads,
        Some(reads) => announced(metadata(name)).min(*reads),
        None => announced(metadata(name)),
    };
    map.ranks.iter().map(|name| (format!("mon.{name}"), reads(name))).collect()
}

/// Makes the metadata of the quorum's monitors agree with what they announced when they connected. Their own
/// a report can be lost with a leader, and the metadata is all that a later leader knows of one that is down.
pub(crate) fn tick(v: &View, volatile: &VolatileState, mon: &mut super::Pending<'_>) {
    for (name, reads) in volatile.announced.iter().filter(|(name, _)| v.quorum.quorum.contains(name)) {
        if announced(mon.metadata.get(name)) != *reads && mon.peek().mons.contains_key(name) {
            let mut metadata = mon.metadata.get(name).cloned().unwrap_or_default();
            metadata.insert(levels::METADATA_KEY.to_owned(), reads.to_string());
            mon.metadata.set(name.clone(), metadata);
        }
    }
}

fn osds<'a>(map: &OsdMap, metadata: impl Fn(&str) -> Option<&'a Metadata>) -> Vec<(String, u16)> {
    let reads = |osd: OsdId| match metadata(&osd.to_string()) {
        Some(metadata) => osd_reads(metadata),
        // After a rebuild or a takeover, nothing is known of an OSD until it boots. A new one has no data.
        None => map.info(osd).is_some_and(|i| i.up_from > Epoch(0)).then_some(levels::FIRST),
    };

    let living = map.osds().filter(|osd| map.state_of(*osd) & state::DESTROYED == 0);
    living.filter_map(|osd| Some((format!("osd.{osd}"), reads(osd)?))).collect()
}

fn show(v: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    let monitors = monitors(v, v.monmap(), volatile, |name| v.mon.metadata.get(name));
    let osds = osds(&v.osd.map, |id| v.osd.metadata.get(id));
    let status = Status::new(v.mon.level, monitors.into_iter().chain(osds));
    render(a, &json!(status), || format!("{status}\n"))
}

/// Goes by the next state: a boot that is pending for the same commit counts.
fn finalize(v: &View, volatile: &VolatileState, d: &mut PendingState<'_>, _: &CommandRequest) -> Answer {
    let monitors = monitors(v, d.mon.peek(), volatile, |name| d.mon.metadata.get(name));
    let osds = osds(d.osd.peek(), |id| d.osd.metadata.get(id));
    let status = Status::new(d.mon.level(), monitors.into_iter().chain(osds));
    let level = status.finalize().map_err(|lagging| (Errno::EBUSY, lagging.to_string()))?;
    if level > d.mon.level() {
        if d.mon.level() < StorageLevel::V2 {
            hold_autoscaler_back(v, d);
        }
        if d.mon.level() < StorageLevel::V5 && level >= StorageLevel::V5 {
            d.auth.keep_inherited_cipher();
        }
        d.mon.raise_level(level, v.now);
        raise_release(d);
        v.clog(LogPrio::INFO, format!("the upgrade is finalized: format level {level} is in use"));
    }

    done(format!("format level {level} is in use"))
}

/// Makes the OSDMap and the daemons' versions follow the new level, in the same commit.
fn raise_release(d: &mut PendingState<'_>) {
    let release = d.mon.release();
    d.osd.raise_release(release);

    for table in [&mut d.mon.metadata, &mut d.osd.metadata, &mut d.mds.metadata] {
        let names: Vec<String> = table.names("").map(str::to_owned).collect();
        for name in names {
            let metadata = table.get(&name).cloned().unwrap_or_default();
            table.set(name, release.shown_metadata(metadata));
        }
    }
}

/// A pool from stock's monitors may be in mode `on`, which has had no effect since. Finalizing is not
/// to resize it.
fn hold_autoscaler_back(v: &View, d: &mut PendingState<'_>) {
    let map = d.osd.peek();
    for (id, _) in map.pools.iter().filter(|(_, p)| p.pg_autoscale_mode == autoscale::ON) {
        d.keys.set(mgr_core::autoscaler::unconfirmed_key(*id), Bytes::new());
        let name = map.pool_name(*id).unwrap_or_default();
        v.clog(
            LogPrio::INFO,
            format!("pool '{name}' is not autoscaled until its pg_autoscale_mode is set again"),
        );
    }
}

/// The level for a subscriber that has not been told of it.
pub(crate) fn subscribed(v: &View, s: &mut Session) -> Option<Message> {
    let level = v.mon.level.number();
    s.is_due(MFormatLevel::SUBSCRIPTION, level.into())
        .then(|| Message::new(&MFormatLevel { level }, s.features()))
}
