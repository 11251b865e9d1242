//! `rbd snap …`

use super::call::{Call, closed, pool_name};
use super::fail::{Done, Fail, Tried};
use super::holders;
use super::image::named;
use super::print::{Fields, Form, Node, Progress, byte_u, say, table, truth};
use super::spec::{DEST, IMAGE, Names, Snap, Strict};
use rados::Pool;
use rbd::holders::Command;
use rbd::{LocalImage, Open, group};
use types::rbd::{SnapNamespace, protection, snap_ns};
use types::{Errno, PoolId, SnapId};

/// The snapshot that a command is about.
fn named_snap(call: &Call, strict: Strict) -> Result<(Names, String), Fail> {
    let mut names = Names::read(&call.args, IMAGE, &mut 0, Snap::Needed, strict)?;
    let snap = std::mem::take(&mut names.snap);
    Ok((names, snap))
}

fn id_of(image: &LocalImage, snap: &str) -> Result<SnapId, Errno> {
    image.header().user_snap(snap).map(|s| s.info.id)
}

/// The image, by its name or by `--image-id`.
fn image_or_id(call: &Call) -> Result<Names, Fail> {
    if !call.args.is("image-id") {
        return named(call);
    }
    if call.args.is("image") || call.args.positional(0).is_some() {
        return Err(Fail::wrong("trying to access image using both name and id. "));
    }

    Names::default().read_over(&call.args, IMAGE, &mut 0, Strict::No)
}

/// `rbd snap list`
pub async fn list(call: &Call) -> Done {
    let names = image_or_id(call)?;
    let form = Form::read(&call.args)?;
    let all = call.args.is("all");
    call.with_image(&names, true, async |image| {
        let header = image.header();
        let mut headings = vec!["SNAPID", "NAME", "SIZE", "PROTECTED", "TIMESTAMP"];
        headings.extend(all.then_some("NAMESPACE"));

        let mut nodes = Vec::new();
        let mut t = table(&headings, &["SNAPID"]);
        for (id, snap) in header.snaps.iter().filter(|(_, s)| all || s.info.namespace.kind == snap_ns::USER) {
            let is_protected = snap.protection != protection::UNPROTECTED;
            let time = if snap.info.timestamp == types::Utime::ZERO {
                String::new()
            } else {
                snap.info.timestamp.ctime()
            };

            let mut fields = Fields::new()
                .with("id", id.0)
                .with("name", snap.info.name.as_str())
                .with("size", snap.info.image_size)
                .with("protected", truth(is_protected))
                .with("timestamp", time.as_str());

            let yes = if is_protected { "yes" } else { "" }.to_owned();
            let mut row =
                vec![id.0.to_string(), snap.info.name.clone(), byte_u(snap.info.image_size), yes, time];
            if all {
                let (namespace, text) =
                    kind(image, &snap.info.namespace).await.tried("rbd: failed to list snapshots")?;
                fields = fields.with("namespace", namespace);
                row.push(text);
            }

            nodes.push(fields);
            t.row(row);
        }

        let plain = || if t.is_empty() { String::new() } else { t.to_string() };
        form.show("snapshots", Node::array("snapshot", nodes), plain)
    })
    .await
}

/// A snapshot's kind with what belongs to it.
async fn kind(image: &LocalImage, namespace: &SnapNamespace) -> Result<(Fields, String), Errno> {
    let typed = |name: &str| (Fields::new().with("type", name), name.to_owned());
    Ok(match namespace.kind {
        snap_ns::USER => typed("user"),
        snap_ns::GROUP => {
            let of = group::Belongs::read(namespace)?;
            let pool = Pool { id: PoolId(of.pool), ..image.pool().clone() };
            let name = group::name_of(&pool, &of.group).await?;
            let snap = group::snaps(&pool, &of.group).await?.into_iter().find(|s| s.id == of.snap);
            let pool = pool_name(&pool.rados, pool.id).unwrap_or_default();
            let snap = snap.map_or(of.snap, |s| s.name);
            let text = format!("group ({pool}/{name}@{snap})");
            let fields = Fields::new().with("type", "group").with("pool", pool).with("group", name);
            (fields.with("group snap", snap), text)
        }
        snap_ns::TRASH => {
            let mut d = denc::Decoder::new(&namespace.rest);
            let original = d.string().map_err(|_| Errno::EIO)?;
            let text = format!("trash ({original})");
            (Fields::new().with("type", "trash").with("original_name", original), text)
        }
        snap_ns::MIRROR => super::mirror::describe_snap(namespace).unwrap_or_else(|| typed("mirror")),
        _ => typed("unknown"),
    })
}

