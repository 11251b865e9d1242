//! One run: images are made, clients work under faults, and an audit reads what is left.

use crate::actions::draw_create;
use crate::audit::audit;
use crate::client::Client;
use crate::clock::{SECOND, WATCH_TIMEOUT_MAX};
use crate::mirroring::Mirrored;
use crate::model::{BLOCK, BLOCKS_MAX, ImageModel};
use crate::monitor::SITES;
use crate::workload::Workload;
use crate::world::World;
use rbd_core::planted::{self, Planted};
use rbd_core::{directory, group};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::Errno;
use types::rbd::feature;

/// The safeguards that can be left out, by their names on the command line.
pub const PLANTED: [(&str, Planted); 6] = [
    ("snapshot-skips-trash", Planted::SnapshotSkipsTrash),
    ("clone-trusts-protection", Planted::CloneTrustsProtection),
    ("silent-group-snapshot", Planted::SilentGroupSnapshot),
    ("impatient-snapshot", Planted::ImpatientSnapshot),
    ("sparsify-removes-later", Planted::SparsifyRemovesLater),
    ("fence-is-forgotten", Planted::FenceIsForgotten),
];

/// No action takes longer, whatever befalls its client and the others.
const DEADLINE: u64 = 3 * 3600 * SECOND;
/// After this, the watches of dead clients have expired, and removed snapshots are trimmed.
const REST: u64 = WATCH_TIMEOUT_MAX + 10 * SECOND;

/// How seeds are run.
#[derive(Clone, Copy, Default)]
pub struct Options {
    /// A bug to find.
    pub planted: Option<Planted>,
    /// Prints each action and request.
    pub trace: bool,
}

/// The outcome of one seed.
pub struct Report {
    /// The first broken promise.
    pub violation: Option<String>,
    /// How often each action and fault has happened.
    pub counts: BTreeMap<String, u64>,
}

struct Run {
    world: Rc<World>,
    workload: Rc<Workload>,
    last_global_id: Cell<u64>,
}

/// Runs one seed.
pub fn run(seed: u64, options: &Options) -> Report {
    planted::plant(options.planted);
    let world = Rc::new(World::new(seed, options.trace));
    let workload = Rc::new(world.draw(Workload::new));
    let run = Run { world: world.clone(), workload, last_global_id: Cell::new(0) };

    let workload = run.workload.clone();
    run.alone("the setup", async move |client| {
        let made = make_images(&client, &workload).await;
        made.map_err(|errno| format!("the setup fails: {errno}"))
    });

    world.faults.permille.set(world.draw(|rng| *rng.pick(&[0, 3, 10, 25])));
    run.workload.plan_disaster(&world);
    run.work();
    world.faults.permille.set(0);
    world.run_until(world.now.get() + REST, || false);

    let workload = run.workload.clone();
    run.alone("the audit", async move |client| {
        audit(&client, &workload.model, workload.mirrored.get()).await
    });

    world.shut_down();
    Report { violation: world.violation.take(), counts: world.counts.take() }
}

impl Run {
    /// Starts a process. The flag rises when its main function has returned.
    fn start(&self, main: impl AsyncFnOnce(Client) + 'static) -> (Client, Rc<Cell<bool>>) {
        let global_id = self.last_global_id.get() + 1;
        self.last_global_id.set(global_id);

        let has_returned = Rc::new(Cell::new(false));
        let flag = has_returned.clone();
        let client = Client::start(&self.world, global_id, |client| async move {
            main(client).await;
            flag.set(true);
        });
        (client, has_returned)
    }

    fn alone(&self, what: &str, work: impl AsyncFnOnce(Client) -> Result<(), String> + 'static) {
        let (client, has_returned) = self.start(async move |client| {
            if let Err(violation) = work(client.clone()).await {
                client.world().fail(violation);
            }
        });

        if !self.world.run_until(self.world.now.get() + DEADLINE, || has_returned.get()) {
            self.world.fail(format!("{what} does not end"));
        }
        client.kill();
    }

    /// Keeps some processes running until the workload's budget is spent.
    fn work(&self) {
        let count = self.world.draw(|rng| rng.range(2, 4)) as usize;
        let has_ended = |(client, has_returned): &(Client, Rc<Cell<bool>>)| {
            client.is_dead() || client.is_stuck() || has_returned.get()
        };
        let mut running = Vec::new();
        let mut daemon = None;
        let mut needs_daemon = self.workload.has_mirror();

        loop {
            if needs_daemon && daemon.is_none() && self.workload.budget.get() > 0 {
                let workload = self.workload.clone();
                daemon = Some(self.start(async move |client| workload.serve_mirror(client).await));
            }
            while running.len() < count && self.workload.budget.get() > 0 {
                let workload = self.workload.clone();
                running.push(self.start(async move |client| workload.serve(client).await));
            }
            if running.is_empty() && daemon.is_none() {
                return;
            }

            if !self
                .world
                .run_until(self.world.now.get() + DEADLINE, || running.iter().chain(&daemon).any(has_ended))
            {
                return self.world.fail("a client waits for ever".to_owned());
            }

            // A daemon that hangs on a lost site stays, with its watches and locks at the other.
            if daemon.take_if(|(client, _)| client.is_stuck()).is_some() {
                needs_daemon = false;
            }
            let ended = running.extract_if(.., |process| has_ended(process));
            ended.chain(daemon.take_if(|process| has_ended(process))).for_each(|(client, _)| client.kill());
        }
    }
}

async fn make_images(client: &Client, workload: &Workload) -> Result<(), Errno> {
    let all = &workload.model;
    let has_group = workload.has_group();
    let pool = client.pool(SITES[0]);
    for _ in 0..1 + usize::from(has_group) {
        let name = format!("i{}", all.next_number());
        let mut how = draw_create(client.world());
        if workload.has_mirror() && all.images.borrow().is_empty() {
            how.features |= feature::EXCLUSIVE_LOCK;
        }
        let blocks = client.world().draw(|rng| rng.range(2, BLOCKS_MAX));
        directory::create(&pool, &name, blocks * BLOCK, &how).await?;

        let has_lock = how.features & feature::EXCLUSIVE_LOCK != 0;
        let zeros = vec![[0].into(); BLOCKS_MAX as usize];
        all.images.borrow_mut().push(ImageModel::new(name, pool.id, has_lock, zeros));
    }

    if has_group {
        group::create(&pool, "group").await?;
        let id = group::id_of(&pool, "group").await?;
        let members = all.images.borrow().clone();
        for image in &members {
            group::image_add(&pool, &id, &pool, &directory::id_of(&pool, &image.name).await?).await?;
        }
        all.group.replace((id, members));
    }

    if workload.has_mirror() {
        let first = all.images.borrow()[0].clone();
        let mirrored = Mirrored::enable(client, first).await.map_err(|e| e.errno)?;
        workload.mirrored.get_or_init(|| mirrored);
    }
    Ok(())
}
