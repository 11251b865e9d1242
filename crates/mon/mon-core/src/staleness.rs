//! [`Staleness`]: whether the monitors' store is older than the OSDs' maps, whose epochs it would use again.

use crate::event::LogLevel;
use crate::state::View;
use messages::MOsdBoot;
use std::collections::BTreeMap;
use types::OsdId;
use types::logentry::LogPrio;

/// They outlast a read lease, so a monitor that serves at the last one has heard from its quorum since.
const TICKS_TO_CONFIRM: u32 = 3;

/// An OSD has said that it has a later map than this monitor.
struct Claim {
    epoch: u64,
    line: String,
    ticks: u32,
}

#[derive(Default)]
pub(crate) struct Staleness {
    /// The OSDs that are ahead of this monitor, with their epochs.
    ahead: BTreeMap<OsdId, u64>,
    claim: Option<Claim>,
    proof: Option<String>,
}

fn newest(v: &View) -> u64 {
    v.osd.map.epoch.0.into()
}

/// True if the OSD that boots has a store that this cluster has made for it.
pub(crate) fn has_own_store(v: &View, osd: OsdId, boot: &MOsdBoot) -> bool {
    let uuid = v.osd.map.uuid(osd).unwrap_or_default();
    let store = &boot.superblock;
    store.cluster_fsid == v.fsid() && store.whoami == osd && (uuid.is_zero() || uuid == store.osd_fsid)
}

impl Staleness {
    /// Why this monitor must stop.
    pub(crate) fn proof(&self) -> Option<&str> {
        self.proof.as_deref()
    }

    /// True while this monitor must make no OSDMap. It would reuse an epoch, and so hide the gap.
    pub(crate) fn holds_maps(&self, v: &View) -> bool {
        self.proof.is_some() || self.claim.as_ref().is_some_and(|claim| claim.epoch > newest(v))
    }

    /// Notes the newest epoch of an OSD that is known to be this cluster's. True if the monitor lacks it.
    pub(crate) fn osd_has(&mut self, v: &View, osd: OsdId, epoch: u64) -> bool {
        let map = &v.osd.map;
        if epoch <= newest(v) {
            return false;
        }

        let line = format!(
            "osd.{osd} has OSDMap e{epoch}, but the monitors' newest is e{}: their store is older than the OSDs. \
             Stop them, and use a newer store or `loligo mon rebuild`",
            map.epoch
        );
        v.note(LogLevel::Error, line.clone());
        v.clog(LogPrio::ERROR, line.clone());

        if v.mon.map.mons.len() == 1 {
            self.proof.get_or_insert(line);
            return true;
        }

        // An OSD that returns with the maps of another history must not stop a whole quorum.
        self.ahead.insert(osd, epoch);
        self.ahead.retain(|osd, epoch| *epoch > newest(v) && map.exists(*osd));
        if map.is_up(osd) || self.ahead.len() > map.num_osds() / 2 {
            self.claim.take_if(|claim| claim.epoch <= newest(v));
            self.claim.get_or_insert(Claim { epoch, line, ticks: 0 });
        }

        true
    }

    /// A tick at which the monitor serves. One whose clock has stalled trusts a lease that has ended, and so
    /// may only have lagged behind the others.
    pub(crate) fn tick(&mut self, v: &View) {
        self.claim.take_if(|claim| claim.epoch <= newest(v));
        let Some(claim) = &mut self.claim else { return };

        claim.ticks += 1;
        if claim.ticks >= TICKS_TO_CONFIRM {
            self.proof.get_or_insert_with(|| claim.line.clone());
        }
    }
}
