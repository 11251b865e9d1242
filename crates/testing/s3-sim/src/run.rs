//! One seed's run.

use crate::audit::audit;
use crate::faults::{Faults, OUTAGE_MAX, draw_skew};
use crate::workload::{BUCKETS, Client, Records, USER};
use crate::world::{DELAY_MAX, Handle, INDEX_POOL, MS, Process, SECOND, World};
use crate::{notifications, progress};
use s3_store::records::User;
use s3_store::registry::{Update, key};
use s3_store::{Bug, Error, Store, Tuning};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

/// The bugs that `--inject` plants.
pub const PLANTED: [(&str, Bug); 19] = [
    ("unguarded", Bug::Unguarded),
    ("split-drops-versions", Bug::SplitDropsVersions),
    ("listing-stops", Bug::ListingStops),
    ("copy-holds-nothing", Bug::CopyHoldsNothing),
    ("no-deadline", Bug::NoDeadline),
    ("lifecycle-ignores-locks", Bug::LifecycleIgnoresLocks),
    ("no-seal", Bug::NoSeal),
    ("no-outbox", Bug::NoOutbox),
    ("event-before-commit", Bug::EventBeforeCommit),
    ("split-drops-events", Bug::SplitDropsEvents),
    ("no-retry", Bug::NoRetry),
    ("no-pin", Bug::NoPin),
    ("own-clock", Bug::OwnClock),
    ("trusts-refusal", Bug::TrustsRefusal),
    ("no-receipt", Bug::NoReceipt),
    ("revived-lease", Bug::RevivedLease),
    ("no-removal-mark", Bug::NoRemovalMark),
    ("one-clock", Bug::OneClock),
    ("endless-wait", Bug::EndlessWait),
];
const GATEWAYS: usize = 3;
const CLIENTS_EACH: u32 = 3;
const OPERATIONS: u64 = 200;

/// What a run has done.
pub struct Report {
    /// How often each event has happened.
    pub counts: BTreeMap<&'static str, u64>,
    /// The kinds of faults that it has drawn.
    pub faults: Faults,
    /// What went wrong.
    pub violation: Option<String>,
}

/// Nanoseconds by which a gateway's clock is ahead.
fn gateway_skew(world: &World) -> i64 {
    let seconds = if world.faults.get().wrong_clocks { draw_skew(world) } else { 0 };
    seconds * SECOND as i64 + world.below(3 * SECOND) as i64
}

/// A gateway's process, and the number of its clients at work.
fn start(auditor: &Client) -> (Rc<Process>, Rc<Cell<u32>>) {
    let process = auditor.world.process(gateway_skew(&auditor.world));
    let working = Rc::new(Cell::new(CLIENTS_EACH));
    let store = Store::new(Rc::new(Handle(process.clone())), INDEX_POOL, auditor.store.tuning.clone());
    store.start_background();
    auditor.start_delivery(&store);

    for _ in 0..CLIENTS_EACH {
        let client = Client { store: store.clone(), ..auditor.clone() };
        let working = working.clone();
        store.io.start(Box::pin(async move {
            client.run().await;
            working.set(working.get() - 1);
        }));
    }

    (process, working)
}

fn inject_fault(auditor: &Client, gateway: &mut (Rc<Process>, Rc<Cell<u32>>)) {
    let Client { world, records, .. } = auditor;
    let faults = world.faults.get();
    let longest = if faults.outages && world.below(2) == 0 { OUTAGE_MAX } else { DELAY_MAX };
    let end = world.now() + world.below(longest * SECOND);

    match world.below(9) {
        0..3 => {
            gateway.0.stalled_until.set(end);
            records.count("stalls");
        }
        3 if faults.outages => {
            world.inactive_until[world.below(2) as usize].set(end);
            records.count("outages of one pool");
        }
        4 if faults.outages => {
            world.inactive_until.iter().for_each(|until| until.set(end));
            records.count("outages of both pools");
        }
        5 if faults.wrong_clocks => {
            gateway.0.skew.set(gateway_skew(world));
            records.count("steps of clocks");
        }
        _ => {
            world.kill(&gateway.0);
            *gateway = start(auditor);
            records.count("crashes");
        }
    }
}

