//! The operations beside reads and writes. Each tells the model what it may change.

use crate::client::Client;
use crate::handle::{Handle, read_snapshot};
use crate::model::{BLOCK, BLOCKS_MAX, ImageModel, Model, ORDER, SnapshotModel};
use crate::monitor::SITES;
use crate::register::Underway;
use crate::world::World;
use rbd_core::directory::DEFAULT_FEATURES;
use rbd_core::{Create, directory, group};
use std::rc::Rc;
use std::time::Duration;
use types::rbd::feature;
use types::{Errno, SnapId};

const IMAGES_MAX: usize = 10;

pub(crate) fn draw_create(world: &World) -> Create {
    let lock_only = feature::LAYERING | feature::EXCLUSIVE_LOCK;
    let shared = feature::LAYERING | feature::DEEP_FLATTEN;
    let features =
        world.draw(|rng| *rng.pick(&[DEFAULT_FEATURES, DEFAULT_FEATURES, lock_only, shared, shared]));
    Create { order: ORDER, features, ..Create::default() }
}

/// Mostly the newest, so that clients meet at one snapshot. Some of those that may be gone are still there.
fn draw_snapshot(world: &World, image: &ImageModel, of_group: bool) -> Result<Rc<SnapshotModel>, Errno> {
    let snapshots = image.snapshots.borrow();
    let of_kind = snapshots.iter().rev().filter(|snapshot| snapshot.id.is_some() == of_group);
    let mut drawn = of_kind.filter(|snapshot| {
        let permille = if snapshot.may_be_gone.get() { 400 } else { 700 };
        world.draw(|rng| rng.chance(permille))
    });
    drawn.next().cloned().ok_or(Errno::ENOENT)
}

/// The blocks of an image go back to a snapshot.
fn begin_rollback(world: &Rc<World>, image: &ImageModel, snapshot: &SnapshotModel) -> Underway {
    let underway = Underway::begin(world);
    for (register, stamps) in image.blocks.borrow_mut().iter_mut().zip(&*snapshot.content.borrow()) {
        register.add(&underway.change, stamps.clone());
    }
    underway
}

impl Handle {
    fn draw_snapshot(&self) -> Result<Rc<SnapshotModel>, Errno> {
        let snapshot = draw_snapshot(self.world(), &self.model, false)?;
        self.world().trace(|| format!("  {} takes {}", self.client, snapshot.name));
        Ok(snapshot)
    }

    pub async fn resize(&self) -> Result<(), Errno> {
        let blocks = self.world().draw(|rng| rng.range(1, BLOCKS_MAX));
        self.world().trace(|| format!("  {} wants {blocks} blocks", self.client));
        let underway = Underway::begin(self.world());
        self.model.fill(&underway.change, blocks..BLOCKS_MAX, 0);

        self.image.resize(blocks * BLOCK, true, |_, _| ()).await?;
        underway.succeed();
        Ok(())
    }

    pub async fn create_snapshot(&self, all: &Model) -> Result<String, Errno> {
        let name = format!("s{}", all.next_number());
        let start = self.world().now.get();
        self.model.unfinished_snapshots.borrow_mut().insert(name.clone(), start);

        self.image.snap_create(&name).await?;
        self.world().trace(|| format!("  {} has made {name}", self.client));
        self.model.unfinished_snapshots.borrow_mut().remove(&name);

        self.model.add_snapshot(name.clone(), None, start..=self.world().now.get());
        Ok(name)
    }

    pub async fn create_protected(&self, all: &Model) -> Result<(), Errno> {
        let name = self.create_snapshot(all).await?;
        self.image.snap_protect(&name).await
    }

    pub async fn remove_snapshot(&self) -> Result<(), Errno> {
        let snapshot = self.draw_snapshot()?;
        self.image.refresh().await?;
        let id = self.image.header().user_snap(&snapshot.name)?.info.id;

        snapshot.may_be_gone.set(true);
        self.image.snap_remove(id).await
    }

    /// As Glance removes an image's snapshot.
    pub async fn unprotect_and_remove(&self) -> Result<(), Errno> {
        let snapshot = self.draw_snapshot()?;
        self.image.snap_unprotect(&snapshot.name).await?;
        let id = self.image.header().user_snap(&snapshot.name)?.info.id;

        snapshot.may_be_gone.set(true);
        self.image.snap_remove(id).await
    }

    pub async fn protect(&self) -> Result<(), Errno> {
        self.image.snap_protect(&self.draw_snapshot()?.name).await
    }

    pub async fn read_snapshot(&self) -> Result<(), Errno> {
        read_snapshot(self.image.pool(), &self.model, &*self.draw_snapshot()?).await
    }

    pub async fn rollback(&self) -> Result<(), Errno> {
        let snapshot = self.draw_snapshot()?;
        let rollback = begin_rollback(self.world(), &self.model, &snapshot);

        self.image.snap_rollback(&snapshot.name, |_, _| ()).await?;
        rollback.succeed();
        Ok(())
    }

