//! Groups of images, with snapshots that are taken of all of them at one moment.
//!
//! A group's header lists its images, and each image's header names its group. An image that is in one of the
//! two only shows as incomplete; adding or removing it again ends well.

use crate::directory::{ignore, listed, new_id};
use crate::header::{Rbd, input};
use crate::names;
use crate::notify::{News, tell_all};
use crate::quiesce::{Quiesce, quiesced};
use crate::state::{Image, Open};
use crate::sync::Alone;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use rados_core::{Host, Op, Pool, Rados};
use std::collections::BTreeMap;
use types::rbd::{SnapNamespace, snap_ns};
use types::{Errno, PoolId, SnapId};

/// Names and ids of a pool's groups.
const DIRECTORY: &str = "rbd_group_directory";
const PAGE: u64 = 1024;

/// States of an image in a group.
mod attached {
    pub const YES: u8 = 0;
    pub const INCOMPLETE: u8 = 1;
}

/// States of a group's snapshot.
mod taken {
    pub const INCOMPLETE: u8 = 0;
    pub const YES: u8 = 1;
}

fn header(id: &str) -> String {
    format!("rbd_group_header.{id}")
}

/// An image in a group (`cls::rbd::GroupImageStatus`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The pool that holds the member image.
    pub pool: i64,
    /// The id of the member image.
    pub id: String,
    /// 0 when the image knows its group, too.
    pub state: u8,
}

impl Member {
    fn spec(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.id);
            e.i64(self.pool);
        });
    }
}

impl Decode for Member {
    const MIN_SIZE: usize = 25;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("GroupImageStatus", 1)?;
        let (_, mut spec) = d.open("GroupImageSpec", 1)?;
        Ok(Member { id: spec.string()?, pool: spec.i64()?, state: d.u8()? })
    }
}

/// One image's part of a group's snapshot (`cls::rbd::ImageSnapshotSpec`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The image's pool.
    pub pool: i64,
    /// The id of the member image.
    pub id: String,
    /// That image's snapshot within the group snapshot.
    pub snap: SnapId,
}

impl Encode for Part {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.i64(self.pool);
            e.put(&self.id);
            e.put(&self.snap);
        });
    }
}

impl Decode for Part {
    const MIN_SIZE: usize = 26;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("ImageSnapshotSpec", 1)?;
        Ok(Part { pool: d.i64()?, id: d.string()?, snap: d.get()? })
    }
}

/// A group's snapshot (`cls::rbd::GroupSnapshot`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSnap {
    /// The id under which the group stores this snapshot.
    pub id: String,
    /// The name that the user gave the snapshot.
    pub name: String,
    /// 1 when all images have it.
    pub state: u8,
    /// The images' parts.
    pub parts: Vec<Part>,
}

impl GroupSnap {
    /// True when all images have it.
    pub fn is_complete(&self) -> bool {
        self.state == taken::YES
    }
}

impl Encode for GroupSnap {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.put(&self.id);
            e.put(&self.name);
            e.u8(self.state);
            e.put(&self.parts);
        });
    }
}

impl Decode for GroupSnap {
    const MIN_SIZE: usize = 19;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("GroupSnapshot", 1)?;
        Ok(GroupSnap { id: d.string()?, name: d.string()?, state: d.u8()?, parts: d.get()? })
    }
}

/// The group that a snapshot of the kind `snap_ns::GROUP` belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Belongs {
    /// The group's pool.
    pub pool: i64,
    /// The group's id.
    pub group: String,
    /// Id of the group's snapshot.
    pub snap: String,
}

