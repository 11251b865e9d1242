//! [`Rank`]: the machine that serves a file system, and its way through the states of the MDS map.

use crate::blocked::{Blocked, Waiter};
use crate::event::{RankEffect, RankEvent};
use crate::quiesce::QuiesceRequest;
use crate::settings::Settings;
use crate::state::{Counters, State};
use command::{Answer, CommandRequest};
use fs_types::ClientId;
use mds_store::{Config, Failure, Output, Store};
use messages::{MRemoveSnaps, MdsHealthMetric, Message, PaxosHeader};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tracing::Level;
use types::mdsmap::{MdsMap, state};
use types::{Epoch, Errno, OsdMap, PoolId, Utime};

/// How often timeouts are checked and caps recalled.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// After so long without a tick, the rank itself has stalled or its clock was set. Clients are not to blame.
const STALL_TIME: Duration = Duration::from_secs(5);
/// The store's step may wake work, which may need another step. What is left after so many waits for a tick.
const STEPS_MAX: usize = 4;

/// Rank 0 of a file system. Time and events go in, effects come out.
pub struct Rank {
    pub(crate) state: State,
    global_id: u64,
    /// The store has replayed its journal, or has made a new file system.
    is_open: bool,
    /// The last state that it asked the monitors for.
    want_state: i32,
    /// In `up:stopping`: all sessions are closed, and the journal is being emptied.
    is_draining: bool,
    has_failed: bool,
    last_tick: Utime,
    last_sweep: Utime,
}

fn state_in(map: &MdsMap, global_id: u64) -> i32 {
    map.mds_info.get(&global_id).map_or(state::NULL, |info| info.state)
}

fn data_pools(map: &MdsMap) -> Vec<PoolId> {
    map.data_pools.iter().copied().map(PoolId).collect()
}

impl Rank {
    /// Begins the work of the state that the daemon `global_id` has in `mdsmap`.
    pub fn new(
        global_id: u64,
        mdsmap: Arc<MdsMap>,
        osdmap: Arc<OsdMap>,
        settings: Settings,
        now: Utime,
        out: &mut Vec<RankEffect>,
    ) -> Rank {
        let metadata_pool = PoolId(mdsmap.metadata_pool);
        let data_pools = data_pools(&mdsmap);
        let last_snap =
            data_pools.iter().filter_map(|pool| osdmap.pool(*pool)).map(|pool| pool.snap_seq).max();
        let config = Config { metadata_pool, data_pools, limits: settings.store };

        let phase = state_in(&mdsmap, global_id);
        let store = match phase {
            state::CREATING => Store::create(config, now, last_snap.unwrap_or_default()),
            state::STANDBY_REPLAY => Store::follow(config),
            _ => Store::open(config),
        };

        let mut rank = Rank {
            state: State { phase, ..State::new(store, mdsmap, osdmap, settings, now) },
            global_id,
            is_open: false,
            want_state: phase,
            is_draining: false,
            has_failed: false,
            last_tick: now,
            last_sweep: now,
        };
        #[cfg(feature = "planted")]
        if planted!(rank.state, TrustInodeTable) {
            rank.state.store.plant_trust_in_inode_table();
        }

        rank.handle(now, RankEvent::Flush, out);
        rank
    }

    /// Takes one event.
    pub fn handle(&mut self, now: Utime, event: RankEvent, out: &mut Vec<RankEffect>) {
        if self.has_failed {
            return;
        }

        self.set_time(now);
        let ends_batch = matches!(event, RankEvent::Flush | RankEvent::Tick);
        match event {
            RankEvent::MdsMap(map) => self.take_mdsmap(map),
            RankEvent::OsdMap(map) => {
                self.state.waiters.wake_all(Blocked::OsdMap(Epoch(0))..=Blocked::OsdMap(map.epoch));
                self.state.osdmap = map;
                self.state.apply_blocklist();
            }
            RankEvent::Rados(id, answer) => self.state.store.answer(id, answer),
            RankEvent::SnapsRemoved(message) => {
                if let Ok(MRemoveSnaps { snaps, .. }) = message.decode() {
                    let snaps = snaps.into_iter().map(|(pool, ids)| (PoolId(pool.into()), ids)).collect();
                    self.state.store.snaps_removed(&snaps);
                }
            }
            RankEvent::Connected(id, peer) => self.state.connected(id, *peer),
            RankEvent::Client(id, message) => self.state.receive(id, message),
            RankEvent::Disconnected(id) => self.state.disconnected(id),
            RankEvent::HungUp(ids) => {
                for (id, connection) in &mut self.state.connections {
                    connection.is_hung_up = ids.contains(id);
                }
            }
            RankEvent::Flush => {}
            RankEvent::Tick => self.tick(),
        }

        self.settle();
        for _ in 0..if ends_batch { STEPS_MAX } else { 0 } {
            self.step();
            if !self.settle() {
                break;
            }
        }

        out.append(&mut self.state.effects);
    }

