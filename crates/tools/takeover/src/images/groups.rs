//! Image groups. A migration keeps an image in its group, but leaves the group in its pool.

use super::scan::{Route, allow, namespaces, pool_spec};
use crate::cluster::Cluster;
use anyhow::Context;
use rados::{Errno, Local, Op, Pool};
use rbd::header::Rbd;
use rbd::{Header, group, names};
use types::PoolId;

const DIRECTORY: &str = "rbd_group_directory";

fn header_of(group: &str) -> String {
    format!("rbd_group_header.{group}")
}

pub async fn move_groups(cluster: &Cluster, route: &Route) -> anyhow::Result<()> {
    for from in namespaces(cluster, route.sources()).await? {
        let Some(target) = route.target_of(from.id.0) else { continue };
        let to = Pool { id: PoolId(target), ..from.clone() };
        for (name, id) in group::list(&from).await? {
            let moved = move_group(&from, &to, &name, &id).await;
            moved.with_context(|| format!("cannot move the group {}/{name}", pool_spec(&from)))?;
        }
    }
    Ok(())
}

/// The old group lists all members until the end, so a kill loses none.
async fn move_group(from: &Pool<Local>, to: &Pool<Local>, name: &str, old_id: &str) -> Result<(), Errno> {
    allow(Errno::EEXIST, group::create(to, name).await)?;
    let new_id = group::id_of(to, name).await?;
    to.operate(header_of(&new_id), Op::write().create(false)).await?;

    let members = match group::members(from, old_id).await {
        Err(Errno::ENOENT) => Vec::new(),
        members => members?,
    };
    for member in members {
        let pool = Pool { id: PoolId(member.pool), ..from.clone() };
        let header = Header::load(&pool, &member.id, true).await?;
        if header.group.is_some_and(|group| group.pool == from.id.0 && group.id == old_id) {
            let leave = Op::write().rbd("image_group_remove", |e| {
                e.versioned(1, 1, |e| {
                    e.i64(from.id.0);
                    e.put(old_id);
                });
            });
            pool.operate(names::header(&member.id), leave).await?;
        }
        group::image_add(to, &new_id, &pool, &member.id).await?;
    }

    allow(Errno::ENOENT, from.remove(header_of(old_id)).await)?;
    let unlist = Op::write().rbd("group_dir_remove", |e| {
        e.put(name);
        e.put(old_id);
    });
    from.operate(DIRECTORY, unlist).await.map(drop)
}
