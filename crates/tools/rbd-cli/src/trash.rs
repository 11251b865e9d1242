//! `rbd trash …`

use super::call::{Call, closed};
use super::fail::{Done, Fail, Tried, errno_text};
use super::holders;
use super::image::{named, not_removed};
use super::info::Origin;
use super::print::{Fields, Form, Node, Progress, table};
use super::spec::{IMAGE, Names, Snap, Strict};
use rados::Rados;
use rbd::{LocalImage, Open, directory, removal};
use runtime::say::aside;
use std::process::Command;
use std::time::Duration;
use types::rbd::TrashImage;
use types::{Errno, Utime};

/// Those who move images to the trash.
const SOURCES: &[&str] = &["USER", "MIRRORING", "MIGRATION", "REMOVING", "USER_PARENT"];
const BY_USER: &[u8] = &[0, 4];

/// The image's id: an option, or the word behind the command.
fn named_id(call: &Call) -> Result<(Names, String), Fail> {
    let args = &call.args;
    let text = |name: &str| args.text(name).unwrap_or_default().to_owned();
    let mut names = Names { pool: text("pool"), namespace: text("namespace"), ..Names::default() };
    let id = match args.text("image-id").filter(|id| !id.is_empty()) {
        Some(id) => id.to_owned(),
        None => {
            args.need(0, "image id")?;
            let over = names.read_over(args, super::spec::ID, &mut 0, Strict::All)?;
            names = over.named(IMAGE, Snap::None, Strict::All)?;
            std::mem::take(&mut names.image)
        }
    };
    Ok((names, id))
}

/// A time in any words that `date` understands.
fn time(text: &str) -> Result<u64, Fail> {
    let failed = || Fail::new(Errno::EINVAL, "rbd: error calling /bin/date: (22) Invalid argument");
    let out = Command::new("date").args(["--utc", "+%s", "--date", text]).output().map_err(|_| failed())?;
    String::from_utf8_lossy(&out.stdout).trim().parse().map_err(|_| failed())
}

/// `rbd trash move`
pub async fn mv(call: &Call) -> Done {
    let names = named(call)?;
    let pool = call.pool(&names).await?;
    let delay = match call.args.text("expires-at") {
        Some(text) if text != "now" => {
            let at = time(text)?;
            let now = u64::from(pool.rados.now().sec);
            let left = at.checked_sub(now);
            left.ok_or_else(|| Fail::wrong("cannot use a date in the past as an expiration date"))?
        }
        _ => 0,
    };

    let failed = "rbd: deferred delete error";
    let mut is_mirrored = false;
    if let Ok(id) = directory::id_of(&pool, &names.image).await {
        holders::check(&pool, &id, rbd::holders::Command::Trash, failed).await?;
        is_mirrored = matches!(rbd::mirror::pool::image(&pool, &id).await, Ok(Some(_)));
    }

    removal::move_to_trash(&pool, &names.image, Duration::from_secs(delay)).await.tried(failed)?;
    if is_mirrored {
        aside("rbd: the image's mirroring has ended; after a restore, enable it again");
    }
    Ok(())
}

/// `rbd trash list`
pub async fn list(call: &Call) -> Done {
    let args = &call.args;
    let failed = "rbd: trash list";
    let names = Names::read_pool(args, &mut 0)?;
    let form = Form::read(args)?;
    let pool = call.pool(&names).await?;
    let mut entries = directory::trash(&pool).await.tried(failed)?;
    entries.retain(|_, e| args.is("all") || BY_USER.contains(&e.source));

    if !args.is("long") {
        let nodes =
            entries.iter().map(|(id, e)| Fields::new().with("id", id.as_str()).with("name", e.name.as_str()));
        let plain = || entries.iter().map(|(id, e)| format!("{id} {}\n", e.name)).collect();
        return form.show("trash", Node::array("image", nodes), plain);
    }

    let mut nodes = Vec::new();
    let mut t = table(&["ID", "NAME", "SOURCE", "DELETED_AT", "STATUS", "PARENT"], &[]);
    for (id, e) in &entries {
        let how = Open { read_only: true, ..Open::default() };
        let parent = match LocalImage::open_id(&pool, id, &how).await {
            Ok(image) => closed(&image, async |image| Origin::of(image).await.tried(failed)).await?,
            Err(Errno::ENOENT) => continue,
            Err(error) => {
                aside(&format!("rbd: error opening {id}: {}", errno_text(error)));
                continue;
            }
        };

        let source = SOURCES.get(usize::from(e.source)).unwrap_or(&"UNKNOWN");
        let deleted = e.deletion_time.ctime();
        let status = status(e, pool.rados.now());
        let fields = Fields::new()
            .with("id", id.as_str())
            .with("name", e.name.as_str())
            .with("source", *source)
            .with("deleted_at", deleted.as_str())
            .with("status", status.as_str())
            .maybe("parent", parent.as_ref().map(super::list::parent_fields));

        nodes.push(fields);
        let parent = parent.map(|p| p.names.to_string()).unwrap_or_default();
        t.row([id.clone(), e.name.clone(), (*source).to_owned(), deleted, status, parent]);
    }

    let plain = || if entries.is_empty() { String::new() } else { t.to_string() };
    form.show("trash", Node::array("image", nodes), plain)
}

