//! [`MonCore`]: the monitor as a pure machine. It takes events and gives effects.
//!
//! Invariants:
//! - State changes only by committed proposals. The leader makes them, one in flight; changes prepared
//!   meanwhile wait. Messages that want to change something while a proposal is in flight are kept and
//!   handled after its commit, in order.
//! - Nobody but the leader has pending changes: requests that committed state cannot answer go to the leader.
//! - A reply that promises a change leaves only after the commit that holds it.
//! - Subscribers hear of committed state only, and nothing is answered while another member may know better
//!   (`readable`).
//! - A leader that loses leadership forgets its pending changes, and ends the sessions whose requests it
//!   cannot answer any more; their clients ask again, and [`replica::Answers`] keeps a change from being made
//!   twice.
//!
//! Only this file and those in `dispatch` know the whole machine. Services get the parts that they may read
//! and change ([`crate::state`]).

use crate::after_commit::AfterCommit;
use crate::auth;
use crate::deferred::DeferredReplies;
use crate::event::{MemberReport, MonEffect, MonEvent, Peer, QuorumInfo, SessionId, StoreState};
use crate::mon::probes::Probes;
use crate::osd::MapMessageCache;
use crate::session::Session;
use crate::state::{MonConfig, View, Work};
use crate::volatile::VolatileState;
use bytes::Bytes;
use cephx::env::Env;
use replica::{Answers, Deferred, Proposals, Stored, Waits};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::monmap::MonMap;
use types::{Fsid, Utime};

/// The changes in one proposal come from messages of so many bytes in all, or from a single one. One whose
/// change turns out too large for the log is so refused alone, and never with it what others asked for.
pub(crate) const BATCH_INPUT_BYTES: usize = 4 << 20;

/// A monitor that cannot answer for so long lets its clients go to another one.
const UNSERVED_MAX: Duration = Duration::from_millis(2500);

/// How long changes by OSDs are gathered behind a new OSDMap, and in a cluster with how many sessions.
const GATHER: Duration = Duration::from_millis(100);
const GATHER_SESSIONS: usize = 200;

/// The monitor's state machine.
pub struct MonCore {
    /// The committed state.
    pub(crate) view: View,
    /// The leader's: pending changes.
    pub(crate) work: Work,
    /// Sessions, reports and members, as this process sees them.
    pub(crate) volatile: VolatileState,
    /// Global ids for those who log in here.
    pub(crate) ids: auth::Ids,
    /// Answers to requests that changed something.
    pub(crate) answers: Answers,
    pub(crate) proposals: Proposals<AfterCommit>,
    pub(crate) deferred: Deferred<MonEvent>,
    pub(crate) effects: Vec<MonEffect>,
    /// Since when a proposal has been in flight, its bytes, and the key of its largest value.
    in_flight_since: Utime,
    pub(crate) in_flight_bytes: usize,
    pub(crate) in_flight_largest: String,
    /// When the OSDMap changed last.
    pub(crate) map_changed: Utime,
    /// Commands that the manager's worker helps to answer.
    pub(crate) deferred_replies: DeferredReplies,
    /// Members of the quorum, and monitors that come and go.
    pub(crate) members: Members,
    /// What subscribers share.
    pub(crate) published: Published,
    /// Names of the kinds of messages whose dropping has been logged.
    pub(crate) dropped_kinds: BTreeSet<&'static str>,
    pub(crate) log_seq: u64,
    pub(crate) required_features: u64,
    pub(crate) readable: bool,
    /// Since when nobody could be answered here; `None` while all are.
    pub(crate) unserved_since: Option<Utime>,
}

/// What is known of the monitors besides the monitor map.
#[derive(Default)]
pub(crate) struct Members {
    /// What those of the quorum reported about themselves; the leader's.
    pub reports: BTreeMap<String, MemberReport>,
    /// What members reported to us as their leader before we knew that we are.
    pub early_reports: BTreeMap<String, MemberReport>,
    /// Monitors that are being removed, and who waits for it.
    pub leaving: BTreeMap<String, Vec<AfterCommit>>,
    /// The next answer that is to wait waits for this monitor's removal.
    pub waits_for: Option<String>,
    /// The last monitor that asked to join without being in the map, and when that was logged.
    pub refused: Option<(String, Utime)>,
    /// Names of the members as committed, learners too.
    pub names: Vec<String>,
}

