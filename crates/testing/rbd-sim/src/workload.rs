//! What the clients do. Each run draws a few kinds of actions, so that these meet each other often.

use crate::client::Client;
use crate::clock::{MS, SECOND};
use crate::faults::Disaster;
use crate::handle::Handle;
use crate::mirroring::{self, Mirrored};
use crate::model::{BLOCK, ImageModel, Model};
use crate::world::World;
use crate::{actions, migration};
use rados_core::Rados;
use rng::Rng;
use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::time::Duration;
use types::Errno;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Write,
    Read,
    Flush,
    Discard,
    Resize,
    CreateSnapshot,
    ReadSnapshot,
    RemoveSnapshot,
    Protect,
    CreateProtected,
    UnprotectAndRemove,
    Rollback,
    /// With the clone's format.
    Clone(u8),
    Flatten,
    Sparsify,
    ToggleFeature,
    RebuildObjectMap,
    SnapshotGroup,
    RollGroupBack,
    RemoveGroupSnapshot,
    TrashAndRestore,
    RemoveImage,
    PrepareMigration,
    ExecuteMigration,
    CommitMigration,
    AbortMigration,
    /// All three steps in a row.
    Migrate,
    MirrorSnapshot,
    ReadCopy,
    HandOver,
    FailOver,
}

/// Every run has these.
const COMMON: [(Action, usize); 4] =
    [(Action::Write, 8), (Action::Read, 3), (Action::Flush, 2), (Action::CreateSnapshot, 2)];

/// A run has all of a line or none.
const THEMES: [&[Action]; 13] = [
    &[Action::Discard, Action::Discard],
    &[Action::Resize],
    &[Action::ReadSnapshot],
    &[Action::RemoveSnapshot, Action::RemoveSnapshot],
    &[Action::Rollback],
    &[Action::CreateProtected, Action::Protect, Action::Clone(1), Action::UnprotectAndRemove],
    &[Action::Clone(2), Action::RemoveSnapshot],
    &[Action::Flatten],
    &[Action::Sparsify, Action::Sparsify],
    &[Action::ToggleFeature, Action::RebuildObjectMap],
    &[Action::SnapshotGroup, Action::RollGroupBack, Action::RemoveGroupSnapshot],
    &[Action::TrashAndRestore, Action::RemoveImage],
    &[
        Action::PrepareMigration,
        Action::ExecuteMigration,
        Action::CommitMigration,
        Action::AbortMigration,
        Action::Migrate,
    ],
];

/// A fifth of the runs have one of these lines.
const MIRRORING: [&[Action]; 3] = [
    &[Action::MirrorSnapshot, Action::MirrorSnapshot, Action::ReadCopy],
    &[Action::MirrorSnapshot, Action::MirrorSnapshot, Action::ReadCopy, Action::HandOver],
    &[Action::MirrorSnapshot, Action::MirrorSnapshot, Action::MirrorSnapshot, Action::FailOver],
];

pub(crate) struct Workload {
    pub model: Model,
    pub mirrored: OnceCell<Mirrored>,
    /// The actions that are still to be begun.
    pub budget: Cell<u64>,
    disaster: Cell<Option<Disaster>>,
    actions: Vec<Action>,
    pause_max: u64,
    /// How many actions a client takes before it closes an image.
    stays: [u64; 3],
    is_crowded: bool,
    /// Of the writes.
    zeros_permille: u64,
}

impl Workload {
    pub fn new(rng: &mut Rng) -> Workload {
        let mut actions: Vec<Action> =
            COMMON.iter().flat_map(|(action, weight)| vec![*action; *weight]).collect();

        // A third of the runs crowd all clients around one theme and one image, to find narrow races.
        let is_crowded = rng.chance(333);
        if is_crowded {
            actions.extend(rng.pick(&THEMES).repeat(8));
        }

        let share = if is_crowded { 50 } else { *rng.pick(&[100, 200, 350, 600]) };
        for theme in THEMES {
            if rng.chance(share) {
                actions.extend(theme.repeat(*rng.pick(&[1, 1, 5])));
            }
        }

        if rng.chance(200) {
            actions.extend(*rng.pick(&MIRRORING));
            // The trash ends an image's mirroring.
            actions.retain(|action| !matches!(action, Action::TrashAndRestore | Action::RemoveImage));
        }
        if actions.contains(&Action::HandOver) {
            // Neither a group nor a clone follows its image to the other site.
            actions.retain(|action| {
                !matches!(
                    action,
                    Action::Clone(_)
                        | Action::SnapshotGroup
                        | Action::RollGroupBack
                        | Action::RemoveGroupSnapshot
                )
            });
        }

        let pause_max = if is_crowded { MS } else { *rng.pick(&[MS, 20 * MS, 3 * SECOND]) };
        let stays = *rng.pick(&[[1, 4, 20], [1, 4, 20], [1, 1, 2]]);
        Workload {
            model: Model::default(),
            mirrored: OnceCell::new(),
            budget: Cell::new(rng.range(60, 200)),
            disaster: Cell::new(None),
            actions,
            pause_max,
            stays,
            is_crowded,
            zeros_permille: *rng.pick(&[250, 250, 750]),
        }
    }

    pub fn has_group(&self) -> bool {
        self.actions.contains(&Action::SnapshotGroup)
    }

    pub fn has_mirror(&self) -> bool {
        self.actions.contains(&Action::MirrorSnapshot)
    }

