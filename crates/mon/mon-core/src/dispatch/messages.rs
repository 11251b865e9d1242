//! Messages: which member handles one, when, and by which service.

use crate::after_commit::AfterCommit;
use crate::authz;
use crate::core::{BATCH_INPUT_BYTES, MonCore};
use crate::event::{LogLevel, MonEffect, MonEvent, Role, SessionId};
use crate::mgr::{self, BEACON_MAX, REPORT_MAX};
use crate::osd::{Limping, publish};
use crate::response::Response;
use crate::session::Session;
use crate::staleness::has_own_store;
use crate::state::{PendingState, View, Work};
use crate::volatile::VolatileState;
use denc::DencError;
use messages::limping::MOsdLatency;
use messages::silence::MOsdSilence;
use messages::{
    MGetPoolStats, MGetPoolStatsReply, MLog, MLogAck, MMonGetVersion, MMonGetVersionReply, MMonMgrReport,
    MOsdBeacon, MOsdBoot, MOsdFailure, MPing, MStatfs, MStatfsReply, Message, PaxosHeader, Payload, kinds,
};
use mgr_core::pgmap::PgMap;
use mgr_core::{ManagerEffects, Sender, space};
use replica::RequestId;
use types::OsdId;

/// Log entries taken from one message.
const LOG_ENTRIES_MAX: usize = 1000;
/// With more PGs, reports come too often to look at all PGs after each: ticks and commits resize the pools.
const PROMPT_PGS_MAX: usize = 4096;

/// Messages that a monitor answers whatever the quorum is like: about itself.
fn answers_alone(msg: &Message) -> bool {
    msg.header.kind == kinds::PING || (msg.header.kind == kinds::COMMAND && !super::commands::writes(msg))
}

/// True for what only the leader answers: changes, and what needs the reports that only it gets. Everything
/// else follows from committed state.
fn is_for_leader(msg: &Message) -> bool {
    match msg.header.kind {
        kinds::MON_GET_MAP
        | kinds::MON_SUBSCRIBE
        | kinds::MON_GET_VERSION
        | kinds::MON_GET_OSDMAP
        | kinds::MON_GET_PURGED_SNAPS => false,
        kinds::MON_COMMAND => !super::commands::is_from_committed(msg),
        _ => true,
    }
}

/// True for a message that may change the state.
fn may_change(msg: &Message) -> bool {
    match msg.header.kind {
        kinds::MON_COMMAND | kinds::MGR_COMMAND | kinds::COMMAND => super::commands::writes(msg),
        kinds::POOLOP
        | kinds::OSD_BOOT
        | kinds::OSD_ALIVE
        | kinds::OSD_FAILURE
        | kinds::LOLIGO_OSD_SILENCE
        | kinds::LOLIGO_OSD_LATENCY
        | kinds::OSD_MARK_ME_DOWN
        | kinds::OSD_MARK_ME_DEAD
        | kinds::OSD_FULL
        | kinds::OSD_PGTEMP
        | kinds::OSD_PG_CREATED
        | kinds::OSD_PG_READY_TO_MERGE
        | kinds::REMOVE_SNAPS
        | kinds::MDS_BEACON
        | kinds::MDS_OFFLOAD_TARGETS
        | kinds::MGR_BEACON
        | kinds::MON_MGR_REPORT
        | kinds::LOG => true,
        _ => false,
    }
}