fn status(e: &TrashImage, now: Utime) -> String {
    let end = e.deferment_end_time;
    format!("{} {}", if now.sec < end.sec { "protected until" } else { "expired at" }, end.ctime())
}

/// `rbd trash remove`
pub async fn remove(call: &Call) -> Done {
    let (names, id) = named_id(call)?;
    let pool = call.pool(&names).await?;
    let progress = Progress::new(&call.args, "Removing image");
    let force = call.args.is("force");
    let removed = removal::remove_from_trash(&pool, &id, force, |done, all| progress.step(done, all)).await;
    let held = if removed == Err(Errno::EBUSY) { holders::explain_removal(&pool, &id).await } else { None };
    let is_restoring = removed == Err(Errno::EBUSY) && directory::is_being_restored(&pool, &id).await;
    let failed = removed.map_err(|e| match e {
        _ if is_restoring => {
            Fail::new(e, "rbd: error: image is pending restoration; `rbd trash restore` finishes that")
        }
        Errno::EPERM => {
            let text =
                "Deferment time has not expired, please use --force if you really want to remove the image";
            Fail::new(e, text)
        }
        e => held.unwrap_or_else(|| not_removed(e, "rbd: remove error")),
    });

    // (Here stock's gives the reason first.)
    failed
        .inspect_err(|f| aside(&f.text))
        .map_or_else(|f| progress.end(Err(Fail { text: String::new(), ..f })), |()| progress.end(Ok(())))
}

/// `rbd trash purge`
pub async fn purge(call: &Call) -> Done {
    let args = &call.args;
    let names = Names::read_pool(args, &mut 0)?;
    if args.is("threshold") {
        return Err(Fail::new(Errno::EOPNOTSUPP, "rbd: --threshold is not in loligo's rbd"));
    }

    let pool = call.pool(&names).await?;
    let before = match args.text("expired-before") {
        Some(text) => Utime { sec: time(text)?.try_into().unwrap_or(u32::MAX), nsec: 0 },
        None => pool.rados.now(),
    };

    let progress = Progress::new(args, "Removing images");
    progress.end(directory::trash_purge(&pool, before, |done, all| progress.step(done, all)).await).map_err(|e| match e {
        Errno::ENOTEMPTY | Errno::EBUSY | Errno::EMLINK => {
            let text = "rbd: some expired images could not be removed\nEnsure that they are closed/unmapped, do not have snapshots (including trashed snapshots with linked clones), are not in a group and were moved to the trash successfully.";
            Fail::new(e, text)
        }
        e => Fail::at("rbd: purge error", e),
    })
}

/// `rbd trash restore`
pub async fn restore(call: &Call) -> Done {
    let (names, id) = named_id(call)?;
    let pool = call.pool(&names).await?;
    let name = call.args.text("image").unwrap_or_default();
    directory::trash_restore(&pool, &id, name).await.map_err(|e| match e {
        Errno::ENOENT => Fail::new(e, "rbd: error: image does not exist in trash"),
        Errno::EEXIST => {
            let text =
                "rbd: error: an image with the same name already exists, try again with a different name";
            Fail::new(e, text)
        }
        Errno::EBUSY => Fail::new(
            e,
            "rbd: error: the image's removal or its move to the trash has not ended: repeat that",
        ),
        e => Fail::at("rbd: restore error", e),
    })
}
