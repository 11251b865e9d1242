//! One run from its seed: rounds of load with faults, each with an audit; then a fresh MDS, and the pools.

use crate::client::Call;
use crate::model::{FIRST_MODE, Key, Model, NAMES, ROOT};
use crate::net::Net;
use crate::osd::{DATA_POOL, Osd};
use crate::workload::ROOT_HANDLE;
use crate::world::{Ev, Options, World};
use crate::{daemons, monitor};
use fs_types::Layout;
use rng::Rng;
use sim::clock::SEC;
use sim::trace::Trace;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

const ROUNDS: usize = 2;
const CALLS_PER_ROUND: u64 = 150;
/// A round ends then, even if its clients were blocked most of the time.
const ROUND_MAX: u64 = 200 * SEC;

/// What came of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// A hash over the times of all events.
    pub trace_hash: u64,
    /// Simulated seconds.
    pub seconds: u64,
    /// Calls, faults and other events, by name.
    pub counts: BTreeMap<&'static str, u64>,
    /// What was violated. A panic counts.
    pub violation: Option<String>,
}

/// Runs a seed.
pub fn run(seed: u64, options: &Options) -> Report {
    let mut world = World::new(seed, options.clone());
    let result = catch_unwind(AssertUnwindSafe(|| world.run())).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
        Err(format!("panic: {}", text.unwrap_or_default()))
    });
    Report {
        trace_hash: world.trace.hash(),
        seconds: world.now / SEC,
        counts: world.counts,
        violation: result.err(),
    }
}

impl World {
    fn new(seed: u64, options: Options) -> World {
        let mut rng = Rng::stream(seed, 1);
        let (monitor, map_session) = monitor::start(rng.one_in(2));
        World {
            now: 0,
            agenda: Default::default(),
            net: Net::new(&mut rng),
            trace: Trace::new(options.trace, false),
            counts: BTreeMap::new(),
            violation: None,
            monitor,
            map_session,
            mdsmap: Default::default(),
            osdmap_epoch: Default::default(),
            osd: Osd::default(),
            has_lost_metadata: false,
            processes: 100..100,
            last_number: 0,
            daemon_options: daemons::draw_options(&mut rng),
            daemons: BTreeMap::new(),
            hosts: BTreeMap::new(),
            lost_sessions: BTreeSet::new(),
            commands: BTreeSet::new(),
            pause: None,
            mounts: BTreeMap::new(),
            dead_clients: Vec::new(),
            forgotten_clients: BTreeSet::new(),
            model: Model::default(),
            written: Default::default(),
            calls_left: 0,
            names: *rng.pick(&[3, 5, NAMES]),
            hot_nodes: [ROOT; 3],
            pending: BTreeMap::new(),
            changes: BTreeMap::new(),
            inos: BTreeMap::new(),
            snapshots: BTreeMap::new(),
            snap_ids: BTreeSet::new(),
            last_read: Vec::new(),
            options,
            rng,
        }
    }

    /// Starts the daemons, and gives the root a layout with small objects.
    fn set_up(&mut self) -> Result<Layout, String> {
        self.daemon_options.rank.planted = self.options.planted;
        let limits = self.daemon_options.rank.clone();
        self.note(|| format!("{limits:?}"));
        self.model.set(vec![(Key::Mode(ROOT), FIRST_MODE.into()), (Key::Links(ROOT), 1)]);
        self.after(SEC, Ev::MonitorTick);
        for name in &monitor::DAEMONS[..self.rng.range(1, 4) as usize] {
            self.start_daemon(name);
        }

        let stripe_unit = Layout::MIN_STRIPE_UNIT;
        let stripe_count = *self.rng.pick(&[1, 1, 2]);
        let object_size = stripe_unit * stripe_count;
        let layout = Layout { stripe_unit, stripe_count, object_size, ..Layout::in_pool(DATA_POOL) };
        let operator = self.mount_for_audit()?;
        self.complete(operator, (Call::SetLayout(ROOT_HANDLE, layout.clone()), Vec::new(), None))?;
        self.unmount(operator)?;
        Ok(layout)
    }

    fn run(&mut self) -> Result<(), String> {
        let layout = self.set_up()?;
        for _ in 0..self.rng.range(2, 5) {
            self.mount_for_load();
        }

        for round in 1..=ROUNDS {
            self.calls_left = CALLS_PER_ROUND;
            self.run_until(ROUND_MAX, |world| world.calls_left == 0)?;
            self.settle()?;

            let auditor = self.mount_for_audit()?;
            let tree = self.audit(auditor)?;
            if round == ROUNDS {
                let with_names = self.rng.one_in(3);
                self.clear(auditor, &tree, with_names)?;
            }
            self.unmount(auditor)?;
        }

        for id in self.mounts.keys().copied().collect::<Vec<_>>() {
            self.unmount(id)?;
        }

        self.replace_daemons()?;
        let auditor = self.mount_for_audit()?;
        let tree = self.audit(auditor)?;
        self.unmount(auditor)?;
        self.check_pools(&tree, &layout)?;
        self.scrub()?;

        if self.options.healthy {
            return Ok(());
        }
        match self.rng.below(8) {
            0..2 => self.lose_data_pool(),
            2..5 => self.revert_directory(&tree),
            5 => self.revert_journal(),
            _ => Ok(()),
        }
    }

    /// Their successors start at once.
    pub fn end_all_daemons(&mut self) {
        for daemon in self.daemons.keys().copied().collect::<Vec<_>>() {
            self.end_daemon(daemon, false, 0);
        }
        // No answer comes to what they were asked last.
        self.commands.clear();
    }

    /// Ends all daemons, and waits for a new one with an empty cache.
    pub fn replace_daemons(&mut self) -> Result<(), String> {
        self.end_all_daemons();
        self.expect("a fresh MDS is active", |world| world.active_daemon().is_some())
    }
}