/// Messages and versions that many subscribers share.
#[derive(Default)]
pub(crate) struct Published {
    /// Messages with OSDMaps.
    pub maps: MapMessageCache,
    /// Versions of the state that changed keys with subscribers.
    pub keys: crate::mgr::subs::KvVersions,
    /// When digests for external managers were sent last.
    pub digests_sent: Utime,
    /// `get_command_descriptions` where the manager is an external one, until its commands change.
    pub descriptions: Option<Bytes>,
}

impl MonCore {
    /// Opens a store that [`crate::mkfs`] made: `stored` is all of its keys.
    pub fn new(cfg: MonConfig, mut stored: Stored, env: Rc<dyn Env>) -> Result<MonCore, String> {
        let now = env.now();
        let ids = auth::Ids::new(&cfg.name, cephx::env::random_u64(&*env));
        let view = View::load(&mut stored, cfg, env)?;
        if view.monmap().rank_of(&view.cfg.name).is_none() {
            return Err(format!("mon.{} is not in the monmap", view.cfg.name));
        }

        let volatile = VolatileState {
            manager: mgr_core::Manager::new(),
            probes: Probes::default(),
            stalls: Default::default(),
            silences: Default::default(),
            limping: Default::default(),
            old_clients: Default::default(),
            periodic: Default::default(),
            announced: BTreeMap::new(),
            staleness: Default::default(),
            last_scrub: Default::default(),
            sessions: BTreeMap::new(),
            auth_epoch: view.auth.epoch(),
            unproposed: None,
        };

        let mut core = MonCore {
            work: Work::new(&view),
            view,
            volatile,
            ids,
            answers: Answers::take(&mut stored),
            proposals: Proposals::load(&stored),
            deferred: Deferred::default(),
            effects: Vec::new(),
            in_flight_since: now,
            in_flight_bytes: 0,
            in_flight_largest: String::new(),
            map_changed: Utime::ZERO,
            deferred_replies: DeferredReplies::default(),
            members: Members::default(),
            published: Published::default(),
            dropped_kinds: BTreeSet::new(),
            log_seq: 0,
            required_features: 0,
            readable: false,
            // Until the quorum was heard, the state here may be any: nobody is let in.
            unserved_since: Some(Utime::ZERO),
        };

        core.restart_manager();
        core.follow_osdmap();
        core.read_central();
        core.keys_restarted();
        Ok(core)
    }

    /// Plants a bug for the life of this process.
    #[cfg(feature = "planted")]
    pub fn plant(&mut self, bug: crate::Planted) {
        self.view.planted = Some(bug);
    }

    /// The committed state.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// The cluster's id.
    pub fn fsid(&self) -> Fsid {
        self.view.fsid()
    }

    /// The committed OSDMap.
    pub fn osdmap(&self) -> &types::osdmap::OsdMap {
        &self.view.osd.map
    }

    /// The committed FSMap.
    pub fn fsmap(&self) -> &types::fsmap::FsMap {
        &self.view.mds.map
    }

    /// Why this monitor must stop: its store is older than an OSD's maps, whose epochs it would use again.
    pub fn staleness(&self) -> Option<&str> {
        self.volatile.staleness.proof()
    }

    /// Why this monitor must stop, if the file system of its store is as full as this.
    pub fn lack_of_space(&self, store: &StoreState) -> Option<String> {
        let percent = store.avail_percent()?;
        let limit = self.view.cfg.settings.num("mon_data_avail_crit");
        if percent as f64 > limit {
            return None;
        }

        Some(format!(
            "the file system of mon.{} has {percent}% of its space available, and mon_data_avail_crit is {limit}%. \
             Free some space, or start the monitor with a lower --mon-data-avail-crit",
            self.name()
        ))
    }

    /// The monitor map.
    pub fn monmap(&self) -> &MonMap {
        self.view.monmap()
    }

    /// The quorum as this monitor sees it.
    pub fn quorum(&self) -> &QuorumInfo {
        &self.view.quorum
    }

    /// Our rank.
    pub fn rank(&self) -> usize {
        self.view.rank()
    }

    /// The auth service, for logins.
    pub fn auth(&self) -> &auth::State {
        &self.view.auth
    }

