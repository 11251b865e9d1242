//! [`Staleness`]: whether the monitors' store is older than the OSDs' maps, whose epochs it would use again.

use crate::state::View;
use types::OsdId;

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
    claim: Option<Claim>,
    proof: Option<String>,
}

impl Staleness {
    /// Why this monitor must stop.
    pub(crate) fn proof(&self) -> Option<&str> {
        self.proof.as_deref()
    }

    /// Notes that an OSD has this epoch, which the monitor lacks. `line` says so.
    pub(crate) fn osd_is_ahead(&mut self, v: &View, osd: OsdId, epoch: u64, line: String) {
        if v.mon.map.mons.len() == 1 {
            self.proof.get_or_insert(line);
            return;
        }

        // An OSD that returns with the maps of another history must not stop a whole quorum.
        if v.osd.map.is_up(osd) {
            self.claim.get_or_insert(Claim { epoch, line, ticks: 0 });
        }
    }

    /// A tick at which the monitor serves. One whose clock has stalled trusts a lease that has ended, and so
    /// may only have lagged behind the others.
    pub(crate) fn tick(&mut self, v: &View) {
        self.claim.take_if(|claim| claim.epoch <= u64::from(v.osd.map.epoch.0));
        let Some(claim) = &mut self.claim else { return };

        claim.ticks += 1;
        if claim.ticks >= TICKS_TO_CONFIRM {
            self.proof.get_or_insert_with(|| claim.line.clone());
        }
    }
}
