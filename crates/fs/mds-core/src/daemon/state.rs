//! [`Daemon`]'s fields, and the simplest questions about them.

use super::beacon::Beacons;
use super::event::{Effect, Exit, Identity};
use super::options::Options;
use super::osd_contact::OsdContact;
use crate::commands::Running;
use crate::{ClientPeer, Rank, RankEffect, RankEvent};
use messages::Message;
use rados_core::AskId;
use rng::Rng;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use types::mdsmap::{MdsInfo, MdsMap, state};
use types::{EntityAddr, Epoch, Utime};

/// A daemon that has given way stays out of the map for so long. The monitors prefer the newest standby, so
/// two daemons that reach no OSD would otherwise take turns for ever.
const RESPAWN_DELAY: Duration = Duration::from_secs(180);

/// One incarnation of an MDS process: from its login until it stops or respawns.
pub struct Daemon {
    pub(super) identity: Identity,
    pub(super) options: Options,
    pub(super) now: Utime,
    pub(super) started: Option<Utime>,
    /// 0 before the login.
    pub(super) global_id: u64,
    pub(super) is_mon_open: bool,
    pub(super) beacons: Beacons,
    /// The state that beacons ask for.
    pub(super) want_state: i32,
    /// The newest map. Without a file system it has only this daemon.
    pub(super) map: Arc<MdsMap>,
    /// The epoch of the map that the rank has.
    pub(super) passed_on: Epoch,
    pub(super) rados: rados_core::Client,
    pub(super) rados_ticked: Utime,
    pub(super) osd_contact: OsdContact,
    /// It holds a rank and reaches no OSD, so it sends no beacons.
    pub(super) is_giving_way: bool,

    pub(super) rank: Option<Rank>,
    /// Those that are not carried out yet.
    pub(super) rank_effects: Vec<RankEffect>,
    /// Connections from before the rank.
    pub(super) early_clients: BTreeMap<u64, Box<ClientPeer>>,
    /// The rank has been paused, since the daemon is laggy.
    pub(super) is_paused: bool,
    /// What clients did meanwhile.
    pub(super) held: VecDeque<RankEvent>,
    /// Commands that wait for the rank.
    pub(super) commands: Vec<(u64, Running)>,

    /// `MRemoveSnaps` without an answer, oldest first.
    pub(super) snap_removals: VecDeque<Message>,
    pub(super) blocklisting: BTreeMap<AskId, EntityAddr>,
    pub(super) blocklist_retries: Vec<(Utime, EntityAddr)>,
    pub(super) last_mon_request: u64,
    pub(super) log_seq: u64,
    /// A time in the current second, and the lines for the cluster log in that second.
    pub(super) log_window: (Utime, u32),

    /// How the daemon ends, and when at the latest. The rank hears of nothing more.
    pub(super) ending: Option<(Exit, Utime)>,
    pub(super) has_ended: bool,
    /// It has ended, and tells its shell so at this time.
    pub(super) delayed_exit: Option<(Exit, Utime)>,
}

impl Daemon {
    /// A daemon that waits for its first session with a monitor.
    pub fn new(identity: Identity, options: Options, rng: Rng) -> Daemon {
        Daemon {
            identity,
            options,
            now: Utime::ZERO,
            started: None,
            global_id: 0,
            is_mon_open: false,
            beacons: Beacons::default(),
            want_state: state::BOOT,
            map: Arc::default(),
            passed_on: Epoch(0),
            rados: rados_core::Client::new(rng),
            rados_ticked: Utime::ZERO,
            osd_contact: OsdContact::default(),
            is_giving_way: false,
            rank: None,
            rank_effects: Vec::new(),
            early_clients: BTreeMap::new(),
            is_paused: false,
            held: VecDeque::new(),
            commands: Vec::new(),
            snap_removals: VecDeque::new(),
            blocklisting: BTreeMap::new(),
            blocklist_retries: Vec::new(),
            last_mon_request: 0,
            log_seq: 0,
            log_window: (Utime::ZERO, 0),
            ending: None,
            has_ended: false,
            delayed_exit: None,
        }
    }

    /// Takes effect at once, or with the next beacon.
    pub fn set_options(&mut self, options: Options) {
        if let Some(rank) = &mut self.rank {
            rank.set_settings(options.rank.clone());
        }
        self.options = options;
    }

    /// The rank that it holds or follows.
    pub fn rank(&self) -> Option<&Rank> {
        self.rank.as_ref()
    }

    /// Its state in the newest map ([`state`]); `BOOT` when it is not there.
    pub fn state(&self) -> i32 {
        self.info().map_or(state::BOOT, |info| info.state)
    }

    /// True while clients' messages only pile up: the shell should read no more of them than it has room for.
    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    pub(super) fn info(&self) -> Option<&MdsInfo> {
        self.map.mds_info.get(&self.global_id)
    }

    pub(super) fn tell_rank(&mut self, event: RankEvent) {
        if let Some(rank) = self.rank.as_mut().filter(|_| self.ending.is_none() && !self.has_ended) {
            rank.handle(self.now, event, &mut self.rank_effects);
        }
    }

    /// A daemon that was leaving anyway ends as it meant to.
    pub(super) fn exit(&mut self, exit: Exit, out: &mut Vec<Effect>) {
        if std::mem::replace(&mut self.has_ended, true) {
            return;
        }

        let exit = self.ending.take().map_or(exit, |(meant, _)| meant);
        if self.is_giving_way && matches!(exit, Exit::Respawn(_)) {
            self.delayed_exit = Some((exit, self.now + RESPAWN_DELAY));
        } else {
            out.push(Effect::Exit(exit));
        }
    }
}