    fn take_mdsmap(&mut self, map: Arc<MdsMap>) {
        let state = &mut self.state;
        let before = state.phase;
        let phase = state_in(&map, self.global_id);
        state.store.set_data_pools(data_pools(&map));
        state.waiters.wake_all(Blocked::MdsMap(Epoch(0))..=Blocked::MdsMap(map.epoch));
        state.mdsmap = map;

        // A daemon that the monitors have dropped is about to end.
        if phase != before && phase != state::NULL {
            // The daemon forgets what was wanted in the last state.
            (state.phase, self.want_state) = (phase, phase);
            match phase {
                state::REPLAY if before == state::STANDBY_REPLAY => state.store.take_over(),
                state::RECONNECT => state.recovery.since = state.now,
                state::ACTIVE | state::STOPPING if before < state::ACTIVE => state.activate(),
                _ => {}
            }

            state
                .connections
                .keys()
                .copied()
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|id| state.retry_inbox(id));

            if phase == state::STOPPING {
                let inos: Vec<_> = state.caps.inodes().collect();
                inos.into_iter().for_each(|ino| state.evaluate(ino, None));
            }
        }

        state.apply_required_features();
    }

    /// Comes before every event, since a request, too, can find that a client has been silent.
    fn set_time(&mut self, now: Utime) {
        let state = &mut self.state;
        state.now = now;
        if now < self.last_tick || now.since(self.last_tick) > STALL_TIME {
            state.sessions.restart_timeouts(now);
            state.caps.restart_timeouts(now);
            state.leases.restart_timeouts(now);
            state.recovery.since = now;
            state.recovery.last_progress = now;
            self.last_tick = now;
            self.last_sweep = now;
        }
    }

    fn tick(&mut self) {
        let now = self.state.now;
        let state = &mut self.state;

        self.last_tick = now;
        if state.store.durable() == state.store.last_seq() {
            state.journal_progress = now;
        }

        for dir in state.leases.expire(now) {
            state.waiters.wake(Blocked::Caps(dir));
        }

        state.waiters.wake(Blocked::Recall);
        state.waiters.wake(Blocked::OldestRequest);
        state.retry_fences();
        state.enforce_reconnect_timeout();
        if state.is_serving() && now.since(self.last_sweep) >= SWEEP_INTERVAL {
            self.last_sweep = now;
            state.activity.expire(now);
            state.enforce_timeouts();
            state.expire_snap_acks();
            state.expire_lock_graces();
            state.release_abandoned_strays();
            state.close_lingering();
            state.recall();
        }

        state.store.tick(now);
    }

    /// The background work at the end of a batch of events.
    fn step(&mut self) {
        let state = &mut self.state;
        state.rejoin_step();
        if state.is_serving() {
            state.namespace_step();
            state.quiesce_step();
        }
        state.store.set_extra_bytes(state.caps.bytes());
        state.store.step(state.now);
    }

    /// Runs all that can run. True if that may have given the store more to do.
    fn settle(&mut self) -> bool {
        let mut has_worked = false;
        while !self.has_failed {
            if let Some(output) = self.state.store.poll() {
                has_worked |= !matches!(output, Output::Rados(..));
                self.take_output(output);
            } else if let Some(waiter) = self.state.waiters.next_ready() {
                has_worked = true;
                match waiter {
                    Waiter::Rejoin(ino) => self.state.rejoin(ino),
                    Waiter::Inbox(id) => self.state.retry_inbox(id),
                    Waiter::Request(number) => self.state.resume_request(number),
                }
            } else if !self.advance() {
                return has_worked;
            }
        }

        false
    }

    fn take_output(&mut self, output: Output) {
        let state = &mut self.state;
        match output {
            Output::Rados(id, request) => state.effects.push(RankEffect::Rados(id, request)),
            Output::Opened => {
                self.is_open = true;
                state.restore_sessions();
            }
            Output::Ready(wait) => state.waiters.wake(Blocked::Store(wait)),
            Output::Durable(_) => state.journal_advanced(),
            Output::Uncongested => state.waiters.wake(Blocked::Journal),
            Output::Truncated(ino) => {
                state.caps_changed(ino);
                state.stray_found(ino);
            }
            Output::Probed { ino, versions } => state.probed(ino, versions),
            Output::Stray(ino) => state.stray_found(ino),
            Output::QuotaUsage(ino) => state.quota_usage_changed(ino),
            Output::RemoveSnaps(snaps) => {
                let snaps = snaps.into_iter().map(|(pool, ids)| (pool.0 as i32, ids)).collect();
                let request = MRemoveSnaps { paxos: PaxosHeader::default(), snaps };
                state.effects.push(RankEffect::RemoveSnaps(Message::new(&request, denc::Features::ALL)));
            }
            Output::Trimmed => {}
            Output::Repaired(what) => state.log(Level::WARN, what),
            Output::Damage(damage) => {
                let path = damage.path.escape_ascii();
                let answer = damage.errno.map_or(String::new(), |errno| format!(": an OSD answered {errno}"));
                state.log(
                    Level::ERROR,
                    format!("damaged metadata ({}) at {path}, inode {}{answer}", damage.kind, damage.ino),
                );
            }
            Output::Failed(failure) => {
                self.has_failed = true;
                state.effects.push(match failure {
                    Failure::Fenced => RankEffect::Log(Level::WARN, failure.to_string()),
                    Failure::Damaged(why) => RankEffect::Damaged(why),
                    Failure::Unsupported(_) | Failure::Io { .. } => RankEffect::Refused(failure.to_string()),
                });
            }
        }
    }

    /// Does the work of the current state, and asks for the next when that is done. True if it did anything.
    fn advance(&mut self) -> bool {
        let state = &mut self.state;
        if state.phase == state::ACTIVE || !self.is_open {
            return false;
        }

        let replays = state.recovery.replays.len();
        let next = match state.phase {
            state::CREATING | state::STARTING => {
                // A rank that was stopped in order has no sessions. No client is asked to reconnect to any.
                state
                    .recovery
                    .awaited
                    .clone()
                    .into_iter()
                    .for_each(|client| state.end_session(client, false));
                state::ACTIVE
            }
            state::REPLAY | state::RESOLVE => state::RECONNECT,
            state::RECONNECT if state.recovery.awaited.is_empty() => state::REJOIN,
            state::REJOIN if replays == 0 => state::ACTIVE,
            state::REJOIN => state::CLIENTREPLAY,
            state::CLIENTREPLAY => {
                if !state.replay_requests() {
                    return state.recovery.replays.len() < replays;
                }
                state::ACTIVE
            }
            // Sessions end when their clients have flushed.
            state::STOPPING if !self.is_draining && state.caps.revocations().next().is_none() => {
                state.sessions.select(|_, _| true).into_iter().for_each(|client| state.close_session(client));
                state.store.trim_journal();
                self.is_draining = true;
                return true;
            }
            state::STOPPING if self.is_draining && !state.store.is_trimming() => state::STOPPED,
            _ => return false,
        };

        let is_new = std::mem::replace(&mut self.want_state, next) != next;
        if is_new {
            state.effects.push(RankEffect::WantState(next));
        }

        is_new
    }

    /// Changes its settings.
    pub fn set_settings(&mut self, settings: Settings) {
        self.state.store.set_limits(settings.store);
        self.state.settings = settings;
    }

    pub fn store(&self) -> &Store {
        &self.state.store
    }

    /// What is wrong, for the next beacon.
    pub fn health(&self, now: Utime) -> Vec<MdsHealthMetric> {
        self.state.health(now)
    }

    pub fn counters(&self) -> Counters {
        Counters {
            sessions: self.state.sessions.len() as u64,
            caps: self.state.caps.len() as u64,
            ..self.state.counters
        }
    }

    /// The output of `session ls`, or what is wrong with a filter.
    pub fn sessions_json(&self, filters: &[String]) -> Result<Value, String> {
        Ok(self
            .state
            .filter_sessions(filters)?
            .into_iter()
            .filter_map(|client| self.state.session_json(client))
            .collect())
    }

    /// The output of `ops`.
    pub fn ops_json(&self) -> Value {
        self.state.ops_json()
    }

    /// Begins to evict the clients that pass the filters, and returns them.
    pub fn evict(
        &mut self,
        now: Utime,
        filters: &[String],
        out: &mut Vec<RankEffect>,
    ) -> Result<Vec<ClientId>, String> {
        self.set_time(now);
        let clients = self.state.filter_sessions(filters)?;
        for client in &clients {
            self.state.evict(*client, "by the operator's command", self.state.settings.blocklist_on_evict);
        }
        self.handle(now, RankEvent::Flush, out);
        Ok(clients)
    }

    /// Begins a command `quiesce db` of an active rank, and returns the ticket for its answer.
    pub fn quiesce(
        &mut self,
        now: Utime,
        command: &CommandRequest,
        out: &mut Vec<RankEffect>,
    ) -> Result<u64, (Errno, String)> {
        let request = QuiesceRequest::parse(command, &self.state.mdsmap.fs_name)?;
        self.set_time(now);
        let ticket = self.state.submit_quiesce(request);
        self.handle(now, RankEvent::Flush, out);
        Ok(ticket)
    }

    /// Takes the answer for such a ticket, if it is there yet.
    pub fn quiesce_answer(&mut self, ticket: u64) -> Option<Answer> {
        self.state.quiesce_answer(ticket, self.global_id)
    }

    /// True while the eviction of a client waits for the blocklist.
    pub fn is_evicting(&self, client: ClientId) -> bool {
        self.state.sessions.status(client) == Some(crate::session::Status::Evicting)
    }
}
