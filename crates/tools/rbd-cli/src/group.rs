//! `rbd group …`

use super::call::{Call, pool_name};
use super::fail::{Done, Fail, Tried};
use super::holders;
use super::print::{Align, Fields, Form, Node, Progress, TextTable};
use super::spec::{DEST_GROUP, GROUP, JOINED, MEMBER, Names, Snap, Strict};
use rados::{Local, Pool};
use rbd::holders::Command;
use rbd::{directory, group};
use types::{Errno, PoolId};

fn named(call: &Call) -> Result<Names, Fail> {
    Names::read(&call.args, GROUP, &mut 0, Snap::None, Strict::All)
}

/// `rbd group create`
pub async fn create(call: &Call) -> Done {
    let names = named(call)?;
    let pool = call.pool(&names).await?;
    group::create(&pool, &names.image).await.tried("rbd: create error")
}

/// `rbd group list`
pub async fn list(call: &Call) -> Done {
    let names = Names::read_pool(&call.args, &mut 0)?;
    let form = Form::read(&call.args)?;
    let pool = call.pool(&names).await?;
    let groups = group::list(&pool).await.tried("rbd: listing groups failed")?;
    let nodes = Node::array("name", groups.keys().map(String::as_str));
    form.show("groups", nodes, || groups.keys().map(|n| format!("{n}\n")).collect())
}

/// `rbd group remove`
pub async fn remove(call: &Call) -> Done {
    let names = named(call)?;
    let pool = call.pool(&names).await?;
    group::remove(&pool, &names.image).await.tried("rbd: remove error")
}

/// `rbd group rename`
pub async fn rename(call: &Call) -> Done {
    let mut arg_index = 0;
    let from = Names::read(&call.args, GROUP, &mut arg_index, Snap::None, Strict::No)?;
    let there = Names { image: String::new(), ..from.clone() };
    let to = there.read_over(&call.args, DEST_GROUP, &mut arg_index, Strict::All)?;
    let to = to.named(DEST_GROUP, Snap::None, Strict::All)?;
    if (&from.pool, &from.namespace) != (&to.pool, &to.namespace) {
        let text = format!(
            "group rename across pools not supported\nsource pool: {}, dest pool: {}",
            from.pool, to.pool
        );
        return Err(Fail::wrong(text));
    }

    let pool = call.pool(&from).await?;
    group::rename(&pool, &from.image, &to.image).await.tried("rbd: failed to rename group")
}

/// The group and the image of `rbd group image add` and `remove`.
fn member(call: &Call, by_id: bool) -> Result<(Names, Names), Fail> {
    let mut arg_index = 0;
    let of = Names::read(&call.args, JOINED, &mut arg_index, Snap::None, Strict::No)?;
    if by_id {
        let image = Names::default().read_over(&call.args, MEMBER, &mut arg_index, Strict::No)?;
        return Ok((of, image));
    }

    Ok((of, Names::read(&call.args, MEMBER, &mut arg_index, Snap::None, Strict::No)?))
}

/// `rbd group image add`
pub async fn image_add(call: &Call) -> Done {
    let (of, image) = member(call, false)?;
    let pool = call.pool(&of).await?;
    let from = call.pool(&image).await?;
    let add = async || {
        let group = group::id_of(&pool, &of.image).await?;
        let id = directory::id_of(&from, &image.image).await?;
        group::image_add(&pool, &group, &from, &id).await
    };
    add().await.tried("rbd: add image error")
}

/// `rbd group image remove`
pub async fn image_remove(call: &Call) -> Done {
    let id = call.args.text("image-id");
    let (of, image) = member(call, id.is_some())?;
    if id.is_some() && !image.image.is_empty() {
        return Err(Fail::wrong("trying to access image using both name and id. "));
    }

    let pool = call.pool(&of).await?;
    let from = call.pool(&image).await?;
    let remove = async || {
        let group = group::id_of(&pool, &of.image).await?;
        let id = match id {
            Some(id) => id.to_owned(),
            None => directory::id_of(&from, &image.image).await?,
        };
        group::image_remove(&pool, &group, &from, &id).await
    };
    remove().await.tried("rbd: remove image error")
}

/// `rbd group image list`
pub async fn image_list(call: &Call) -> Done {
    let names = named(call)?;
    let form = Form::read(&call.args)?;
    let pool = call.pool(&names).await?;
    let images = members(&pool, &names.image).await.tried("rbd: listing images failed")?;
    let nodes = images.iter().map(|(names, state)| {
        Fields::new()
            .with("image", names.image.as_str())
            .with("pool", names.pool.as_str())
            .with("namespace", names.namespace.as_str())
            .with("state", u64::from(*state))
    });

    let line =
        |(names, state): &(Names, u8)| format!("{names} {}\n", if *state == 0 { "" } else { "incomplete" });
    form.show("images", Node::array("image", nodes), || images.iter().map(line).collect())
}

