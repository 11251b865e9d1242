//! All images of some pools, in all namespaces and in the trash.

use crate::cluster::Cluster;
use anyhow::Context;
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::{Errno, Local, Pool, Rados};
use rbd::migration::{Role, Spec};
use rbd::{Header, directory};
use std::collections::{BTreeMap, BTreeSet};
use takeover_core::images::{ImageId, Parents};
use takeover_core::{Plan, PoolKind};
use types::PoolId;
use types::rbd::TrashImage;

const READS_AT_ONCE: usize = 16;

/// The pool to which each pool's images go.
#[derive(Clone, Default)]
pub struct Route(BTreeMap<i64, i64>);

impl Route {
    pub fn forward(plan: &Plan) -> Route {
        Route(plan.pools_of(PoolKind::Images).filter_map(|pool| Some((pool.old, pool.new?))).collect())
    }

    pub fn reversed(&self) -> Route {
        Route(self.0.iter().map(|(from, to)| (*to, *from)).collect())
    }

    pub fn sources(&self) -> Vec<i64> {
        self.0.keys().copied().collect()
    }

    pub fn both_ends(&self) -> Vec<i64> {
        self.0.iter().flat_map(|(from, to)| [*from, *to]).collect()
    }

    pub fn target_of(&self, pool: i64) -> Option<i64> {
        self.0.get(&pool).copied()
    }
}

pub struct Found {
    pub id: ImageId,
    /// Its pool and namespace.
    pub pool: Pool<Local>,
    /// Its name in the directory, or else in the trash.
    pub name: String,
    pub trash: Option<TrashImage>,
    /// `None` if its creation or removal was interrupted.
    pub header: Option<Header>,
}

impl Found {
    /// `POOL/[NAMESPACE/]NAME`, with the pool's present name.
    pub fn spec(&self) -> String {
        format!("{}/{}", pool_spec(&self.pool), self.name)
    }

    pub fn migration(&self) -> Option<&Spec> {
        self.header.as_ref()?.migration.as_ref()
    }

    /// Its record, if it is migrating away along this route.
    pub fn as_source(&self, route: &Route) -> Option<&Spec> {
        let is_on_route = |spec: &&Spec| route.target_of(self.id.pool) == Some(spec.pool);
        self.migration().filter(|spec| spec.role == Role::Source).filter(is_on_route)
    }

    /// Its record, if it takes the place of an image that came along this route.
    pub fn as_target(&self, route: &Route) -> Option<&Spec> {
        let is_on_route = |spec: &&Spec| route.target_of(spec.pool) == Some(self.id.pool);
        self.migration().filter(|spec| spec.role == Role::Target).filter(is_on_route)
    }
}

/// `POOL[/NAMESPACE]`.
pub fn pool_spec(pool: &Pool<Local>) -> String {
    let map = pool.rados.map();
    let name = map.pool_name(pool.id).unwrap_or_default();
    match pool.nspace.is_empty() {
        true => name.to_owned(),
        false => format!("{name}/{}", String::from_utf8_lossy(&pool.nspace)),
    }
}

/// The default namespace and RBD's namespaces of those pools that exist and can have images.
pub async fn namespaces(
    cluster: &Cluster,
    pools: impl IntoIterator<Item = i64>,
) -> anyhow::Result<Vec<Pool<Local>>> {
    let map = cluster.osdmap().await;
    let mut all = Vec::new();
    for id in pools.into_iter().filter(|id| map.pool(PoolId(*id)).is_some_and(|pool| !pool.is_erasure())) {
        let pool = cluster.pool(id);
        let names = directory::namespaces(&pool).await;
        let names = names.with_context(|| format!("cannot list the namespaces of {}", pool_spec(&pool)))?;
        all.push(pool.clone());
        all.extend(names.into_iter().map(|name| pool.in_namespace(name)));
    }
    Ok(all)
}

pub async fn scan(cluster: &Cluster, pools: impl IntoIterator<Item = i64>) -> anyhow::Result<Vec<Found>> {
    let mut all = Vec::new();
    for pool in namespaces(cluster, pools).await? {
        let found = scan_namespace(&pool).await;
        all.extend(found.with_context(|| format!("cannot read the images of {}", pool_spec(&pool)))?);
    }
    Ok(all)
}

async fn scan_namespace(pool: &Pool<Local>) -> Result<Vec<Found>, Errno> {
    let trash = directory::trash(pool).await?;
    let mut names: BTreeMap<_, _> =
        trash.iter().map(|(id, entry)| (id.clone(), entry.name.clone())).collect();
    names.extend(directory::list(pool).await?.into_iter().map(|(name, id)| (id, name)));

    let read = async |(id, name): (String, String)| {
        let header = match Header::load(pool, &id, true).await {
            Err(Errno::ENOENT) => None,
            header => Some(header?),
        };
        let trash = trash.get(&id).cloned();
        let id =
            ImageId { pool: pool.id.0, namespace: String::from_utf8_lossy(&pool.nspace).into_owned(), id };
        Ok(Found { id, pool: pool.clone(), name, trash, header })
    };
    stream::iter(names).map(read).buffered(READS_AT_ONCE).try_collect().await
}

/// The pools that hold these images, or their data.
pub fn pools_of(images: &[Found]) -> BTreeSet<i64> {
    let data_pools = images.iter().filter_map(|image| image.header.as_ref()?.data_pool);
    images.iter().map(|image| image.id.pool).chain(data_pools.map(|pool| pool.0)).collect()
}

pub fn parents_of(images: &[Found]) -> Parents {
    let pairs = images.iter().filter_map(|image| {
        let parent = image.header.as_ref()?.parent.as_ref()?;
        let parent =
            ImageId { pool: parent.pool, namespace: parent.namespace.clone(), id: parent.image_id.clone() };
        Some((image.id.clone(), parent))
    });
    pairs.collect()
}

/// Takes one errno for success, as a step does that may have been done before.
pub fn allow(errno: Errno, result: Result<(), Errno>) -> Result<(), Errno> {
    if result == Err(errno) { Ok(()) } else { result }
}
