//! When a limping OSD may be taken out, and for how long it is then held down.

use crate::osd::state::Pending;
use crate::osd::tick::may_lose_one;
use crate::state::View;
use mgr_core::evacuation;
use mgr_core::pgmap::PgMap;
use std::collections::BTreeSet;
use types::osdmap::{OsdMap, flag, state};
use types::{Epoch, OsdId};

/// With these flags the OSD is to stay up, or its copies would not be made again.
const FLAGS_AGAINST_HOLD: u32 = flag::NODOWN | flag::NORECOVER | flag::NOBACKFILL;

impl Pending<'_> {
    /// Why the OSD must stay in, if it must.
    pub(super) fn objection(&self, v: &View, pgs: &PgMap, osd: OsdId) -> Option<String> {
        if !v.cfg.settings.flag("mon_osd_limp_mark_out") {
            return Some("mon_osd_limp_mark_out is off".to_owned());
        }
        if self.is_spared(v, osd) {
            return Some("it was marked in by hand".to_owned());
        }

        let map = self.peek();
        let flags = map.flags & (FLAGS_AGAINST_HOLD | flag::NOOUT | flag::NOUP);
        if flags != 0 {
            return Some(format!("the cluster has the flag {}", flag::names(flags)));
        }
        if map.flags_of(osd) & (state::NODOWN | state::NOOUT | state::NOUP) != 0 {
            return Some("it has the flag noout, nodown or noup".to_owned());
        }

        let mut limps = self.limps.all().into_iter();
        if let Some((other, _)) = limps.find(|(_, limp)| limp.weight.is_some() || limp.held_after.is_some()) {
            return Some(format!("osd.{other} is out for the same reason"));
        }
        if !self.can_mark_down(v, osd) {
            return Some("mon_osd_min_up_ratio holds".to_owned());
        }
        if !may_lose_one(map.num_in() as f64, map, v.cfg.settings.num("mon_osd_min_in_ratio")) {
            return Some("mon_osd_min_in_ratio holds".to_owned());
        }
        if has_mixed_versions(v) {
            return Some("the OSDs run different versions".to_owned());
        }

        evacuation::check(pgs, map, osd).err().map(|obstacle| obstacle.to_string())
    }

    /// The OSD that is held down, if none has failed since. It has the copies that PGs lack, and boots as
    /// soon as another OSD is marked down.
    pub(crate) fn osd_in_reserve(&self) -> Option<OsdId> {
        self.limps.all().into_iter().find_map(|(name, limp)| {
            let osd = name.parse().map(OsdId).ok()?;
            (!has_other_failed(self.peek(), osd, limp.held_after?)).then_some(osd)
        })
    }
}

/// An upgrade or a takeover is under way, and will stop one OSD after the other.
fn has_mixed_versions(v: &View) -> bool {
    let map = &v.osd.map;
    let version = |osd| (v.osd.meta(osd, levels::METADATA_KEY), v.osd.meta(osd, "ceph_version"));
    let versions: BTreeSet<_> = map.osds().filter(|osd| map.is_up(*osd)).map(version).collect();
    versions.len() > 1
}

/// True while an OSD that was up until the map `held_after` is to stay down.
///
/// If it were up, it would stand in for the copies that are being made, and each write would wait for it
/// again. But its data is a reserve that any further failure calls on.
pub(super) fn hold_lasts(map: &OsdMap, pgs: &PgMap, osd: OsdId, held_after: Epoch) -> bool {
    let is_wanted_up = map.flags & FLAGS_AGAINST_HOLD != 0 || map.is_nodown(osd) || map.is_in(osd);
    !is_wanted_up && !has_other_failed(map, osd, held_after) && evacuation::is_under_way(pgs, osd)
}

fn has_other_failed(map: &OsdMap, osd: OsdId, since: Epoch) -> bool {
    map.osds().any(|other| other != osd && map.info(other).is_some_and(|info| info.down_at > since))
}