/// `rbd snap create`
pub async fn create(call: &Call) -> Done {
    let args = &call.args;
    let (names, snap) = named_snap(call, Strict::Snap)?;
    let quiesce = call.quiesce()?;

    call.with_image(&names, false, async |image| {
        super::undo::check_whole(image, "rbd: failed to create snapshot").await?;
        let progress = Progress::new(args, "Creating snap");
        progress.end(image.snap_create_with(&snap, quiesce).await).tried("rbd: failed to create snapshot")
    })
    .await
}

/// `rbd snap remove`
pub async fn remove(call: &Call) -> Done {
    let args = &call.args;
    let (names, snap) = match args.number("snap-id") {
        Some(id) => (image_or_id(call)?, Err(SnapId(id))),
        None => {
            let (names, snap) = named_snap(call, Strict::No)?;
            (names, Ok(snap))
        }
    };

    let progress = Progress::new(args, "Removing snap");
    call.with_image(&names, false, async |image| {
        if let Err(id) = snap {
            image.header().snap(id).tried("rbd: failed to remove snapshot")?;
        }

        let remove = async || {
            let id = match &snap {
                Ok(name) => id_of(image, name)?,
                Err(id) => *id,
            };
            if args.is("force") {
                free(image, id).await?;
            }
            image.snap_remove(id).await
        };

        progress.end(remove().await).map_err(|e| match (&snap, e) {
            (Ok(name), Errno::EBUSY) => {
                Fail::new(e, format!("rbd: snapshot '{name}' is protected from removal."))
            }
            (Err(id), Errno::EBUSY) => {
                Fail::new(e, format!("rbd: snapshot id {} is protected from removal.", id.0))
            }
            _ => Fail::at("rbd: failed to remove snapshot", e),
        })
    })
    .await
}

/// Parts all clones from a snapshot, and ends its protection.
async fn free(image: &LocalImage, id: SnapId) -> Result<(), Errno> {
    for child in image.children(id).await? {
        let pool = Pool { id: PoolId(child.pool), nspace: child.namespace.into(), ..image.pool().clone() };
        let open = LocalImage::open_id(&pool, &child.image_id, &Open::default()).await?;
        let flat = closed(&open, async |child| child.flatten(|_, _| ()).await.tried("flatten")).await;
        flat.map_err(|f| f.errno())?;
    }

    image.refresh().await?;
    let header = image.header();
    // (One that was removed already goes with its last clone.)
    let Ok(snap) = header.snap(id) else { return Err(Errno::ENOENT) };
    if snap.protection == protection::UNPROTECTED {
        Ok(())
    } else {
        image.snap_unprotect(&snap.info.name).await
    }
}

/// `rbd snap purge`
pub async fn purge(call: &Call) -> Done {
    let names = image_or_id(call)?;
    call.with_image(&names, false, async |image| {
        image.finish_snap_removals().await.tried("rbd: removing snaps failed")?;

        let header = image.header();
        let snaps = header.snaps.values().filter(|s| s.info.namespace.kind == snap_ns::USER);
        let (free, kept): (Vec<_>, Vec<_>) = snaps.partition(|s| s.protection == protection::UNPROTECTED);
        let all = (free.len() + kept.len()) as u64;
        if all == 0 {
            return Ok(());
        }

        let progress = Progress::new(&call.args, "Removing all snapshots");
        for (i, snap) in free.iter().enumerate() {
            if let Err(e) = image.snap_remove(snap.info.id).await {
                return progress.end(Err(e)).tried("rbd: removing snaps failed");
            }
            progress.step(i as u64 + 1, all);
        }

        if kept.is_empty() {
            return progress.end(Ok(()));
        }

        let _ = progress.end::<(), ()>(Err(()));
        let kept: Vec<String> = kept.iter().map(|s| format!("'{}'", s.info.name)).collect();
        let verb = if kept.len() == 1 { "is" } else { "are" };
        let which = kept.join(", ");
        say(&format!("rbd: error removing snapshot(s) {which}, which {verb} protected - these must be unprotected with `rbd snap unprotect`."))
    })
    .await
}

