//! The three monitors of a run: their processes, their stores, and the sessions between them.

use messages::Message;
use mon_core::{MonCore, MonEvent, Peer};
use quorum::NodeId;
use replica::{Input, Member, MemoryStore, MemoryView, Stored, Write};
use rng::Rng;
use std::collections::{BTreeMap, VecDeque};

pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];

pub(crate) type MemberInput = Input<Peer, MonEvent>;

/// An event of one of the monitors. A process is named by its incarnation, which no other has.
#[derive(Debug)]
pub enum MonitorEv {
    Input(u32, Box<MemberInput>),
    /// The member's deadline.
    Timer(u32),
    /// The writes that were being synced are durable.
    Synced(u32),
    /// A process dials the monitor of this rank.
    Dial(u32, usize),
    /// A message arrives on this link.
    Arrive(u64, Box<Message>),
    /// The monitor of this rank reaches the others again.
    Reconnect(usize),
    /// The operator gets the answer to a command.
    Answer {
        token: u64,
        ret: i32,
        outs: String,
    },
}

/// A running monitor.
pub(crate) struct Process {
    pub member: Member<MonCore>,
    pub inc: u32,
    pub started: u64,
    pub timer_at: u64,
    pub writes: VecDeque<Write>,
    /// So many of the writes are being synced.
    pub syncing: usize,
    /// The state that it offers to others.
    pub view: Option<MemoryView>,
    /// Messages that wait for a session with the leader, and the leader's rank.
    pub waiting: Vec<(usize, Message)>,
}

pub(crate) struct Monitor {
    pub process: Option<Process>,
    pub store: MemoryStore,
    /// An earlier copy of this store.
    pub copy: Option<MemoryStore>,
    /// The store has been replaced by its copy.
    pub has_gone_back: bool,
    /// The store fails its checksums, or has been condemned. The next start replaces it.
    pub is_damaged: bool,
    /// It reaches no other monitor, but still its clients.
    pub is_cut_off: bool,
}

impl Monitor {
    pub fn new(store: MemoryStore) -> Monitor {
        Monitor {
            process: None,
            store,
            copy: None,
            has_gone_back: false,
            is_damaged: false,
            is_cut_off: false,
        }
    }

    pub fn core(&self) -> Option<&MonCore> {
        self.process.as_ref().map(|process| process.member.machine())
    }
}

/// A session that one monitor has dialed to another. Only the dialer sends on it.
pub(crate) struct Link {
    /// The ranks of the dialer and of its peer.
    pub ranks: [usize; 2],
    pub incs: [u32; 2],
    /// The time of the last arrival, since messages keep their order.
    pub last: u64,
}

/// It has no monitors in a run with a lone one.
pub(crate) struct Monitors {
    pub rng: Rng,
    pub nodes: Vec<Monitor>,
    pub links: BTreeMap<u64, Link>,
    pub last_link: u64,
    /// The monitor that does not start.
    pub away: Option<usize>,
    /// That monitor never returns.
    pub stays_away: bool,
    /// With a short log, a monitor that returns needs the whole state.
    pub kept_entries: u64,
    /// The process that has the operator's pending command.
    pub commanded: u32,
}

impl Monitors {
    /// True for the cruel runs that have three monitors by chance.
    pub fn are_drawn(seed: u64) -> bool {
        Rng::stream(seed, 84).chance(300)
    }

    /// Monitors whose stores were just made with these keys. The first one founds the quorum.
    pub fn new(seed: u64, count: usize, keys: &Stored) -> Monitors {
        let mut rng = Rng::stream(seed, 85);
        let store = |rank| MemoryStore::new(NodeId(rng.next_u64() | 1), keys.clone(), rank == 0);
        let nodes = (0..count).map(store).map(Monitor::new).collect();
        Monitors {
            nodes,
            links: BTreeMap::new(),
            last_link: 0,
            away: None,
            stays_away: rng.chance(500),
            kept_entries: *rng.pick(&[4, 30, 500]),
            commanded: 0,
            rng,
        }
    }

    pub fn rank_of(&self, inc: u32) -> Option<usize> {
        self.nodes.iter().position(|node| node.process.as_ref().is_some_and(|process| process.inc == inc))
    }

    pub fn process(&mut self, rank: usize) -> &mut Process {
        self.nodes[rank].process.as_mut().expect("the monitor runs")
    }

    /// The rank of the monitor that was elected last, if it still leads.
    pub fn leader(&self) -> Option<usize> {
        let quorums =
            self.nodes.iter().enumerate().filter_map(|(rank, node)| Some((rank, node.core()?.quorum())));
        let leaders = quorums.filter(|(_, quorum)| quorum.leads);
        leaders.max_by_key(|(_, quorum)| quorum.election_epoch).map(|(rank, _)| rank)
    }
}