impl Belongs {
    /// From a snapshot's namespace.
    pub fn read(namespace: &SnapNamespace) -> Result<Belongs, Errno> {
        let read = |d: &mut Decoder<'_>| -> Result<Belongs, DencError> {
            Ok(Belongs { pool: d.i64()?, group: d.string()?, snap: d.string()? })
        };
        read(&mut Decoder::new(&namespace.rest)).map_err(|_| Errno::EIO)
    }

    fn write(&self) -> SnapNamespace {
        let mut e = Encoder::new(Features::ALL);
        e.i64(self.pool);
        e.put(&self.group);
        e.put(&self.snap);
        SnapNamespace { kind: snap_ns::GROUP, rest: e.finish() }
    }

    /// The name of an image's snapshot.
    fn snap_name(&self) -> String {
        format!(".group.{:x}_{}_{}", self.pool, self.group, self.snap)
    }
}

fn names_op(method: &str, name: &str, id: &str) -> Op {
    Op::write().rbd(method, |e| {
        e.put(name);
        e.put(id);
    })
}

fn spec(pool: PoolId, id: &str) -> Bytes {
    input(|e| {
        e.versioned(1, 1, |e| {
            e.i64(pool.0);
            e.put(id);
        });
    })
}

/// Names and ids of the groups.
pub async fn list<R: Rados>(pool: &Pool<R>) -> Result<BTreeMap<String, String>, Errno> {
    listed(pool, DIRECTORY, "group_dir_list").await
}

/// A group's id; ENOENT without it.
pub async fn id_of<R: Rados>(pool: &Pool<R>, name: &str) -> Result<String, Errno> {
    list(pool).await?.remove(name).ok_or(Errno::ENOENT)
}

/// A group's name; ENOENT without it.
pub async fn name_of<R: Rados>(pool: &Pool<R>, id: &str) -> Result<String, Errno> {
    let found = list(pool).await?.into_iter().find(|(_, i)| i == id);
    found.map(|(name, _)| name).ok_or(Errno::ENOENT)
}

/// Makes a group. EEXIST when there is one of that name.
pub async fn create<R: Rados>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    let id = new_id(&pool.rados);

    // The name comes last, so that it never leads to a group without a header.
    pool.operate(header(&id), Op::write().create(true)).await?;
    if let Err(e) = pool.operate(DIRECTORY, names_op("group_dir_add", name, &id)).await {
        pool.remove(header(&id)).await?;
        return Err(e);
    }

    Ok(())
}

/// Gives a group another name.
pub async fn rename<R: Rados>(pool: &Pool<R>, from: &str, to: &str) -> Result<(), Errno> {
    let id = id_of(pool, from).await?;
    let op = Op::write().rbd("group_dir_rename", |e| {
        e.put(from);
        e.put(to);
        e.put(&id);
    });
    pool.operate(DIRECTORY, op).await.map(drop)
}

/// Removes a group with its snapshots, if it is there. The images stay.
pub async fn remove<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    let id = match id_of(pool, name).await {
        Err(Errno::ENOENT) => return Ok(()),
        id => id?,
    };
    for snap in snaps(pool, &id).await? {
        snap_remove(pool, &id, &snap).await?;
    }

    for m in members(pool, &id).await? {
        image_remove(pool, &id, &Pool { id: PoolId(m.pool), ..pool.clone() }, &m.id).await?;
    }
    ignore(Errno::ENOENT, pool.remove(header(&id)).await)?;
    pool.operate(DIRECTORY, names_op("group_dir_remove", name, &id)).await.map(drop)
}

// ---- images -----------------------------------------------------------------------------------------------

/// The images of a group.
pub async fn members<R: Rados>(pool: &Pool<R>, id: &str) -> Result<Vec<Member>, Errno> {
    let mut all: Vec<Member> = Vec::new();
    loop {
        let args = input(|e| {
            all.last().cloned().unwrap_or(Member { pool: -1, ..Member::default() }).spec(e);
            e.u64(PAGE);
        });
        let page = pool.call(header(id), "rbd", "group_image_list", &args).await?;
        let page: Vec<Member> = denc::from_bytes(&page).map_err(|_| Errno::EIO)?;
        let count = page.len() as u64;
        all.extend(page);

        if count < PAGE {
            return Ok(all);
        }
    }
}

