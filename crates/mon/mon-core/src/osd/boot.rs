//! OSDs that come and go: boot, and the end that an OSD reports of itself.

use super::beacons::Beacon;
use super::flags::{set_state, set_weight};
use super::state::Pending;
use super::tick::may_lose_one;
use crate::event::LogLevel;
use crate::response::Response;
use crate::session::Session;
use crate::state::View;
use levels::StorageLevel;
use messages::{MMonCommandAck, MOsdBoot, MOsdMarkMeDead, MOsdMarkMeDown, Message};
use std::sync::Arc;
use types::bounds::exceeds_metadata_limits;
use types::logentry::LogPrio;
use types::osdmap::{flag, state};
use types::{Epoch, Errno, OsdId, Release};

/// Largest id that an OSD may boot with (`mon_max_osd`).
const OSD_ID_MAX: i32 = 10_000;

impl Pending<'_> {
    pub(crate) fn boot(
        &mut self,
        v: &View,
        level: StorageLevel,
        s: &Session,
        osd: OsdId,
        m: MOsdBoot,
    ) -> Response {
        let addrs = s.peer.addrs.clone();
        let features = s.peer.features;
        let fsid = v.fsid();
        let map = &v.osd.map;
        if m.superblock.cluster_fsid != fsid || m.superblock.whoami != osd || osd.0 < 0 || osd.0 >= OSD_ID_MAX
        {
            return Response::Nothing;
        }

        if exceeds_metadata_limits(&m.metadata) {
            let line = format!("ignoring the boot of osd.{osd}: its metadata is too large");
            v.note(LogLevel::Error, line);
            return Response::Nothing;
        }

        let uuid = map.uuid(osd).unwrap_or_default();
        if map.exists(osd) && !uuid.is_zero() && uuid != m.superblock.osd_fsid {
            let text =
                format!("osd.{osd} boots with uuid {}, the map has {uuid}: ignored", m.superblock.osd_fsid);
            v.clog(LogPrio::WARN, text);
            return Response::Nothing;
        }

        let refusal = crate::mon::level::boot_refusal(level, osd, &m.metadata);
        if let Some(rs) = refusal.or_else(|| self.admit_release(v, osd, &m).err()) {
            v.clog(LogPrio::WARN, rs.clone());
            // A boot has no answer, but an OSD of any release logs a refused command.
            let r = Errno::EPERM.negated();
            let cmd = vec!["boot".to_owned()];
            return Response::Send(Message::new(
                &MMonCommandAck { r, rs, cmd, ..Default::default() },
                s.features(),
            ));
        }

        // (One that was marked down by mistake moves to another cluster address, and an older message of it
        // may come first.)
        if map.is_up(osd)
            && map.addrs(osd) == Some(&addrs)
            && map.cluster_addrs.get(osd.0 as usize) == Some(&m.cluster_addrs)
            && map.info(osd).is_some_and(|i| i.up_from > m.boot_epoch)
        {
            return Response::Maps(m.boot_epoch.0 + 1);
        }

        // A repeat of a boot that was granted may come late, when its sender has failed since.
        let sent_in = m.paxos.version.max(m.superblock.current_epoch.0.into());
        let was_granted = map.info(osd).is_some_and(|i| u64::from(i.up_from.0) > sent_in);
        if was_granted && !map.is_up(osd) && map.addrs(osd) == Some(&addrs) {
            return Response::Maps(m.superblock.current_epoch.0.saturating_add(1));
        }

        let metadata = Release::at(level).shown_metadata(m.metadata.clone());

        // Already here, because the format level that it announces holds whether or not it comes up now.
        if map.exists(osd) {
            self.metadata.set(osd.0.to_string(), metadata.clone());
        }

        if map.has_flag(flag::NOUP) || map.flags_of(osd) & state::NOUP != 0 {
            return Response::Nothing;
        }
        if map.is_up(osd) {
            // Its former incarnation ends first; the boot is handled again when that is committed.
            self.mark_down(v, osd, "has booted again");
            return Response::Again(Message::new(&m, s.features()));
        }

        let epoch = map.epoch;
        let old = map.info(osd).copied().unwrap_or_default();
        let oldstate = map.state_of(osd);
        let new_in = (v.cfg.settings.flag("mon_osd_auto_mark_auto_out_in") && oldstate & state::AUTOOUT != 0)
            || (v.cfg.settings.flag("mon_osd_auto_mark_new_in")
                && (oldstate & state::NEW != 0 || oldstate == 0))
            || v.cfg.settings.flag("mon_osd_auto_mark_in");

        let noin = map.has_flag(flag::NOIN) || map.flags_of(osd) & state::NOIN != 0;
        let next = self.next();
        let i = osd.0 as usize;
        if next.max_osd <= osd.0 {
            next.set_max_osd(osd.0 + 1);
        }

        set_state(next, osd, state::EXISTS | state::UP, true);
        set_state(next, osd, state::DESTROYED | state::STOP, false);
        Arc::make_mut(&mut next.client_addrs)[i] = addrs.clone();

        // A blank address means the one the session comes from, but OSDs send all three.
        Arc::make_mut(&mut next.cluster_addrs)[i] = m.cluster_addrs.clone();
        Arc::make_mut(&mut next.hb_back_addrs)[i] = m.hb_back_addrs.clone();
        Arc::make_mut(&mut next.hb_front_addrs)[i] = m.hb_front_addrs.clone();
        Arc::make_mut(&mut next.osd_uuid)[i] = m.superblock.osd_fsid;

        let info = &mut Arc::make_mut(&mut next.osd_info)[i];
        if m.superblock.newest_map == Epoch(0) && old.up_from > old.lost_at {
            // A fresh store under an id that was used before: what it had is lost.
            info.lost_at = epoch;
        }

        let mounted = m.superblock.mounted;
        let clean = m.superblock.clean_thru;
        if (mounted, clean) > (old.last_clean_begin, old.last_clean_end) {
            (info.last_clean_begin, info.last_clean_end) = (mounted, clean);
        }

        let x = &mut Arc::make_mut(&mut next.osd_xinfo)[i];
        x.features = if m.osd_features != 0 { m.osd_features } else { features };
        let old_weight = x.old_weight;
        x.last_purged_snaps_scrub = m.superblock.last_purged_snaps_scrub;

        if new_in && !noin {
            if next.osd_weight[i] == 0 {
                Arc::make_mut(&mut next.osd_xinfo)[i].old_weight = 0;
                set_weight(next, osd, if old_weight > 0 { old_weight } else { types::osdmap::WEIGHT_IN });
            }
            set_state(next, osd, state::NEW | state::AUTOOUT, false);
        }

        self.metadata.set(osd.0.to_string(), metadata);
        self.failures.forget(osd);
        self.down_since.remove(&osd);
        self.beacons.insert(osd, Beacon::awaited(v.now));
        v.clog(LogPrio::INFO, format!("osd.{osd} {addrs} boot"));
        let first = m.superblock.current_epoch.0.max(m.boot_epoch.0) + 1;
        Response::MapsLater(first)
    }

    /// Records in the pending map that an OSD is down.
    pub(crate) fn mark_down(&mut self, v: &View, osd: OsdId, why: &str) {
        if !self.peek().is_up(osd) {
            return;
        }

        set_state(self.next(), osd, state::UP, false);
        self.down_since.insert(osd, v.now);
        self.failures.forget(osd);
        self.beacons.remove(&osd);
        v.clog(LogPrio::INFO, format!("osd.{osd} marked down: {why}"));
    }

    /// Records in the pending map that a process that was up is not only silent but gone: new primaries need
    /// not wait for its leases.
    pub(crate) fn mark_dead(&mut self, osd: OsdId) {
        let epoch = self.is.map.epoch;
        if let Some(x) = Arc::make_mut(&mut self.next().osd_xinfo).get_mut(osd.0 as usize) {
            x.dead_epoch = x.dead_epoch.max(epoch);
        }
    }

    /// `can_mark_down`: the flags allow it, and enough OSDs are up.
    pub(crate) fn can_mark_down(&self, v: &View, osd: OsdId) -> bool {
        let m = self.peek();
        if m.is_nodown(osd) {
            return false;
        }

        may_lose_one(m.num_up() as f64, m, v.cfg.settings.num("mon_osd_min_up_ratio"))
    }

    pub(crate) fn mark_me_down(&mut self, v: &View, s: &Session, osd: OsdId, m: MOsdMarkMeDown) -> Response {
        if m.fsid != v.fsid() || m.target_osd != osd {
            return Response::Nothing;
        }

        let blocked = v.osd.map.is_nodown(osd);
        if v.osd.map.is_up(osd) && v.osd.map.addrs(osd) == Some(&m.target_addrs) && !blocked {
            self.mark_down(v, osd, "it said so");
            if m.down_and_dead {
                self.mark_dead(osd);
            }
        }

        match m.request_ack {
            true => Response::Later(Message::new(&MOsdMarkMeDown { request_ack: false, ..m }, s.features())),
            false => Response::Nothing,
        }
    }

    pub(crate) fn mark_me_dead(&mut self, v: &View, osd: OsdId, m: MOsdMarkMeDead) -> Response {
        if m.fsid != v.fsid() || m.target_osd != osd || v.osd.map.is_up(osd) || !v.osd.map.exists(osd) {
            return Response::Nothing;
        }

        let epoch = v.osd.map.epoch;
        let x = &mut Arc::make_mut(&mut self.next().osd_xinfo)[osd.0 as usize];
        // It speaks of a map that it has seen.
        x.dead_epoch = x.dead_epoch.max(m.epoch.min(epoch));
        Response::MapsLater(m.epoch.0 + 1)
    }
}