/// `rbd snap rollback`
pub async fn rollback(call: &Call) -> Done {
    let (names, snap) = named_snap(call, Strict::No)?;
    call.with_image(&names, false, async |image| {
        holders::check(image.pool(), image.id(), Command::Overwrite, "rbd: rollback failed").await?;

        let progress = Progress::new(&call.args, "Rolling back to snapshot");
        let rolled = image.snap_rollback(&snap, |done, all| progress.step(done, all)).await;
        progress.end(rolled).tried("rbd: rollback failed")?;
        super::undo::clear_mark(image).await.tried("rbd: rollback failed")
    })
    .await
}

fn is_protected(image: &LocalImage, snap: &str) -> Result<bool, Errno> {
    image.header().user_snap(snap).map(|s| s.protection != protection::UNPROTECTED)
}

/// `rbd snap protect`
pub async fn protect(call: &Call) -> Done {
    let (names, snap) = named_snap(call, Strict::No)?;
    let failed = "rbd: protecting snap failed";
    call.with_image(&names, false, async |image| {
        if is_protected(image, &snap).tried(failed)? {
            return Err(Fail::new(Errno::EBUSY, "rbd: snap is already protected"));
        }
        image.snap_protect(&snap).await.tried(failed)
    })
    .await
}

/// `rbd snap unprotect`
pub async fn unprotect(call: &Call) -> Done {
    let (names, snap) = named_snap(call, Strict::No)?;
    let failed = "rbd: unprotecting snap failed";
    call.with_image(&names, false, async |image| {
        if !is_protected(image, &snap).tried(failed)? {
            return Err(Fail::wrong("snap is already unprotected"));
        }
        image.snap_unprotect(&snap).await.tried(failed)
    })
    .await
}

/// `rbd snap rename`
pub async fn rename(call: &Call) -> Done {
    let mut arg_index = 0;
    let mut from = Names::read(&call.args, IMAGE, &mut arg_index, Snap::Needed, Strict::No)?;
    let there = Names { snap: String::new(), image: String::new(), ..from.clone() };
    let to = there.read_over(&call.args, DEST, &mut arg_index, Strict::Snap)?.named(
        DEST,
        Snap::Needed,
        Strict::Snap,
    )?;

    for (what, a, b) in [
        ("pool", &from.pool, &to.pool),
        ("namespace", &from.namespace, &to.namespace),
        ("image name", &from.image, &to.image),
    ] {
        if a != b {
            return Err(Fail::wrong(format!("source and destination {what} must be the same")));
        }
    }

    let old = std::mem::take(&mut from.snap);
    call.with_image(&from, false, async |image| {
        let failed = "rbd: renaming snap failed";
        let id = id_of(image, &old).tried(failed)?;
        image.snap_rename(id, &to.snap).await.tried(failed)
    })
    .await
}

/// `rbd snap limit set`, `rbd snap limit clear`
pub async fn limit(call: &Call, clear: bool) -> Done {
    let names = named(call)?;
    let limit = if clear { None } else { call.args.number("limit") };
    if limit.is_none() && !clear {
        return Err(Fail::new(Errno::ERANGE, "rbd: must specify --limit <num>"));
    }

    let failed =
        if clear { "rbd: clearing snapshot limit failed" } else { "rbd: setting snapshot limit failed" };
    call.with_image(&names, false, async |image| image.set_snap_limit(limit).await.tried(failed)).await
}