async fn set_member<R: Rados>(pool: &Pool<R>, group: &str, m: &Member) -> Result<(), Errno> {
    let op = Op::write().rbd("group_image_set", |e| {
        e.versioned(1, 1, |e| {
            m.spec(e);
            e.u8(m.state);
        });
    });
    pool.operate(header(group), op).await.map(drop)
}

/// Adds an image. EEXIST when it is in another group.
pub async fn image_add<R: Rados>(
    pool: &Pool<R>,
    group: &str,
    of: &Pool<R>,
    image: &str,
) -> Result<(), Errno> {
    // A member's record has no namespace.
    if of.nspace != pool.nspace {
        return Err(Errno::EINVAL);
    }

    let member = Member { pool: of.id.0, id: image.to_owned(), state: attached::INCOMPLETE };
    set_member(pool, group, &member).await?;
    let joined = of.call_write(names::header(image), "rbd", "image_group_add", &spec(pool.id, group)).await;
    if let Err(e) = joined {
        forget_member(pool, group, &member).await?;
        return Err(e);
    }

    tell_all(of, names::header(image), News::HeaderUpdated).await;
    set_member(pool, group, &Member { state: attached::YES, ..member }).await
}

async fn forget_member<R: Rados>(pool: &Pool<R>, group: &str, m: &Member) -> Result<(), Errno> {
    let op = Op::write().rbd("group_image_remove", |e| m.spec(e));
    ignore(Errno::ENOENT, pool.operate(header(group), op).await.map(drop))
}

/// Takes an image out of a group.
pub async fn image_remove<R: Rados>(
    pool: &Pool<R>,
    group: &str,
    of: &Pool<R>,
    image: &str,
) -> Result<(), Errno> {
    let member = Member { pool: of.id.0, id: image.to_owned(), state: attached::INCOMPLETE };
    set_member(pool, group, &member).await?;
    let left = of.call_write(names::header(image), "rbd", "image_group_remove", &spec(pool.id, group)).await;
    ignore(Errno::ENOENT, left)?;
    tell_all(of, names::header(image), News::HeaderUpdated).await;
    forget_member(pool, group, &member).await
}

// ---- snapshots --------------------------------------------------------------------------------------------

/// The snapshots of a group.
pub async fn snaps<R: Rados>(pool: &Pool<R>, id: &str) -> Result<Vec<GroupSnap>, Errno> {
    let mut all: Vec<GroupSnap> = Vec::new();
    loop {
        let args = input(|e| {
            e.put(&all.last().cloned().unwrap_or_default());
            e.u64(PAGE);
        });
        let page = pool.call(header(id), "rbd", "group_snap_list", &args).await?;
        let page: Vec<GroupSnap> = denc::from_bytes(&page).map_err(|_| Errno::EIO)?;
        let count = page.len() as u64;
        all.extend(page);

        if count < PAGE {
            return Ok(all);
        }
    }
}

/// A group's snapshot by its name; ENOENT without it.
pub async fn snap_named<R: Rados>(pool: &Pool<R>, id: &str, name: &str) -> Result<GroupSnap, Errno> {
    snaps(pool, id).await?.into_iter().find(|s| s.name == name).ok_or(Errno::ENOENT)
}

async fn set_snap<R: Rados>(pool: &Pool<R>, group: &str, snap: &GroupSnap) -> Result<(), Errno> {
    pool.operate(header(group), Op::write().rbd("group_snap_set", |e| e.put(snap))).await.map(drop)
}

/// Gives a group's snapshot another name.
pub async fn snap_rename<R: Rados>(pool: &Pool<R>, group: &str, from: &str, to: &str) -> Result<(), Errno> {
    let snap = snap_named(pool, group, from).await?;
    set_snap(pool, group, &GroupSnap { name: to.to_owned(), ..snap }).await
}