impl MonCore {
    pub(crate) fn message(&mut self, id: SessionId, msg: Message) {
        let Some(s) = self.volatile.sessions.get(&id) else { return };
        let kind = msg.header.kind;
        if authz::message(&s.peer, kind) == authz::Verdict::Ignore {
            let is_handled = authz::is_handled(s.peer.role, kind);
            let why = if is_handled { "it lacks the rights" } else { "this kind is not handled here" };
            // Once for each name, which also bounds the set: all unknown numbers share one.
            let is_first = s.peer.authenticated && self.dropped_kinds.insert(kinds::name(kind));
            let level = if is_first { LogLevel::Error } else { LogLevel::Debug };
            let line = format!("dropping {} ({kind}) from {}: {why}", kinds::name(kind), s.peer.entity);
            return self.view.note(level, line);
        }

        if s.peer.role == Role::Mgr && self.view.mgr.external {
            // Whoever comes here has an old map.
            return self.effects.push(MonEffect::Close(id));
        }

        // A command that is told to this very daemon concerns nobody else.
        let is_tell = kind == kinds::COMMAND && s.peer.role == Role::Mon;
        if !is_tell && !answers_alone(&msg) {
            if !self.can_serve() {
                return self.defer(MonEvent::Message(id, msg));
            }
            if !self.leads() && is_for_leader(&msg) {
                return self.forward(id, msg);
            }
        }

        if self.leads()
            && let Some(request_id) = self.request_id(id, &msg)
        {
            if let Some(answer) = self.answers.answer(&request_id) {
                let answer = answer.message(request_id.tid);
                return self.send(id, answer);
            }
            if self.takes_over(id, &request_id) {
                return;
            }
        }

        let alone = msg.len() > BATCH_INPUT_BYTES && self.is_dirty();
        if !is_tell && (self.proposals.is_in_flight() || alone) && may_change(&msg) {
            return self.defer(MonEvent::Message(id, msg));
        }

        match self.dispatch(id, &msg) {
            Ok(then) => self.then(id, then),
            Err(e) => {
                self.own_line(format!("bad {} from session {id}: {e}", kinds::name(kind)));
                // A peer that sends bytes that do not decode is cut off, as the messenger of stock does.
                self.effects.push(MonEffect::Close(id));
            }
        }
    }

    /// The request that a message is, if its answer is remembered.
    fn request_id(&self, id: SessionId, msg: &Message) -> Option<RequestId> {
        let h = &msg.header;
        let client = self.volatile.sessions.get(&id)?.peer.global_id;
        let kept = matches!(h.kind, kinds::MON_COMMAND | kinds::POOLOP) && h.tid != 0 && client != 0;
        kept.then_some(RequestId { client, kind: h.kind, tid: h.tid })
    }

    fn then(&mut self, id: SessionId, then: Response) {
        match then {
            Response::Nothing => {}
            Response::Send(msg) => self.send(id, msg),
            Response::Later(msg) => self.later(AfterCommit::Send(id, msg)),
            Response::Maps(first) => self.send_osdmaps(id, first),
            Response::MapsLater(first) => self.later(AfterCommit::Maps(id, first)),
            Response::Again(msg) => self.later(AfterCommit::Retry(id, msg)),
        }
    }

    fn dispatch(&mut self, id: SessionId, msg: &Message) -> Result<Response, DencError> {
        let kind = msg.header.kind;
        match kind {
            kinds::MON_SUBSCRIBE => self.subscribe(id, msg.decode()?),
            kinds::MON_COMMAND => self.mon_command(id, msg.decode()?, msg.header.tid),
            kinds::COMMAND => self.tell_command(id, msg.decode()?, msg.header.tid),
            kinds::MGR_COMMAND => self.mgr_command(id, msg.decode()?, msg.header.tid),
            kinds::POOLOP => self.pool_op(id, msg)?,
            kinds::OSD_FAILURE => return Ok(self.failure_report(id, msg.decode()?)),
            kinds::LOLIGO_OSD_SILENCE => self.silence_report(id, msg.decode()?),
            kinds::LOLIGO_OSD_LATENCY => return Ok(self.latency_report(id, &msg.decode()?)),
            kinds::OSD_BOOT => return Ok(self.boot(id, msg.decode()?)),
            kinds::OSD_BEACON => return Ok(self.beacon(id, msg.decode()?)),
            kinds::MGR_OPEN | kinds::MGR_REPORT | kinds::MGR_CLOSE | kinds::PG_STATS => {
                return self.for_manager(id, msg);
            }
            _ => {
                let v = &self.view;
                let work = &mut self.work;
                let Some(s) = self.volatile.sessions.get(&id) else { return Ok(Response::Nothing) };
                return match kind {
                    kinds::OSD_ALIVE
                    | kinds::OSD_MARK_ME_DOWN
                    | kinds::OSD_MARK_ME_DEAD
                    | kinds::OSD_FULL
                    | kinds::OSD_PGTEMP
                    | kinds::OSD_PG_READY_TO_MERGE
                    | kinds::OSD_PG_CREATED => of_osd(v, work, s, msg),
                    kinds::MDS_BEACON | kinds::MDS_OFFLOAD_TARGETS => of_mds(v, work, s, msg),
                    kinds::MGR_BEACON | kinds::MON_MGR_REPORT => of_manager(v, work, s, msg),
                    kinds::REMOVE_SNAPS => Ok(work.pending(v).osd.remove_snaps(v, s, msg.decode()?)),
                    kinds::LOG => Ok(take_log(v, work, s, msg.decode()?)),
                    _ => read(v, &self.volatile, s, msg),
                };
            }
        }

        Ok(Response::Nothing)
    }

