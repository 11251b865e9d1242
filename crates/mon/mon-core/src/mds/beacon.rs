//! Beacons: a daemon says that it lives and which state it wants; the answer carries the epoch that it must
//! have.

use super::publish;
use super::roles::{LOLIGO_MDS, damaged, erase, human, insert, role, stop, transition_valid};
use super::state::{LastBeacon, Pending};
use crate::event::LogLevel;
use crate::osd;
use crate::response::Response;
use crate::session::Session;
use crate::state::View;
use messages::{MMdsBeacon, MMdsLoadTargets, Message, PaxosHeader};
use std::collections::BTreeSet;
use types::Epoch;
use types::bounds::{bytes_of, exceeds_metadata_limits};
use types::fsmap::FSCID_NONE;
use types::logentry::LogPrio;
use types::mdsmap::{MdsInfo, state};

/// Daemons that are known at once; more are not taken in.
const DAEMONS_MAX: usize = 4096;
/// Longest name of a daemon.
const NAME_MAX: usize = 256;
/// Complaints of one daemon that are kept, and their bytes.
const METRICS_MAX: usize = 1000;
const HEALTH_MAX: usize = 256 << 10;
/// Bytes of what a daemon knows of the on-disk format; they are in every map that it is in.
const COMPAT_MAX: usize = 16 << 10;

/// The answer to a beacon, with an epoch that is committed when it leaves.
fn reply(s: &Session, b: &MMdsBeacon, epoch: Epoch) -> Message {
    let r = MMdsBeacon {
        paxos: PaxosHeader::new(epoch.0.into()),
        fsid: b.fsid,
        global_id: b.global_id,
        state: b.state,
        seq: b.seq,
        name: b.name.clone(),
        mds_features: types::features::SUPPORTED,
        ..MMdsBeacon::default()
    };
    Message::new(&r, s.features())
}

/// Tells a daemon that it is in no map: it starts anew, or ends.
fn null_map(v: &View, s: &Session) -> Message {
    Message::new(&publish::message(v, &v.mds.null_map(None), s), s.features())
}

fn is_allowed(v: &View, s: &Session, b: &MMdsBeacon) -> bool {
    // A daemon speaks of itself only: its name and its global id are those that its login proved.
    let own = s.peer.entity.strip_prefix("mds.") == Some(b.name.as_str()) && s.peer.global_id == b.global_id;
    let small = b.name.len() <= NAME_MAX
        && b.health.metrics.len() <= METRICS_MAX
        && !exceeds_metadata_limits(&b.sys_info)
        && b.health.metrics.iter().map(|m| m.message.len() + bytes_of(&m.metadata)).sum::<usize>()
            <= HEALTH_MAX
        && denc::to_bytes(&b.compat, denc::Features::ALL).len() <= COMPAT_MAX;

    if !own || !small {
        let line = format!("ignoring a beacon of mds.{} ({}) from {}", b.name, b.global_id, s.peer.entity);
        v.note(LogLevel::Error, line);
    }

    own && small
}

/// Keeps a daemon that is thought dead from writing; the OSDMap epoch that says so.
fn blocklist(v: &View, osd: &mut osd::Pending<'_>, info: &MdsInfo) -> Epoch {
    let seconds = v.cfg.settings.secs("mon_mds_blocklist_interval");
    // (None that has a rank is without an address.)
    osd.blocklist(v, std::slice::from_ref(&info.addrs), seconds).unwrap_or(Epoch(0))
}