/// Opens images, does something with them, and closes them, however that ends.
async fn with_images<R: Host, T>(
    pool: &Pool<R>,
    ids: impl IntoIterator<Item = (i64, String)>,
    work: impl AsyncFnOnce(&[Image<R>]) -> Result<T, Errno>,
) -> Result<T, Errno> {
    let mut images = Vec::new();
    let mut failed = None;
    for (of, id) in ids {
        let of = Pool { id: PoolId(of), ..pool.clone() };
        match Image::open_id(&of, &id, &Open::default()).await {
            Ok(image) => images.push(image),
            Err(e) => {
                failed = Some(e);
                break;
            }
        }
    }

    let mut done = match failed {
        Some(e) => Err(e),
        None => work(&images).await,
    };
    for image in &images {
        let closed = image.close().await;
        done = done.and_then(|d| closed.map(|()| d));
    }

    done
}

/// Waits until no image is written any more.
async fn all_alone<R: Host>(images: &[Image<R>]) -> Result<Vec<Alone<'_>>, Errno> {
    let mut alone = Vec::with_capacity(images.len());
    for image in images {
        alone.push(image.alone().await?);
    }
    Ok(alone)
}

/// Takes a plain snapshot of each of these images at one moment, without a group. After an error some may
/// have it.
pub async fn snap_together<R: Host>(images: &[Image<R>], name: &str) -> Result<(), Errno> {
    if let [image] = images {
        return image.snap_create(name).await;
    }

    let namespace = SnapNamespace::default();
    quiesced(images, Quiesce::Required, async || take_snaps(images, name, &namespace).await).await.map(drop)
}

async fn take_snaps<R: Host>(
    images: &[Image<R>],
    name: &str,
    namespace: &SnapNamespace,
) -> Result<Vec<Part>, Errno> {
    let mut parts = Vec::new();
    for image in images {
        let snap = image.take_snap_alone(name, namespace).await?;
        parts.push(Part { pool: image.pool().id.0, id: image.id().to_owned(), snap });
    }
    Ok(parts)
}

/// Takes a snapshot of all images of a group at one moment.
pub async fn snap_create<R: Host>(pool: &Pool<R>, group: &str, name: &str) -> Result<(), Errno> {
    snap_create_with(pool, group, name, Quiesce::Required).await
}

/// The same, with a choice of what the images' other clients are asked.
pub async fn snap_create_with<R: Host>(
    pool: &Pool<R>,
    group: &str,
    name: &str,
    quiesce: Quiesce,
) -> Result<(), Errno> {
    if name.is_empty() {
        return Err(Errno::EINVAL);
    }
    if snaps(pool, group).await?.iter().any(|snap| snap.name == name) {
        return Err(Errno::EEXIST);
    }

    // The snapshot gets its name when it is complete, so that an interrupted one blocks no second attempt.
    let members = members(pool, group).await?;
    let id = new_id(&pool.rados);
    let partial_name = format!("{name}.partial-{id}");
    let snap = GroupSnap { id, name: partial_name, state: taken::INCOMPLETE, parts: Vec::new() };
    set_snap(pool, group, &snap).await?;

    let belongs = Belongs { pool: pool.id.0, group: group.to_owned(), snap: snap.id.clone() };
    let ids = members.into_iter().map(|m| (m.pool, m.id));
    let work = async |images: &[Image<R>]| -> Result<Vec<Part>, Errno> {
        let take = async || take_snaps(images, &belongs.snap_name(), &belongs.write()).await;
        if planted!(SilentGroupSnapshot) {
            let _alone = all_alone(images).await?;
            return take().await;
        }
        quiesced(images, quiesce, take).await
    };

    let failure = match with_images(pool, ids, work).await {
        Ok(parts) => {
            let complete = GroupSnap { id: snap.id.clone(), name: name.to_owned(), state: taken::YES, parts };
            match set_snap(pool, group, &complete).await {
                // Another client has taken the name meanwhile.
                Err(Errno::EEXIST) => Errno::EEXIST,
                named => return named,
            }
        }
        Err(e) => e,
    };

    snap_remove(pool, group, &snap).await?;
    Err(failure)
}