async fn scenario(auditor: Client) -> Result<(), Error> {
    let Client { world, store, records } = &auditor;
    let add_user = async |update: &mut Update<'_>| {
        update.put(&key::user(USER), &User { id: USER.into(), ..User::default() });
        Ok::<_, Error>(())
    };
    store.registry.update(add_user).await?;

    // A bucket without notifications writes by another path.
    if world.below(2) == 0 {
        records.notifications.replace(notifications::prepare(store, USER).await?);
    }
    for name in BUCKETS {
        auditor.create_bucket(name).await?;
    }
    world.faults.set(Faults::draw(world));
    world.has_faults.set(true);
    let mut gateways = Vec::from_iter((0..GATEWAYS).map(|_| start(&auditor)));
    let mut coming = world.faults.get().lasting;
    let lasting_from = world.below(OPERATIONS);

    // Faults come by the count of operations, so that stalls do not fill a run with them.
    let mut next_fault = OPERATIONS;
    while gateways.iter().any(|(_, working)| working.get() > 0) {
        let is_slow = records.operations_left.get() == 0;
        store.io.pause(Duration::from_nanos(world.below(if is_slow { SECOND } else { 50 * MS }))).await;
        if records.operations_left.get() <= lasting_from
            && let Some(lasting) = coming.take()
        {
            world.lasting.set(lasting);
            for (process, _) in gateways.drain(..lasting.dead_gateways) {
                world.kill(&process);
            }
            records.count("lasting faults");
        }
        if records.operations_left.get() >= next_fault || next_fault == 0 {
            continue;
        }

        next_fault = records.operations_left.get().saturating_sub(world.below(40));
        let victim = world.below(gateways.len() as u64) as usize;
        inject_fault(&auditor, &mut gateways[victim]);
    }

    world.has_faults.set(false);
    if world.faults.get().lasting.is_some() {
        progress::demand(&auditor).await;
    }

    gateways.iter().for_each(|(process, _)| world.kill(process));
    world.end_lasting_faults();
    while world.in_flight.get() > 0 {
        store.io.pause(Duration::from_secs(1)).await;
    }

    records.counts.borrow_mut().insert("writes that ran twice", world.replays.get());
    audit(&auditor).await
}

/// Runs a seed.
pub fn run(seed: u64, bug: Option<Bug>) -> Report {
    let world = World::new(seed);
    world.storage_level.set(6);
    let records = Rc::new(Records::default());

    // Large enough for payloads in a shard's data, or small enough for leases that must grow.
    let (inline_bytes, chunk_bytes) = if world.below(2) == 0 { (9000, 9001) } else { (16, 32) };
    let shard_rows = 4 + world.below(12);
    let page_rows = 2 + world.below(8) as u32;
    let tuning = Tuning {
        inline_bytes,
        chunk_bytes,
        shard_rows,
        page_rows,
        lease: 12,
        grace: 3,
        pin: 90,
        fence: 4,
        sweep: 15,
        segment_messages: 20 + world.below(40),
        queue_segments: 40,
        bug,
        ..Tuning::default()
    };

    records.operations_left.set(OPERATIONS);
    let auditor = Client { world: world.clone(), store: world.store(tuning), records: records.clone() };
    let violation = match catch_unwind(AssertUnwindSafe(|| world.block_on(scenario(auditor)))) {
        Ok(result) => result.err().map(|e| e.to_string()),
        Err(panic) => Some(panic.downcast_ref::<String>().cloned().unwrap_or_else(|| "a panic".to_owned())),
    };
    world.end();
    Report { counts: records.counts.take(), faults: world.faults.get(), violation }
}