impl Pending<'_> {
    /// The handler of `beacon`. Beacons wait while a proposal is in flight, so what is decided here is
    /// decided on the newest map.
    pub(crate) fn beacon(
        &mut self,
        v: &View,
        osd: &mut osd::Pending<'_>,
        s: &Session,
        b: MMdsBeacon,
    ) -> Response {
        if b.fsid != v.fsid() || !is_allowed(v, s, &b) {
            return Response::Nothing;
        }

        let gid = b.global_id;
        let Some(info) = self.peek().info(gid).cloned() else {
            if b.state == state::BOOT {
                return self.boot(v, osd, s, b);
            }
            v.note(
                LogLevel::Info,
                format!("mds.{} ({gid}) wants {} but is not in the fsmap", b.name, state::name(b.state)),
            );
            return Response::Later(null_map(v, s));
        };
        if info.state_seq > b.seq || b.state == state::BOOT {
            // Older than what is known, or booted already: stock does not answer.
            return Response::Nothing;
        }

        let last_seen_epoch = Epoch(u32::try_from(b.paxos.version).unwrap_or(u32::MAX));
        let effective = self.effective_epoch(gid);
        self.note_beacon(v, s);

        // A daemon that has not seen its newest map may want what that made impossible.
        if last_seen_epoch != effective {
            return Response::Later(reply(s, &b, effective));
        }

        let waits = matches!(info.state, state::STANDBY | state::STANDBY_REPLAY);
        if info.state != b.state {
            let impossible = (waits && b.state != state::DAMAGED && b.state != state::DNE)
                || (info.state == state::STANDBY && b.state == state::DAMAGED)
                || (matches!(b.state, state::STANDBY | state::STANDBY_REPLAY) && info.rank >= 0);
            if impossible {
                return Response::Later(reply(s, &b, effective));
            }
        }

        self.update(v, osd, s, b, info)
    }

    fn note_beacon(&mut self, v: &View, s: &Session) {
        self.beacons.insert(s.peer.global_id, LastBeacon { at: v.now, session: Some(s.id), closed: None });
    }

    fn boot(&mut self, v: &View, osd: &mut osd::Pending<'_>, s: &Session, b: MMdsBeacon) -> Response {
        let addrs = s.peer.addrs.clone();
        if addrs.0.iter().all(|a| a.sock.is_none_or(|s| s.port() == 0)) {
            let line = format!("ignoring the boot of mds.{}: its address {addrs} has no port", b.name);
            v.note(LogLevel::Error, line);
            return Response::Nothing;
        }

        if self.peek().mds_roles.len() >= DAEMONS_MAX {
            let line = format!("ignoring the boot of mds.{}: there are {DAEMONS_MAX} daemons", b.name);
            v.note(LogLevel::Error, line);
            return Response::Nothing;
        }

        // An earlier process of that name is dead.
        let earlier: Vec<MdsInfo> = self.peek().daemons().filter(|i| i.name == b.name).cloned().collect();
        for i in earlier {
            v.clog(LogPrio::INFO, format!("{} restarted", human(&i)));
            self.fail(v, osd, i.global_id);
        }

        let join_fscid = self.join_fscid(&b);
        let is_loligo = b.sys_info.get("implementation").is_some_and(|name| name == "loligo");
        let info = MdsInfo {
            flags: if is_loligo { LOLIGO_MDS } else { 0 },
            global_id: b.global_id,
            name: b.name.clone(),
            state_seq: b.seq,
            addrs,
            mds_features: b.mds_features,
            compat: b.compat.clone(),
            join_fscid,
            ..MdsInfo::default()
        };

        insert(self.next(), info);
        self.note_beacon(v, s);
        self.metadata.set(b.global_id.to_string(), v.release().shown_metadata(b.sys_info.clone()));
        self.health.set(b.global_id.to_string(), b.health.clone());
        let epoch = self.peek().epoch;
        Response::Later(reply(s, &b, epoch))
    }

    fn join_fscid(&self, b: &MMdsBeacon) -> i32 {
        self.peek().fs_by_name(&b.fs).map_or(FSCID_NONE, |f| f.fscid)
    }

    fn update(
        &mut self,
        v: &View,
        osd: &mut osd::Pending<'_>,
        s: &Session,
        b: MMdsBeacon,
        info: MdsInfo,
    ) -> Response {
        let gid = b.global_id;
        self.complaints(v, &b, &info);
        if b.compat != info.compat {
            v.clog(LogPrio::WARN, format!("{} compat changed unexpectedly", human(&info)));
            self.fail(v, osd, gid);
            return Response::Later(null_map(v, s));
        }

        let fscid = self.peek().mds_roles.get(&gid).copied().unwrap_or(FSCID_NONE);
        let fs_name =
            self.peek().filesystems.get(&fscid).map_or(String::new(), |f| f.mds_map.fs_name.clone());
        match b.state {
            state::STOPPED => {
                let left = self
                    .peek()
                    .filesystems
                    .get(&fscid)
                    .map_or(0, |f| f.mds_map.in_ranks.len().saturating_sub(1));

                let text = format!(
                    "{} finished stopping rank {} in filesystem {fs_name} (now has {left} ranks)",
                    human(&info),
                    info.rank
                );
                v.clog(LogPrio::INFO, text);
                stop(self.next(), gid);
                return Response::Later(null_map(v, s));
            }
            state::DAMAGED if role(self.peek(), gid).is_some() && info.state != state::STANDBY_REPLAY => {
                let line =
                    format!("{} reports that rank {} of {fs_name} is damaged", human(&info), info.rank);
                v.note(LogLevel::Error, line);
                let epoch = blocklist(v, osd, &info);
                damaged(self.next(), gid, epoch);
                return Response::Later(reply(s, &b, v.mds.map.epoch));
            }
            state::DAMAGED | state::DNE => {
                self.fail(v, osd, gid);
                return Response::Later(reply(s, &b, v.mds.map.epoch));
            }
            wanted if wanted != info.state && !transition_valid(info.state, wanted) => {
                let line = format!(
                    "{} (rank {}) reported an invalid state transition {} -> {}",
                    human(&info),
                    info.rank,
                    state::name(info.state),
                    state::name(wanted)
                );
                v.note(LogLevel::Error, line);
                return Response::Nothing;
            }
            _ => {}
        }

        let join = self.join_fscid(&b);
        if info.is_laggy() || info.state != b.state || info.join_fscid != join {
            if info.state != state::ACTIVE && b.state == state::ACTIVE {
                let text =
                    format!("{} is now active in filesystem {fs_name} as rank {}", human(&info), info.rank);
                v.clog(LogPrio::INFO, text);
            }

            if let Some(i) = self.next().info_mut(gid) {
                i.laggy_since = types::Utime::ZERO;
                i.join_fscid = join;
                if i.state != b.state {
                    i.state = b.state;
                    i.state_seq = b.seq;
                }
            }

            let epoch = self.peek().epoch;
            return Response::Later(reply(s, &b, epoch));
        }

        let effective = self.effective_epoch(gid);
        Response::Later(reply(s, &b, effective))
    }

    /// Takes over what a daemon complains about, and logs what is new and what is over.
    fn complaints(&mut self, v: &View, b: &MMdsBeacon, info: &MdsInfo) {
        let key = b.global_id.to_string();
        let old = self.health.get(&key).cloned().unwrap_or_default();
        if old == b.health {
            return;
        }

        let old_kinds: BTreeSet<u16> = old.metrics.iter().map(|m| m.kind).collect();
        let kinds: BTreeSet<u16> = b.health.metrics.iter().map(|m| m.kind).collect();
        for m in b.health.metrics.iter().filter(|m| !old_kinds.contains(&m.kind)) {
            let prio = if m.severity == 0 { LogPrio::ERROR } else { LogPrio::WARN };
            v.clog(prio, format!("MDS health message (mds.{}): {}", info.rank, m.message));
        }

        for m in old.metrics.iter().filter(|m| !kinds.contains(&m.kind)) {
            let text = format!("MDS health message cleared (mds.{}): {}", info.rank, m.message);
            v.clog(LogPrio::INFO, text);
        }

        self.health.set(key, b.health.clone());
    }

    /// A daemon is given up: it is blocklisted if it held a rank, and leaves the map. True when it was there.
    pub(crate) fn fail(&mut self, v: &View, osd: &mut osd::Pending<'_>, gid: u64) -> bool {
        let Some(info) = self.peek().info(gid).cloned() else { return false };
        let holds = info.rank >= 0 && info.state != state::STANDBY_REPLAY;
        let epoch = if holds { blocklist(v, osd, &info) } else { Epoch(0) };
        let line = format!("failing mds.{} ({gid}, rank {})", info.name, info.rank);
        v.note(LogLevel::Info, line);
        erase(self.next(), gid, epoch);
        self.beacons.remove(&gid);
        true
    }

    /// The handler of `mds_load_targets`.
    pub(crate) fn load_targets(&mut self, s: &Session, m: MMdsLoadTargets) {
        const RANKS_MAX: usize = 256;
        let own = s.peer.global_id == m.global_id;
        let holds = role(self.peek(), m.global_id).is_some();
        let changed = self.peek().info(m.global_id).is_some_and(|i| i.export_targets != m.targets);
        if own
            && holds
            && changed
            && m.targets.len() <= RANKS_MAX
            && let Some(i) = self.next().info_mut(m.global_id)
        {
            i.export_targets = m.targets;
        }
    }
}