    /// An OSD's report on another one, or on its own disk.
    fn failure_report(&mut self, id: SessionId, m: MOsdFailure) -> Response {
        let Some(s) = self.volatile.sessions.get(&id) else { return Response::Nothing };
        let Some(from) = s.osd_id().map(OsdId) else { return Response::Nothing };

        let mut osd = self.work.pending(&self.view).osd;
        if m.target_osd != from {
            return osd.failure(&self.view, &self.volatile.sessions, s, from, m);
        }

        self.volatile.stalls.report(&self.view, &mut osd, &m);
        Response::Nothing
    }

    fn silence_report(&mut self, id: SessionId, m: MOsdSilence) {
        let Some(from) = self.volatile.sessions.get(&id).and_then(Session::osd_id) else { return };
        let mut osd = self.work.pending(&self.view).osd;
        self.volatile.silences.report(&self.view, &mut osd, OsdId(from), m);
    }

    fn latency_report(&mut self, id: SessionId, m: &MOsdLatency) -> Response {
        let Some(s) = self.volatile.sessions.get(&id) else { return Response::Nothing };
        let mut osd = self.work.pending(&self.view).osd;
        let notice = self.volatile.limping.report(&self.view, &self.volatile.manager.pgmap, &mut osd, s, m);
        notice.map_or(Response::Nothing, |notice| Response::Send(Message::new(&notice, s.features())))
    }

    fn boot(&mut self, id: SessionId, m: MOsdBoot) -> Response {
        let Some(s) = self.volatile.sessions.get(&id) else { return Response::Nothing };
        let Some(from) = s.osd_id().map(OsdId) else { return Response::Nothing };
        let newest = m.superblock.newest_map.0.into();
        if has_own_store(&self.view, from, &m) && self.volatile.staleness.osd_has(&self.view, from, newest) {
            return Response::Nothing;
        }

        if self.volatile.silences.holds_out(&self.view, &self.volatile.manager.pgmap, from, &m) {
            return Response::Nothing;
        }

        let PendingState { mut osd, mon, .. } = self.work.pending(&self.view);
        if Limping::holds_down(&self.volatile.manager.pgmap, &mut osd, from, &m) {
            return Response::Nothing;
        }

        osd.boot(&self.view, mon.level(), s, from, m)
    }

    /// Only an OSD that has booted sends beacons, and a foreign store does not boot.
    fn beacon(&mut self, id: SessionId, m: MOsdBeacon) -> Response {
        let v = &self.view;
        let Some(s) = self.volatile.sessions.get(&id) else { return Response::Nothing };
        let Some(from) = s.osd_id().map(OsdId) else { return Response::Nothing };
        if self.volatile.staleness.osd_has(v, from, m.paxos.version) {
            return Response::Nothing;
        }

        self.work.pending(v).osd.beacon(v, s, from, m)
    }

    /// A message for the built-in manager.
    fn for_manager(&mut self, id: SessionId, msg: &Message) -> Result<Response, DencError> {
        let Some(s) = self.volatile.sessions.get(&id) else { return Ok(Response::Nothing) };
        let from = Sender {
            session: id,
            entity: &s.peer.entity,
            gid: s.peer.global_id,
            kind: s.kind(),
            addr: s.peer.addrs.0.first().copied().unwrap_or_default(),
            features: s.features(),
        };

        let mut effects = ManagerEffects::default();
        let manager = &mut self.volatile.manager;
        let answer = self.view.with_cluster(|c| manager.message(c, &from, msg, &mut effects))?;

        // (Reports cause no monitor commands.)
        let _ = self.carry_out(effects);
        if msg.header.kind == kinds::PG_STATS && self.volatile.manager.pgmap.pgs.len() <= PROMPT_PGS_MAX {
            self.resize_pools();
        }

        Ok(answer.map_or(Response::Nothing, |m| Response::Send(m.with_tid(msg.header.tid))))
    }