    /// A new global id for a login, if one is reserved.
    pub fn new_global_id(&mut self) -> Option<u64> {
        self.ids.give()
    }

    /// The central configuration's values for this monitor.
    pub fn central(&self) -> &BTreeMap<String, String> {
        &self.view.cfg.settings.central
    }

    /// Name of this monitor.
    pub fn name(&self) -> &str {
        &self.view.cfg.name
    }

    /// Last committed version.
    pub fn version(&self) -> u64 {
        self.view.version
    }

    /// Feature bits that peers must have.
    pub fn required_features(&self) -> u64 {
        self.required_features
    }

    /// Sessions of a peer on either listener.
    pub fn sessions(&self) -> impl Iterator<Item = (&SessionId, &Peer)> {
        self.volatile.sessions.iter().map(|(id, s)| (id, &s.peer))
    }

    /// True while this monitor is of use to its clients: it can answer, or was able to a moment ago.
    pub fn is_serving(&self, now: Utime) -> bool {
        self.unserved_since.is_none_or(|t| now.since(t) < UNSERVED_MAX)
    }

    /// True while it has all that any client was told, so that messages are answered and forwarded.
    pub fn can_serve(&self) -> bool {
        self.readable && self.view.quorum.leader.is_some()
    }

    /// True while this monitor leads.
    pub(crate) fn leads(&self) -> bool {
        self.view.quorum.leads
    }

    /// The one entry: takes an event, gives what must be done.
    pub fn handle(&mut self, now: Utime, event: MonEvent) -> Vec<MonEffect> {
        self.view.now = now;
        self.one(event);
        self.flush();

        // A deferred message is handled as soon as no proposal is in flight.
        let mut waiting = usize::MAX;
        while !self.proposals.is_in_flight()
            && self.can_serve()
            && (1..waiting).contains(&self.deferred.len())
        {
            waiting = self.deferred.len();
            self.handle_deferred();
            self.flush();
        }

        let waits = self.proposals.waiting_in_flight().max(1) + self.deferred.len();
        let in_flight = self.proposals.is_in_flight();
        self.volatile.unproposed = in_flight.then_some((self.in_flight_since, waits as u64));
        std::mem::take(&mut self.effects)
    }

    pub(crate) fn one(&mut self, event: MonEvent) {
        match event {
            MonEvent::Opened(id, peer) => {
                self.volatile.sessions.insert(id, Session::new(id, peer));
                self.note_old_client(id);
            }
            MonEvent::LoggedIn(id, peer) => {
                if let Some(s) = self.volatile.sessions.get_mut(&id) {
                    s.peer = peer;
                }
                self.note_old_client(id);
                self.send_monmap(id);
            }
            MonEvent::Closed(id) => self.session_closed(id),
            MonEvent::Message(id, msg) => self.message(id, msg),
            MonEvent::Committed(p) => self.committed(&p),
            MonEvent::Refused { version, why } => self.refused(version, why),
            MonEvent::Quorum(info) => self.quorum_changed(info),
            MonEvent::Readable(yes) => self.set_readable(yes),
            MonEvent::LeaderLost => self.leader_lost(),
            MonEvent::Installed(keys) => self.installed(keys),
            MonEvent::MemberReport(report) => self.on_member_report(report),
            MonEvent::Probe(from, probe) => {
                let reply = self.volatile.probes.answer(&probe, self.view.now, self.view.version);
                self.effects.push(MonEffect::ProbeReply(from, reply));
            }
            MonEvent::ProbeReply(from, reply) => self.volatile.probes.answered(&self.view, &from, &reply),
            MonEvent::Store(s) => self.volatile.probes.own_store(s),
            MonEvent::Scrubbed(report) => self.volatile.last_scrub.ended(&self.view, report),
            MonEvent::Routed(id, msg) => self.routed(id, msg),
            MonEvent::JoinRequested { name, node, addrs } => self.on_join_request(&name, node, addrs),
            MonEvent::Announced { name, reads } => self.announced(name, reads),
            MonEvent::Members(names) => self.members_changed(&names),
            MonEvent::Expelled => self.expelled(),
            MonEvent::MemberRefused { name, why } => self.member_refused(&name, &why),
            MonEvent::Tick => self.tick(),
            MonEvent::ClockStepped => self.clock_stepped(),
            MonEvent::LocalCommand { token, command } => self.local_command(token, command),
            MonEvent::NeedGlobalIds => self.request_global_ids(),
            MonEvent::PendingKeyUsed(used) => self.pending_key_used(used),
            MonEvent::StockDaemon(entity) => self.stock_daemon_asked(entity),
            MonEvent::WorkerRequests(requests) => self.submit_work(requests),
            MonEvent::WorkerAt(addrs) => self.worker_at(addrs),
            MonEvent::Volumes(report) => self.volumes_reported(report),
            MonEvent::Worked(id, result) => self.worked(id, result),
            MonEvent::Advanced(id, part) => {
                let manager = &mut self.volatile.manager;
                self.view.with_cluster(|c| manager.advanced(c, id, part));
            }
            MonEvent::OptionChanged { name, value, layers } => {
                let settings = &mut self.view.cfg.settings;
                match layers.is_empty() {
                    true => drop(settings.layers.remove(&name)),
                    false => drop(settings.layers.insert(name.clone(), layers)),
                }
                settings.own.insert(name, value);
            }
        }
    }