    /// In some runs, one of the two sites is lost for ever in the midst of the work.
    pub fn plan_disaster(&self, world: &World) {
        if self.has_mirror() && !self.actions.contains(&Action::HandOver) {
            self.disaster.set(world.faults.draw_disaster(self.budget.get()));
        }
    }

    pub async fn serve_mirror(self: Rc<Self>, client: Client) {
        let pause = Duration::from_nanos(self.pause_max + 50 * MS);
        let end = mirroring::run_daemon(&client, &self.budget, pause).await;
        client.world().trace(|| format!("{client}: the daemon ends with {end:?}"));
    }

    /// The life of one process: it opens an image, works with it for a while, and closes it.
    pub async fn serve(self: Rc<Self>, client: Client) {
        let world = client.world().clone();
        while self.budget.get() > 0 {
            let image = self.draw_image(&client);
            let has_cache = world.draw(|rng| rng.chance(300));
            let mut handle = None;

            for _ in 0..world.draw(|rng| *rng.pick(&self.stays)) {
                self.budget.set(self.budget.get().saturating_sub(1));
                if let Some(disaster) = self.disaster.get().filter(|at| at.budget == self.budget.get()) {
                    world.lose_site(disaster.site);
                }
                client.sleep(Duration::from_nanos(world.draw(|rng| rng.below(self.pause_max)))).await;

                let action = world.draw(|rng| *rng.pick(&self.actions));
                world.trace(|| format!("{client}: {action:?} on {}", image.name));
                let result = self.act(&client, action, &image, &mut handle, has_cache).await;

                world.trace(|| format!("{client}: {action:?} on {} gives {result:?}", image.name));
                world.count(&format!("{action:?}: {}", if result.is_ok() { "done" } else { "failed" }));
            }

            if let Some(handle) = handle {
                let result = handle.close().await;
                world.trace(|| format!("{client}: closing {} gives {result:?}", image.name));
            }
            if world.is_blocklisted(&client.addr()) {
                return;
            }
        }
    }

    fn is_mirrored(&self, image: &ImageModel) -> bool {
        self.mirrored.get().is_some_and(|mirrored| mirrored.image.name == image.name)
    }

    fn draw_image(&self, client: &Client) -> Rc<ImageModel> {
        let images = self.model.images.borrow();
        let is_drawn = |image: &&Rc<ImageModel>| {
            let permille = if image.removals.get() == 0 && !self.is_crowded { 400 } else { 50 };
            client.world().draw(|rng| rng.chance(permille))
        };
        images.iter().rev().find(is_drawn).unwrap_or(&images[0]).clone()
    }

    async fn act(
        &self,
        client: &Client,
        action: Action,
        image: &Rc<ImageModel>,
        handle: &mut Option<Handle>,
        has_cache: bool,
    ) -> Result<(), Errno> {
        let all = &self.model;
        let mirrored = || self.mirrored.get().expect("the setup has enabled it");

        // These are refused while the image is open.
        if matches!(
            action,
            Action::PrepareMigration | Action::AbortMigration | Action::Migrate | Action::RemoveImage
        ) && let Some(handle) = handle.take()
        {
            handle.close().await?;
        }

        match action {
            Action::PrepareMigration => {
                return migration::prepare(client, image, self.is_mirrored(image)).await;
            }
            Action::ExecuteMigration => return migration::execute(client, image).await,
            Action::CommitMigration => return migration::commit(client, image).await,
            Action::AbortMigration => return migration::abort(client, image).await,
            Action::Migrate => return migration::migrate(client, image, self.is_mirrored(image)).await,
            Action::MirrorSnapshot => return mirrored().snapshot(client).await,
            Action::ReadCopy => return mirrored().read_copy(client).await,
            Action::HandOver => return mirrored().hand_over(client).await,
            Action::FailOver => return mirrored().fail_over(client, all).await,
            Action::SnapshotGroup => return actions::snapshot_group(client, all).await,
            Action::RollGroupBack => return actions::roll_group_back(client, all).await,
            Action::RemoveGroupSnapshot => return actions::remove_group_snapshot(client, all).await,
            Action::TrashAndRestore => return actions::trash_and_restore(client, image).await,
            Action::RemoveImage => return actions::remove_image(client, image).await,
            _ => {}
        }

        let handle = match handle {
            Some(handle) => handle,
            None => handle.insert(Handle::open(client, image, has_cache).await?),
        };
        match action {
            Action::Write => handle.write(all, self.zeros_permille).await,
            Action::Read => handle.read().await,
            Action::Flush => handle.flush().await,
            Action::Discard => handle.discard().await,
            Action::Resize => handle.resize().await,
            Action::CreateSnapshot => handle.create_snapshot(all).await.map(drop),
            Action::ReadSnapshot => handle.read_snapshot().await,
            Action::RemoveSnapshot => handle.remove_snapshot().await,
            Action::CreateProtected => handle.create_protected(all).await,
            Action::Protect => handle.protect().await,
            Action::UnprotectAndRemove => handle.unprotect_and_remove().await,
            Action::Rollback => handle.rollback().await,
            Action::Clone(format) => handle.clone_snapshot(all, format).await,
            Action::Flatten => handle.image.flatten(|_, _| ()).await,
            Action::Sparsify => handle.image.sparsify(BLOCK, |_, _| ()).await,
            Action::ToggleFeature => handle.toggle_feature(self.is_mirrored(image)).await,
            Action::RebuildObjectMap => handle.rebuild_object_map().await,
            _ => unreachable!("{action:?} needs no open image"),
        }
    }
}
