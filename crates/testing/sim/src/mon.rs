//! The monitor's node in the simulation: the real core, and its store, which outlives crashes.

use crate::monitors::state::{Monitors, NAMES};
use crate::net::{Node, address};
use bytes::Bytes;
use cephx::AuthName;
use cephx::env::Env;
use cephx::keyserver::{AuthConfig, EntityAuth};
use levels::StorageLevel;
use mon_core::{MkfsConfig, MonConfig, MonCore, Proposal};
use rng::Rng;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::monmap::MonMap;
use types::{AddrVec, EntityAddr, EntityType, Fsid, Utime};

const MON_PORT: u16 = 3300;
const MGR_PORT: u16 = 6800;

/// Where the monitor of this rank listens.
pub fn mon_address(rank: usize) -> EntityAddr {
    address(Node::Mon, 0, MON_PORT + rank as u16)
}

/// Where the manager's role of this incarnation listens.
pub fn mgr_address(inc: u32) -> EntityAddr {
    address(Node::Mon, inc, MGR_PORT)
}

/// Clock and randomness of the monitor.
#[derive(Debug)]
pub struct SimEnv {
    pub(crate) now: Cell<Utime>,
    rng: RefCell<Rng>,
}

impl Env for SimEnv {
    fn now(&self) -> Utime {
        self.now.get()
    }

    fn random(&self, buf: &mut [u8]) {
        self.rng.borrow_mut().fill(buf);
    }
}

/// The monitor, running or not, or three of them.
pub struct MonNode {
    /// The lone monitor, while it runs.
    pub(crate) lone: Option<MonCore>,
    pub(crate) three: Monitors,
    /// Counts starts.
    pub inc: u32,
    /// What survives the lone monitor's crash: committed proposals only. For three, a blank store.
    pub disk: BTreeMap<String, Bytes>,
    /// The proposal on its way to the disk.
    pub(crate) in_flight: Option<Proposal>,
    /// The proposal that a process had in its log when it ended, and had not applied.
    pub(crate) logged: Option<Proposal>,
    pub(crate) env: Rc<SimEnv>,
    pub(crate) config: MonConfig,
    /// Commands of the run's own operator, one after the other.
    pub commands: std::collections::VecDeque<String>,
    /// The command that was sent and not answered.
    pub pending_command: Option<(u64, String)>,
    /// The last result of each command.
    pub(crate) answers: BTreeMap<String, i32>,
    pub(crate) next_token: u64,
}

impl MonNode {
    /// A made store.
    pub fn new(
        seed: u64,
        fsid: Fsid,
        level: StorageLevel,
        mut options: BTreeMap<String, String>,
        are_three: bool,
    ) -> MonNode {
        let names = if are_three { &NAMES[..] } else { &NAMES[..1] };
        if are_three {
            options.insert("mon_scrub_interval".to_owned(), "10".to_owned());
        }

        let env = Rc::new(SimEnv {
            now: Cell::new(Utime::from_secs(1_795_354_800)),
            rng: RefCell::new(Rng::stream(seed, 2)),
        });

        let config = MonConfig {
            name: "a".to_owned(),
            settings: types::settings::Settings::new(options),
            version: "loligo sim".to_owned(),
            auth: AuthConfig::default(),
        };

        let addrs = (0..).map(|rank| AddrVec(vec![mon_address(rank)]));
        let monmap = MonMap::build(fsid, env.now(), names.iter().copied().map(str::to_owned).zip(addrs));
        let entity = |kind, id: String| {
            let key = cephx::CryptoKey::generate(cephx::KeyType::Aes, &*env);
            (AuthName::new(kind, id), EntityAuth::new(key, &[("mon", "allow *")]))
        };

        // Sessions of entities without a key are ended by the monitor.
        let mut keyring =
            vec![entity(EntityType::MON, String::new()), entity(EntityType::CLIENT, "admin".to_owned())];
        keyring.extend((0..24).map(|i| entity(EntityType::OSD, i.to_string())));

        let made = MkfsConfig { monmap, fsid, keyring, options: config.clone() };
        let disk = mon_core::mkfs_at(level, &made, &*env).expect("a new store");
        MonNode {
            lone: None,
            three: Monitors::new(seed, if are_three { NAMES.len() } else { 0 }, &disk),
            inc: 0,
            disk,
            in_flight: None,
            logged: None,
            env,
            config,
            commands: Default::default(),
            pending_command: None,
            answers: BTreeMap::new(),
            next_token: 1,
        }
    }

    pub(crate) fn are_three(&self) -> bool {
        !self.three.nodes.is_empty()
    }

    /// The monitor that leads, if any.
    pub fn core(&self) -> Option<&MonCore> {
        self.lone.as_ref().or_else(|| self.three.nodes[self.three.leader()?].core())
    }

    /// The monitor that runs in this incarnation.
    pub(crate) fn core_of(&self, inc: u32) -> Option<&MonCore> {
        match &self.lone {
            Some(core) if self.inc == inc => Some(core),
            _ => self.three.nodes[self.three.rank_of(inc)?].core(),
        }
    }

    /// The address that an OSD or a client tries next.
    pub(crate) fn draw_address(&mut self) -> EntityAddr {
        mon_address(self.three.rng.index(self.three.nodes.len()))
    }
}