    /// True when something is pending.
    pub(crate) fn is_dirty(&self) -> bool {
        self.work.is_dirty(&self.view)
    }

    /// Proposes what is pending, if nothing is in flight; replies that wait for nothing leave.
    fn flush(&mut self) {
        self.write_lines();
        if self.proposals.is_in_flight() {
            return;
        }

        if !self.leads() && self.is_dirty() {
            // Only the leader changes anything: whoever prepared this asked the wrong member.
            self.own_line("a change outside of the leader is dropped");
            self.discard_pending();
        }

        // What waits for nothing leaves; a message that is handled again may prepare a new change.
        while !self.is_dirty() {
            if self.proposals.waiting_for_next().is_empty() {
                return;
            }
            self.release_next();
            self.write_lines();
        }

        if self.gathers() || (self.work.changes_osds() && self.volatile.staleness.holds_maps(&self.view)) {
            return;
        }

        let mut batch = self.work.pending(&self.view).encode_pending(self.view.now);
        if batch.is_empty() {
            self.volatile.periodic.succeeded();
            return self.release_next();
        }

        let answered = self.proposals.waiting_for_next().iter().filter_map(|a| match a {
            AfterCommit::Answer(_, request_id, msg) => Some((*request_id, replica::Answer::of(msg))),
            _ => None,
        });
        self.answers.remember(answered, &mut batch);
        self.in_flight_since = self.view.now;
        self.in_flight_bytes = batch.len_bytes();

        let largest = batch.changes.iter().max_by_key(|(_, value)| value.as_ref().map(Bytes::len));
        self.in_flight_largest = largest.map(|(key, _)| key.clone()).unwrap_or_default();
        self.effects.push(MonEffect::Propose(self.proposals.propose(batch)));
    }

    /// In a large cluster each epoch is a message to very many. Changes that OSDs themselves make to the map,
    /// as when all of them boot, are gathered for a moment; whoever else asks for something does not wait.
    /// The next event of any kind, or the next tick, goes on.
    fn gathers(&self) -> bool {
        let soon = self.view.now.since(self.map_changed) < GATHER;
        let sessions = &self.volatile.sessions;
        let is_osd = |id| sessions.get(&id).is_none_or(|s| s.osd_id().is_some());
        let for_osds = |a: &AfterCommit| a.session().is_some_and(is_osd);
        let waiting = self.proposals.waiting_for_next();
        soon && sessions.len() >= GATHER_SESSIONS
            && self.work.changes_osds()
            && !waiting.is_empty()
            && waiting.iter().all(for_osds)
    }

    /// Deferred events are handled, into one next proposal (see [`BATCH_INPUT_BYTES`]).
    pub(crate) fn handle_deferred(&mut self) {
        let mut bytes = 0;
        for _ in 0..self.deferred.len() {
            let Some(e) = self.deferred.pop() else { break };
            bytes += e.request_bytes().unwrap_or(0);
            if bytes > BATCH_INPUT_BYTES && self.is_dirty() {
                return self.deferred.put_back(e);
            }
            self.one(e);
        }
    }
}