    pub async fn clone_snapshot(&self, all: &Model, format: u8) -> Result<(), Errno> {
        let snapshot = self.draw_snapshot()?;
        if all.images.borrow().iter().filter(|image| image.removals.get() == 0).count() >= IMAGES_MAX {
            return Err(Errno::EDQUOT);
        }

        let pool = self.image.pool();
        let name = format!("i{}", all.next_number());
        let how = draw_create(self.world());
        let content = snapshot.content.borrow().clone();
        let has_lock = how.features & feature::EXCLUSIVE_LOCK != 0;
        let clone = ImageModel::new(name.clone(), pool.id, has_lock, content);

        all.unfinished_clones.borrow_mut().push(clone.clone());
        self.image.clone_to(&snapshot.name, pool, &name, &how, format).await?;
        all.unfinished_clones.borrow_mut().retain(|other| other.name != name);

        self.world().trace(|| format!("  {} has made {name}", self.client));
        all.images.borrow_mut().push(clone);
        Ok(())
    }

    pub async fn toggle_feature(&self, is_mirrored: bool) -> Result<(), Errno> {
        let bits = self.world().draw(|rng| *rng.pick(&[feature::OBJECT_MAP, feature::EXCLUSIVE_LOCK]));
        let enables = !self.image.header().has(bits);
        self.world().trace(|| format!("  {} sets feature {bits} to {enables}", self.client));

        // A mirrored image must keep its lock.
        if bits == feature::EXCLUSIVE_LOCK && !enables && !is_mirrored {
            self.model.was_shared.set(true);
        }
        self.image.update_features(bits, enables).await
    }

    pub async fn rebuild_object_map(&self) -> Result<(), Errno> {
        self.image.rebuild_object_map(SnapId::HEAD, |_, _| ()).await
    }
}

pub(crate) async fn remove_image(client: &Client, image: &ImageModel) -> Result<(), Errno> {
    image.removals.set(image.removals.get() + 1);
    let result = directory::remove(&client.pool(image.site.get()), &image.name, |_, _| ()).await;

    if matches!(result, Err(Errno::EBUSY | Errno::ENOTEMPTY | Errno::EMLINK | Errno::ENOENT)) {
        image.removals.set(image.removals.get() - 1);
    }
    result
}

pub(crate) async fn trash_and_restore(client: &Client, image: &ImageModel) -> Result<(), Errno> {
    let pool = client.pool(image.site.get());
    let id = directory::id_of(&pool, &image.name).await?;
    directory::trash_move(&pool, &image.name, Duration::ZERO).await?;
    directory::trash_restore(&pool, &id, "").await
}

pub(crate) async fn snapshot_group(client: &Client, all: &Model) -> Result<(), Errno> {
    let (id, members) = all.group.borrow().clone();
    let name = format!("g{}", all.next_number());
    let start = client.world().now.get();

    group::snap_create(&client.pool(SITES[0]), &id, &name).await?;
    let taken = start..=client.world().now.get();

    // A migration gives a member another id.
    let mut parts = Vec::new();
    for part in group::snap_named(&client.pool(SITES[0]), &id, &name).await?.parts {
        parts.push((directory::name_of(&client.pool(SITES[0]), &part.id).await?, part.snap));
    }

    for image in members {
        match parts.iter().find(|(member, _)| *member == image.name) {
            Some((_, snap)) => image.add_snapshot(name.clone(), Some(*snap), taken.clone()),
            None => client.world().fail(format!("the group's snapshot {name} lacks {}", image.name)),
        }
    }
    Ok(())
}

/// One of the group's snapshots, with each member's part of it.
async fn draw_group_snapshot(
    client: &Client,
    all: &Model,
) -> Result<(group::GroupSnap, Vec<(Rc<ImageModel>, Rc<SnapshotModel>)>), Errno> {
    let (id, members) = all.group.borrow().clone();
    let name = draw_snapshot(client.world(), &members[0], true)?.name.clone();

    let mut parts = Vec::new();
    for image in members {
        let part = image.snapshots.borrow().iter().find(|snapshot| snapshot.name == name).cloned();
        parts.push((image, part.expect("each member has a part")));
    }
    Ok((group::snap_named(&client.pool(SITES[0]), &id, &name).await?, parts))
}

pub(crate) async fn roll_group_back(client: &Client, all: &Model) -> Result<(), Errno> {
    let (snapshot, parts) = draw_group_snapshot(client, all).await?;
    let rollbacks: Vec<Underway> =
        parts.iter().map(|(image, part)| begin_rollback(client.world(), image, part)).collect();

    group::snap_rollback(&client.pool(SITES[0]), &snapshot, |_, _| ()).await?;
    rollbacks.into_iter().for_each(Underway::succeed);
    Ok(())
}

pub(crate) async fn remove_group_snapshot(client: &Client, all: &Model) -> Result<(), Errno> {
    let (snapshot, parts) = draw_group_snapshot(client, all).await?;
    parts.iter().for_each(|(_, part)| part.may_be_gone.set(true));

    let id = all.group.borrow().0.clone();
    group::snap_remove(&client.pool(SITES[0]), &id, &snapshot).await
}
