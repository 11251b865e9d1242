//! One job after the other from the inside: what each [`Job`] does to the cluster.

use bytes::Bytes;
use mgr_core::rbd::{
    Action, Done, ImageInfo, Job, MIRROR_SCHEDULES, Mirrored, PoolContents, PoolNamespace, TASKS,
    TRASH_SCHEDULES,
};
use rados::{Errno, Local, Op, Pool, Rados};
use rbd::mirror::{self, Info};
use rbd::{Header, LocalImage, Open, directory};
use std::collections::BTreeMap;
use types::PoolId;
use types::rbd::feature;

/// Tasks and schedules of a pool that are read, each of at most so many bytes.
const KEPT_MAX: usize = 100_000;
const KEPT_BYTES_MAX: usize = 64 << 10;

fn pool(rados: &Local, at: &PoolNamespace) -> Pool<Local> {
    Pool::new(rados.clone(), at.pool).in_namespace(at.namespace.clone())
}

/// Does a job. `progress` is told how much of it is done, and may end it by an error.
pub async fn run(
    rados: &Local,
    job: Job,
    progress: impl Fn(u64, u64) -> Result<(), Errno>,
) -> Result<Done, Errno> {
    match job {
        Job::ReadPool(id) => read_pool(rados, id).await.map(Done::Pool),
        Job::StatImage(at, name) => {
            let pool = pool(rados, &at);
            let id = directory::id_of(&pool, &name).await?;
            let header = Header::load(&pool, &id, true).await?;
            Ok(Done::Image(ImageInfo {
                id,
                has_parent: header.parent.is_some(),
                has_snaps: !header.snaps.is_empty(),
                migrates: header.has(feature::MIGRATING),
            }))
        }
        Job::FindInTrash(at, id) => {
            directory::trash_entry(&pool(rados, &at), &id).await.map(|_| Done::Nothing)
        }
        Job::Keep { at, object, key, value } => {
            let key = Bytes::from(key);
            let removes = value.is_none();
            let op = match value {
                Some(value) => Op::write().omap_set(&[(key, Bytes::from(value))].into()),
                None => Op::write().omap_remove(&[key].into()),
            };
            match pool(rados, &at).operate(object, op).await {
                Err(Errno::ENOENT) if removes => Ok(Done::Nothing),
                kept => kept.map(|_| Done::Nothing),
            }
        }
        Job::Work { at, action, name, id } => {
            work(&pool(rados, &at), action, &name, &id, progress).await.map(|()| Done::Nothing)
        }
        Job::Purge(at) => {
            directory::trash_purge(&pool(rados, &at), rados.now(), |_, _| ()).await.map(|()| Done::Nothing)
        }
        Job::MirrorSnapshot(at, id) => {
            let image = LocalImage::open_id(&pool(rados, &at), &id, &Open::default()).await?;
            let taken = image.mirror_snapshot().await;
            image.close().await?;
            if let Some(e) = taken.err().filter(|_| !image.header().has(feature::NON_PRIMARY)) {
                tracing::warn!("image {} gets no mirror snapshot: {e}", image.name());
            }
            Ok(Done::Nothing)
        }
        Job::Names(at) => {
            let names = directory::list(&pool(rados, &at)).await?;
            Ok(Done::Names(names.into_iter().map(|(name, id)| (id, name)).collect()))
        }
    }
}

async fn work(
    pool: &Pool<Local>,
    action: Action,
    name: &str,
    id: &str,
    progress: impl Fn(u64, u64) -> Result<(), Errno>,
) -> Result<(), Errno> {
    match action {
        Action::Flatten => {
            if directory::id_of(pool, name).await? != id {
                return Err(Errno::ENOENT);
            }
            let image = LocalImage::open_id(pool, id, &Open::default()).await?;
            let flat = image.flatten(progress).await;
            flat.and(image.close().await)
        }
        Action::Remove => rbd::removal::remove_image(pool, name, id, progress).await,
        Action::TrashRemove => rbd::removal::remove_from_trash(pool, id, false, progress).await,
        Action::MigrationExecute | Action::MigrationCommit | Action::MigrationAbort => Err(Errno::EOPNOTSUPP),
    }
}

/// The pairs of an object that hold text; none without the object.
async fn texts(pool: &Pool<Local>, object: &'static str) -> Result<BTreeMap<String, String>, Errno> {
    let pairs = match pool.omap(object, b"").await {
        Err(Errno::ENOENT) => return Ok(BTreeMap::new()),
        pairs => pairs?,
    };
    let text = |b: &Bytes| String::from_utf8(b.to_vec()).ok();
    let short = pairs.iter().filter(|(_, v)| v.len() <= KEPT_BYTES_MAX).take(KEPT_MAX);
    Ok(short.filter_map(|(k, v)| Some((text(k)?, text(v)?))).collect())
}

async fn read_pool(rados: &Local, id: PoolId) -> Result<PoolContents, Errno> {
    let pool = Pool::new(rados.clone(), id);
    let namespaces = directory::namespaces(&pool).await?;
    let schedules = texts(&pool, TRASH_SCHEDULES).await?;

    let mirror_schedules = texts(&pool, MIRROR_SCHEDULES).await?;
    let mut tasks = Vec::new();
    let mut mirrored = Vec::new();
    for namespace in namespaces.iter().map(String::as_str).chain([""]) {
        let pool = pool.in_namespace(namespace.to_owned());
        tasks.extend(texts(&pool, TASKS).await?.into_values().map(|task| (namespace.to_owned(), task)));
        for id in mirror::pool::images(&pool).await?.into_keys() {
            match (Info::load(&pool, &id).await, directory::name_of(&pool, &id).await) {
                (Ok(Info { is_primary: Some(is_primary), .. }), Ok(name)) => {
                    mirrored.push(Mirrored { namespace: namespace.to_owned(), id, name, is_primary });
                }
                (Err(e), _) | (_, Err(e)) if e != Errno::ENOENT => return Err(e),
                _ => {}
            }
        }
    }

    Ok(PoolContents { namespaces, tasks, schedules, mirror_schedules, mirrored })
}