    fn pool_op(&mut self, id: SessionId, msg: &Message) -> Result<(), DencError> {
        let v = &self.view;
        let Some(s) = self.volatile.sessions.get(&id) else { return Ok(()) };
        let mut d = self.work.pending(v);
        if let Some(reply) = d.osd.pool_op(v, &d.mds, &s.peer, &msg.decode()?) {
            self.answer_later(id, kinds::POOLOP, &reply, msg.header.tid);
        }

        Ok(())
    }

    /// Answers when the change is committed. The answer is remembered with the change that the request made.
    pub(crate) fn answer_later<P: Payload>(&mut self, id: SessionId, kind: u16, p: &P, tid: u64) {
        let Some(s) = self.volatile.sessions.get(&id) else { return };
        let client = s.peer.global_id;
        let msg = Message::new(p, s.features()).with_tid(tid);
        self.later(match tid != 0 && client != 0 {
            true => AfterCommit::Answer(id, RequestId { client, kind, tid }, msg),
            false => AfterCommit::Send(id, msg),
        });
    }
}

fn of_osd(v: &View, work: &mut Work, s: &Session, msg: &Message) -> Result<Response, DencError> {
    let Some(from) = s.osd_id().map(OsdId) else { return Ok(Response::Nothing) };
    let mut osd = work.pending(v).osd;
    Ok(match msg.header.kind {
        kinds::OSD_ALIVE => osd.alive(v, s, from, msg.decode()?),
        kinds::OSD_MARK_ME_DOWN => osd.mark_me_down(v, s, from, msg.decode()?),
        kinds::OSD_MARK_ME_DEAD => osd.mark_me_dead(v, from, msg.decode()?),
        kinds::OSD_FULL => osd.full(v, s, from, msg.decode()?),
        kinds::OSD_PGTEMP => osd.pgtemp(v, s, from, msg.decode()?),
        kinds::OSD_PG_READY_TO_MERGE => osd.ready_to_merge(v, s, from, msg.decode()?),
        kinds::OSD_PG_CREATED => osd.pg_created(v, from, msg.decode()?),
        _ => Response::Nothing,
    })
}

fn of_mds(v: &View, work: &mut Work, s: &Session, msg: &Message) -> Result<Response, DencError> {
    let mut d = work.pending(v);
    if msg.header.kind == kinds::MDS_BEACON {
        return Ok(d.mds.beacon(v, &mut d.osd, s, msg.decode()?));
    }
    d.mds.load_targets(s, msg.decode()?);
    Ok(Response::Nothing)
}

fn of_manager(v: &View, work: &mut Work, s: &Session, msg: &Message) -> Result<Response, DencError> {
    let mut d = work.pending(v);
    if msg.header.kind == kinds::MGR_BEACON {
        let small = msg.front.len() <= BEACON_MAX;
        return Ok(if small { d.mgr.beacon(v, &mut d.osd, s, msg.decode()?) } else { Response::Nothing });
    }
    if msg.len() > REPORT_MAX {
        v.note(LogLevel::Error, format!("ignoring a manager's report of {} bytes", msg.len()));
        return Ok(Response::Nothing);
    }

    let m: MMonMgrReport = msg.decode()?;
    let active = d.mgr.peek().active_gid;

    // (Before version 3 a report does not say whose it is; the session does.)
    let gid = if m.gid == 0 { active } else { m.gid };
    let its = active != 0 && gid == active && mgr::is_manager(s, None, active);
    if d.mgr.peek_external() && its {
        d.mgr.reported(m)?;
    }

    Ok(Response::Nothing)
}

