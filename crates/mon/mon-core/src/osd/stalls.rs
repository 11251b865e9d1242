//! OSDs that report a stall of their own disk: they are marked down, and health names them.
//!
//! Such a report needs no second reporter and no grace, so it also works on one host. It comes over another
//! session than the OSD's usual one, and is repeated each second while the stall lasts. So nothing of it is
//! stored, and a new leader soon knows it, too.

use super::state::Pending;
use crate::state::View;
use messages::MOsdFailure;
use messages::stall::DiskStall;
use std::collections::BTreeMap;
use std::time::Duration;
use types::servicemap::{HealthCheckMap, HealthStatus};
use types::{OsdId, Utime};

/// A stall that is not reported again for so long has ended, or its OSD has.
const FORGET_AFTER: Duration = Duration::from_secs(30);

/// The last report of each stalled OSD, and when it came.
#[derive(Debug, Default)]
pub(crate) struct Stalls(BTreeMap<OsdId, (DiskStall, Utime)>);

impl Stalls {
    /// Takes an OSD's report on itself.
    pub fn report(&mut self, v: &View, pending: &mut Pending<'_>, m: &MOsdFailure) {
        let osd = m.target_osd;
        let map = &v.osd.map;

        // The map has only one of the addresses of an OSD that booted by protocol v1.
        let is_current = map.addrs(osd).is_some_and(|a| a.0.iter().any(|a| m.target_addrs.0.contains(a)));
        if m.fsid != v.fsid() || !map.exists(osd) || (map.is_up(osd) && !is_current) {
            return;
        }

        let Some(stall) = m.stall() else {
            self.0.remove(&osd);
            return;
        };
        self.0.insert(osd, (stall, v.now));

        // It is not known to be dead: it may serve reads from memory until its leases end.
        if map.is_up(osd) && pending.can_mark_down(v, osd) {
            pending.mark_down(v, osd, &stall.to_string());
        }
    }

    /// Adds `OSD_DISK_STALLED`.
    pub fn checks(&self, v: &View, out: &mut HealthCheckMap) {
        let map = &v.osd.map;
        let current = self.0.iter().filter(|(o, (_, at))| map.exists(**o) && v.now.since(*at) < FORGET_AFTER);
        let detail: Vec<String> = current
            .map(|(osd, (stall, _))| {
                let state =
                    if map.is_up(*osd) { "up, since nodown or mon_osd_min_up_ratio holds" } else { "down" };
                format!("osd.{osd}: {stall}; it is {state}")
            })
            .collect();

        let summary = match detail.len() {
            0 => return,
            1 => "1 OSD has a disk that does not answer".to_owned(),
            n => format!("{n} OSDs have disks that do not answer"),
        };
        out.add("OSD_DISK_STALLED", HealthStatus::Warn, summary, detail.len(), detail);
    }
}