/// Removes a group's snapshot from all images that have it.
pub async fn snap_remove<R: Host>(pool: &Pool<R>, group: &str, snap: &GroupSnap) -> Result<(), Errno> {
    // An incomplete one does not know its parts.
    let namespace = Belongs { pool: pool.id.0, group: group.to_owned(), snap: snap.id.clone() }.write();
    let ids: Vec<(i64, String)> = match snap.is_complete() {
        true => snap.parts.iter().map(|p| (p.pool, p.id.clone())).collect(),
        false => members(pool, group).await?.into_iter().map(|m| (m.pool, m.id)).collect(),
    };
    for id in ids {
        let remove = async |images: &[Image<R>]| {
            for image in images {
                image.finish_snap_removals().await?;
                let found =
                    image.header().snaps.values().find(|s| s.info.namespace == namespace).map(|s| s.info.id);
                if let Some(id) = found {
                    image.snap_remove(id).await?;
                }
            }
            Ok(())
        };

        // (The image may be gone.)
        ignore(Errno::ENOENT, with_images(pool, [id], remove).await)?;
    }

    let op = Op::write().rbd("group_snap_remove", |e| e.put(&snap.id));
    pool.operate(header(group), op).await.map(drop)
}

/// All images of a group's snapshot become as they were then.
pub async fn snap_rollback<R: Host>(
    pool: &Pool<R>,
    snap: &GroupSnap,
    progress: impl Fn(u64, u64),
) -> Result<(), Errno> {
    if !snap.is_complete() {
        return Err(Errno::EINVAL);
    }

    let ids = snap.parts.iter().map(|p| (p.pool, p.id.clone()));
    let work = async |images: &[Image<R>]| {
        let alone = all_alone(images).await?;

        // No image changes unless all can. An interrupted removal has taken some parts, or their bytes.
        for (image, part) in images.iter().zip(&snap.parts) {
            image.exclude_writers().await?;
            image.check_not_migrating()?;
            if image.header().snap(part.snap)?.info.namespace.kind != snap_ns::GROUP {
                return Err(Errno::ENOENT);
            }
        }

        for (i, (image, part)) in images.iter().zip(&snap.parts).enumerate() {
            let at = i as u64;
            let all = images.len() as u64;
            let inner = |done: u64, of: u64| progress(at * of + done, all * of);
            image.rollback_alone(part.snap, &inner).await?;
        }

        drop(alone);
        for image in images {
            image.admit_writers().await;
            image.announce_to_writers().await?;
        }
        Ok(())
    };
    with_images(pool, ids, work).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_images_snapshot_names_its_group() {
        let belongs = Belongs { pool: 17, group: "ab".into(), snap: "cd".into() };
        assert_eq!(belongs.snap_name(), ".group.11_ab_cd");
        assert_eq!(Belongs::read(&belongs.write()), Ok(belongs));
        assert_eq!(Belongs::read(&SnapNamespace::default()), Err(Errno::EIO));
    }

    #[test]
    fn what_class_rbd_keeps_comes_back() {
        let part = Part { pool: 1, id: "x".into(), snap: SnapId(4) };
        let snap = GroupSnap { id: "i".into(), name: "n".into(), state: taken::YES, parts: vec![part] };
        let bytes = denc::to_bytes(&snap, Features::ALL);
        assert_eq!(denc::from_bytes::<GroupSnap>(&bytes).unwrap(), snap);

        for n in 0..bytes.len() {
            assert!(denc::from_bytes::<GroupSnap>(&bytes.slice(..n)).is_err());
        }
    }
}