fn take_log(v: &View, work: &mut Work, s: &Session, m: MLog) -> Response {
    let Some(last) = m.entries.last().filter(|_| m.fsid == v.fsid()) else {
        return Response::Nothing;
    };
    let ack = MLogAck { fsid: m.fsid, last: last.seq, channel: last.channel.clone() };
    let mut d = work.pending(v);
    for mut e in m.entries.into_iter().take(LOG_ENTRIES_MAX) {
        // Nobody speaks for someone else.
        if let Some(n) = types::logentry::AuthName::parse(&s.peer.entity) {
            e.name = n;
        }
        d.log.add(e);
    }

    Response::Later(Message::new(&ack, s.features()))
}

/// Questions that this monitor answers from what it knows.
fn read(v: &View, volatile: &VolatileState, s: &Session, msg: &Message) -> Result<Response, DencError> {
    fn reply<P: Payload>(s: &Session, msg: &Message, p: &P) -> Response {
        Response::Send(Message::new(p, s.features()).with_tid(msg.header.tid))
    }

    let pgs = &volatile.manager.pgmap;
    Ok(match msg.header.kind {
        kinds::MON_GET_MAP => Response::Send(crate::mon::map_message(v, s)),
        kinds::MON_GET_VERSION => {
            version_of(v, &msg.decode()?).map_or(Response::Nothing, |r| reply(s, msg, &r))
        }
        kinds::MON_GET_OSDMAP => Response::Send(publish::requested_maps(v, &msg.decode()?, s.features())),
        kinds::MON_GET_PURGED_SNAPS => reply(s, msg, &publish::purged_snaps(v, &msg.decode()?)),
        kinds::STATFS => statfs(v, pgs, &msg.decode()?).map_or(Response::Nothing, |r| reply(s, msg, &r)),
        kinds::GET_POOL_STATS => {
            pool_stats(v, pgs, &msg.decode()?).map_or(Response::Nothing, |r| reply(s, msg, &r))
        }
        kinds::PING => {
            let text = command::print::pretty(&crate::health::commands::pong(v, volatile));
            Response::Send(Message::new(&MPing::with_text(&text), s.features()))
        }
        _ => Response::Nothing,
    })
}

fn version_of(v: &View, m: &MMonGetVersion) -> Option<MMonGetVersionReply> {
    let (version, oldest_version): (u64, u64) = match m.what.as_str() {
        "osdmap" => (v.osd.map.epoch.0.into(), v.osd.history.first.into()),
        "monmap" => (v.monmap().epoch.0.into(), 1),
        "mgrmap" => (v.mgr.map.epoch.0.into(), 1),
        "fsmap" | "mdsmap" => (v.mds.map.epoch.0.into(), v.mds.first.into()),
        _ => return None,
    };
    Some(MMonGetVersionReply { handle: m.handle, version, oldest_version })
}

fn statfs(v: &View, pgs: &PgMap, m: &MStatfs) -> Option<MStatfsReply> {
    if m.fsid != v.fsid() {
        return None;
    }

    let (total, used, avail, objects) = match m.data_pool.filter(|p| v.osd.map.pool(*p).is_some()) {
        Some(pool) => {
            // In bytes of clients: a file system's `df` shows it.
            let s = pgs.pool_sum(pool);
            let used = s.num_bytes.max(0) as u64;
            let avail = space::pool_free_bytes(pgs, &v.osd.map, pool);
            (used.saturating_add(avail), used, avail, s.num_objects.max(0) as u64)
        }
        None => {
            let s = pgs.osd_sum();
            (s.total, s.used_raw(), s.available, pgs.total().num_objects.max(0) as u64)
        }
    };

    Some(MStatfsReply {
        fsid: m.fsid,
        version: pgs.version,
        kb: total / 1024,
        kb_used: used / 1024,
        kb_avail: avail / 1024,
        num_objects: objects,
    })
}

fn pool_stats(v: &View, pgs: &PgMap, m: &MGetPoolStats) -> Option<MGetPoolStatsReply> {
    let stat = |name: &String| Some((name.clone(), pgs.pool_stat(v.osd.map.pool_by_name(name)?)));
    (m.fsid == v.fsid()).then(|| MGetPoolStatsReply {
        paxos: PaxosHeader::new(pgs.version),
        fsid: m.fsid,
        pool_stats: m.pools.iter().filter_map(stat).collect(),
        // Else clients take the size of one copy.
        per_pool: pgs.counts_pools().0,
    })
}