async fn members(pool: &Pool<Local>, name: &str) -> Result<Vec<(Names, u8)>, Errno> {
    let id = match group::id_of(pool, name).await {
        Err(Errno::ENOENT) => return Ok(Vec::new()),
        id => id?,
    };

    let mut all = Vec::new();
    for m in group::members(pool, &id).await? {
        let of = Pool { id: PoolId(m.pool), ..pool.clone() };
        let names = Names {
            pool: pool_name(&pool.rados, of.id).unwrap_or_else(|| format!("<missing image pool {}>", m.pool)),
            namespace: String::from_utf8_lossy(&pool.nspace).into_owned(),
            image: directory::name_of(&of, &m.id).await?,
            snap: String::new(),
        };
        all.push((names, m.state));
    }

    Ok(all)
}

fn named_snap(call: &Call, arg_index: &mut usize) -> Result<Names, Fail> {
    Names::read(&call.args, GROUP, arg_index, Snap::Needed, Strict::Snap)
}

/// `rbd group snap create`. (Stock says nothing when it fails.)
pub async fn snap_create(call: &Call) -> Done {
    let names = named_snap(call, &mut 0)?;
    let quiesce = call.quiesce()?;
    let pool = call.pool(&names).await?;
    let create = async || {
        let id = group::id_of(&pool, &names.image).await?;
        group::snap_create_with(&pool, &id, &names.snap, quiesce).await
    };
    create().await.tried("rbd: failed to create group snapshot")
}

/// `rbd group snap list`
pub async fn snap_list(call: &Call) -> Done {
    let names = named(call)?;
    let form = Form::read(&call.args)?;
    let pool = call.pool(&names).await?;
    let failed = "rbd: listing group snapshots failed";
    let snaps = match group::id_of(&pool, &names.image).await {
        Ok(id) => group::snaps(&pool, &id).await.tried(failed)?,
        Err(Errno::ENOENT) => Vec::new(),
        Err(e) => return Err(Fail::at(failed, e)),
    };

    let state = |s: &group::GroupSnap| if s.is_complete() { "ok" } else { "incomplete" };
    let nodes = snaps.iter().map(|s| Fields::new().with("snapshot", s.name.as_str()).with("state", state(s)));
    form.show("group_snaps", Node::array("group_snap", nodes), || {
        let mut t = TextTable::new().column("NAME", Align::Left, Align::Left).column(
            "STATUS",
            Align::Right,
            Align::Right,
        );
        for s in &snaps {
            t.row([s.name.clone(), state(s).to_owned()]);
        }
        if snaps.is_empty() { String::new() } else { t.to_string() }
    })
}

/// `rbd group snap remove`
pub async fn snap_remove(call: &Call) -> Done {
    let names = named_snap(call, &mut 0)?;
    let pool = call.pool(&names).await?;
    let remove = async || {
        let id = group::id_of(&pool, &names.image).await?;
        group::snap_remove(&pool, &id, &group::snap_named(&pool, &id, &names.snap).await?).await
    };
    remove().await.tried("rbd: failed to remove group snapshot")
}

/// `rbd group snap rename`
pub async fn snap_rename(call: &Call) -> Done {
    let mut arg_index = 0;
    let names = named_snap(call, &mut arg_index)?;
    let to = match call.args.text("dest-snap").filter(|s| !s.is_empty()) {
        Some(name) => name,
        None => call.args.need(arg_index, "destination snapshot name")?,
    };
    if to.contains(['/', '@']) {
        return Err(Fail::wrong(format!("invalid snap name '{to}'")));
    }

    let pool = call.pool(&names).await?;
    let rename = async || {
        let id = group::id_of(&pool, &names.image).await?;
        group::snap_rename(&pool, &id, &names.snap, to).await
    };
    rename().await.tried("rbd: failed to rename group snapshot")
}

/// `rbd group snap rollback`
pub async fn snap_rollback(call: &Call) -> Done {
    let names = named_snap(call, &mut 0)?;
    let pool = call.pool(&names).await?;
    let progress = Progress::new(&call.args, "Rolling back to group snapshot");
    let failed = "rbd: rollback group to snapshot failed";
    let roll = async {
        let id = group::id_of(&pool, &names.image).await.tried(failed)?;
        let snap = group::snap_named(&pool, &id, &names.snap).await.tried(failed)?;
        for part in &snap.parts {
            let its_pool = Pool { id: PoolId(part.pool), ..pool.clone() };
            holders::check(&its_pool, &part.id, Command::Overwrite, failed).await?;
        }
        group::snap_rollback(&pool, &snap, |done, all| progress.step(done, all)).await.tried(failed)
    };
    progress.end(roll.await)
}
