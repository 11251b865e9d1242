//! What time does to the FSMap: silent daemons are replaced, ranks without a daemon get one, file systems
//! grow and shrink.

use super::roles::{available_standby, can_serve, follow, human, is_loligo, promote, replacement_for};
use super::state::{LastBeacon, Pending};
use crate::event::LogLevel;
use crate::osd;
use crate::state::View;
use std::time::Duration;
use types::fsmap::FSCID_NONE;
use types::logentry::LogPrio;
use types::mdsmap::{flag, state};

/// So long without a tick is never normal.
const TICK_MISSED: Duration = Duration::from_secs(3);
/// The kernel closes the sockets of a process that dies, and our MDS, if it lives, is back at once with a
/// beacon on a new session. So this replaces the grace for it. (Stock's waits for its next beacon's time.) A
/// mistake costs a failover and no data: a replaced daemon is blocklisted.
const RECONNECT_GRACE: Duration = Duration::from_secs(1);

impl Pending<'_> {
    pub(crate) fn tick(&mut self, v: &View, osd: &mut osd::Pending<'_>) {
        self.first_standbys();
        let all: Vec<i32> = self.peek().filesystems.keys().copied().collect();
        for fscid in &all {
            self.resize(v, *fscid);
        }

        self.silent_mds(v, osd);
        self.fill_all(v);
        for fscid in &all {
            self.affinity(v, osd, *fscid);
        }
    }

    /// Failed ranks of every file system get a daemon, while there is one.
    pub(crate) fn fill_all(&mut self, v: &View) {
        let all: Vec<i32> = self.peek().filesystems.keys().copied().collect();
        all.into_iter().for_each(|fscid| self.fill(v, fscid));
    }

    /// The first standby that a serving file system sees makes it want one from then on.
    fn first_standbys(&mut self) {
        let waiting = self.peek().standby_daemons.len();
        let due: Vec<i32> = self
            .peek()
            .filesystems
            .iter()
            .filter(|(_, f)| {
                let m = &f.mds_map;
                m.standby_count_wanted == -1
                    && m.num_in_state(state::ACTIVE) > 0
                    && m.num_in_state(state::STANDBY_REPLAY) + waiting > 0
            })
            .map(|(id, _)| *id)
            .collect();

        for id in due {
            if let Some(f) = self.next().filesystems.get_mut(&id) {
                f.mds_map.standby_count_wanted = 1;
            }
        }
    }

    /// Ranks are added up to `max_mds`, one at a time; surplus ones stop, the last first.
    fn resize(&mut self, v: &View, fscid: i32) {
        let next = self.peek();
        let Some(f) = next.filesystems.get(&fscid) else { return };
        let m = &f.mds_map;
        let committed = v.mds.map.filesystems.get(&fscid).is_some_and(|f| f.mds_map.is_resizeable());
        if !m.is_resizeable() || !committed {
            return;
        }

        let have = m.in_ranks.len() as i32;
        let want = m.max_mds;
        let name = m.fs_name.clone();
        if have < want && !m.has_flag(flag::NOT_JOINABLE) {
            let rank = (0..).find(|r| !m.in_ranks.contains(r)).unwrap_or(0);
            let Some(gid) = replacement_for(next, fscid, rank) else { return };
            let who = next.info(gid).map(human).unwrap_or_default();
            let text =
                format!("{who} assigned to filesystem {name} as rank {rank} (now has {} ranks)", have + 1);
            v.clog(LogPrio::INFO, text);
            promote(self.next(), gid, fscid, rank);
        } else if have > want {
            let Some(i) = m.info_of_rank(have - 1).filter(|i| i.state == state::ACTIVE) else { return };
            let gid = i.global_id;
            let who = human(i);
            v.clog(LogPrio::INFO, format!("stopping {who}"));
            if let Some(i) = self.next().info_mut(gid) {
                i.state = state::STOPPING;
            }
        }
    }

    /// Daemons without a beacon for `mds_beacon_grace` are laggy, and so are ours whose session has ended.
    /// Who can be replaced is.
    fn silent_mds(&mut self, v: &View, osd: &mut osd::Pending<'_>) {
        let grace = v.cfg.settings.secs("mds_beacon_grace").max(Duration::from_secs(1));
        let interval = v.cfg.settings.secs("mds_beacon_interval");
        let slept = v.now.since(*self.last_tick);
        let is_set_back = v.now < std::mem::replace(self.last_tick, v.now);
        if is_set_back || slept > grace.saturating_sub(interval).max(TICK_MISSED) {
            // It was this monitor that was away: nobody's silence counts.
            let line = format!("resetting beacon timeouts after a delay of {:.1} s", slept.as_secs_f64());
            v.note(LogLevel::Info, line);
            self.beacons
                .values_mut()
                .for_each(|last| *last = LastBeacon { at: v.now, closed: None, ..*last });
            return;
        }

        let is_silent = |gid: u64, last: &LastBeacon| {
            let has_left = last.closed.is_some_and(|at| v.now.since(at) >= RECONNECT_GRACE);
            v.now.since(last.at) >= grace || (has_left && self.peek().info(gid).is_some_and(is_loligo))
        };
        let silent: Vec<u64> =
            self.beacons.iter().filter(|(gid, last)| is_silent(**gid, last)).map(|(gid, _)| *gid).collect();
        for gid in silent {
            if self.peek().info(gid).is_none() {
                self.beacons.remove(&gid);
                continue;
            }
            self.silent_daemon(v, osd, gid);
        }
    }

    fn silent_daemon(&mut self, v: &View, osd: &mut osd::Pending<'_>, gid: u64) {
        let Some(info) = self.peek().info(gid).cloned() else { return };
        if !info.is_laggy() {
            let line = format!("no beacon from mds.{} ({gid}, rank {}): laggy", info.name, info.rank);
            v.note(LogLevel::Error, line);
            let now = v.now;
            if let Some(i) = self.next().info_mut(gid) {
                i.laggy_since = now;
            }
        }

        if info.is_frozen() {
            return;
        }

        if matches!(info.state, state::STANDBY | state::STANDBY_REPLAY) {
            let text = format!("{} is removed because it is dead or otherwise unavailable.", human(&info));
            v.clog(LogPrio::INFO, text);
            self.fail(v, osd, gid);
            return;
        }
        let Some(fscid) = self.peek().mds_roles.get(&gid).copied().filter(|f| *f != FSCID_NONE) else {
            return;
        };

        let joinable =
            self.peek().filesystems.get(&fscid).is_some_and(|f| !f.mds_map.has_flag(flag::NOT_JOINABLE));
        let Some(heir) = replacement_for(self.peek(), fscid, info.rank).filter(|_| joinable) else {
            return;
        };

        let who = self.peek().info(heir).map(human).unwrap_or_default();
        let text = format!(
            "{} is not responding, replacing it as rank {} with standby {who}",
            human(&info),
            info.rank
        );

        v.clog(LogPrio::WARN, text);
        self.fail(v, osd, gid);
        promote(self.next(), heir, fscid, info.rank);
    }

    /// Failed ranks get a daemon; where nothing failed, ranks get followers if they may have them.
    fn fill(&mut self, v: &View, fscid: i32) {
        let Some(f) = self.peek().filesystems.get(&fscid) else { return };
        if f.mds_map.has_flag(flag::NOT_JOINABLE) {
            return;
        }

        let failed = f.mds_map.failed.clone();
        let name = f.mds_map.fs_name.clone();
        for rank in failed {
            let Some(gid) = replacement_for(self.peek(), fscid, rank) else { break };
            let who = self.peek().info(gid).map(human).unwrap_or_default();
            let text = format!("Standby {who} assigned to filesystem {name} as rank {rank}");
            v.clog(LogPrio::INFO, text);
            promote(self.next(), gid, fscid, rank);
        }

        loop {
            let Some(f) = self.peek().filesystems.get(&fscid) else { return };
            let m = &f.mds_map;
            if !m.has_flag(flag::ALLOW_STANDBY_REPLAY) || !m.is_resizeable() {
                return;
            }

            let followed =
                |r: &i32| m.mds_info.values().any(|i| i.rank == *r && i.state == state::STANDBY_REPLAY);
            let free = m
                .in_ranks
                .iter()
                .find(|r| !followed(r) && m.info_of_rank(**r).is_some_and(|i| i.state == state::ACTIVE));
            let (Some(rank), Some(gid)) = (free.copied(), available_standby(self.peek(), fscid)) else {
                return;
            };
            follow(self.next(), gid, fscid, rank);
        }
    }

    /// Where a waiting daemon prefers this file system, an active one that does not makes room.
    fn affinity(&mut self, v: &View, osd: &mut osd::Pending<'_>, fscid: i32) {
        let next = self.peek();
        let Some(f) = next.filesystems.get(&fscid) else { return };
        let m = &f.mds_map;
        let mut standbys = next.standby_daemons.values();
        let eager =
            standbys.find(|i| i.join_fscid == fscid && !i.is_laggy() && !i.is_frozen() && can_serve(i, m));
        let (Some(eager), true) = (eager, m.is_resizeable() && !m.has_flag(flag::NOT_JOINABLE)) else {
            return;
        };

        let other =
            m.mds_info.values().find(|i| i.state == state::ACTIVE && i.join_fscid != fscid && !i.is_frozen());
        let Some(other) = other.cloned() else { return };
        let heir = eager.global_id;
        let text =
            format!("Dropping low affinity active {} in favor of higher affinity standby.", human(&other));
        v.clog(LogPrio::INFO, text);
        self.fail(v, osd, other.global_id);
        promote(self.next(), heir, fscid, other.rank);
    }
}
