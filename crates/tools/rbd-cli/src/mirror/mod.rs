//! `rbd mirror …`: the commands that change images. Those of pools, statuses and schedules have their files.

mod peers;
mod schedules;
mod status;

use crate::call::{Call, closed};
use crate::fail::{Done, Fail, Tried, explain};
use crate::print::{Fields, Node, say};
use crate::spec::{IMAGE, Names, Snap, Strict};
use rados::{Local, Pool};
use rbd::mirror::{Error, ImageMode, Info, MirrorSnap, PoolMode, SnapState, pool, reach_peer};
use rbd::{LocalImage, Open, directory};
use runtime::say::aside;
use tokio::sync::OnceCell;
use types::rbd::SnapNamespace;
use types::{Errno, SnapId};

pub async fn run(call: &Call) -> Done {
    let force = call.args.is("force");
    match call.args.command.words.trim_start_matches("mirror ") {
        "image enable" => enable(call).await,
        "image disable" => change(call, "Mirroring disabled", async |i| i.mirror_disable(force).await).await,
        "image promote" => {
            let peer = OnceCell::new();
            change(call, "Image promoted to primary", async |i| promote(i, force, &peer).await).await
        }
        "image demote" => {
            change(call, "Image demoted to non-primary", async |i| i.mirror_demote().await).await
        }
        "image resync" => {
            change(call, "Flagged image for resync from primary", async |i| i.mirror_resync().await).await
        }
        "image snapshot" => {
            let names = Names::read(&call.args, IMAGE, &mut 0, Snap::None, Strict::No)?;
            let quiesce = call.quiesce()?;
            let take = async |i: &LocalImage| {
                i.mirror_snapshot_with(quiesce).await.map_err(explain("rbd: error creating snapshot"))
            };
            say(&format!("Snapshot ID: {}", call.with_image(&names, false, take).await?.0))
        }
        "image status" => status::image(call).await,
        "pool status" => status::pool(call).await,
        "pool promote" => {
            let peer = OnceCell::new();
            change_all(call, "Promoted", false, async |i| promote(i, force, &peer).await).await
        }
        "pool demote" => change_all(call, "Demoted", true, async |i| i.mirror_demote().await).await,
        words => match words.strip_prefix("snapshot schedule ") {
            Some(verb) => schedules::run(call, verb).await,
            None => peers::run(call, words).await,
        },
    }
}

const FAILED: &str = "rbd: the image's mirroring is not changed";

async fn change(call: &Call, done: &str, work: impl AsyncFnOnce(&LocalImage) -> Result<(), Error>) -> Done {
    let names = Names::read(&call.args, IMAGE, &mut 0, Snap::None, Strict::No)?;
    call.with_image(&names, false, async |image| work(image).await.map_err(explain(FAILED))).await?;
    say(done)
}

/// Without `force` the peer is asked first, if it answers. One command looks for it only once.
async fn promote(image: &LocalImage, force: bool, peer: &OnceCell<Option<Pool<Local>>>) -> Result<(), Error> {
    if force {
        return image.mirror_promote(true).await;
    }

    match peer.get_or_init(|| reach_peer(image.pool())).await {
        Some(peer) => image.mirror_promote_after(peer).await,
        None => image.mirror_promote(false).await,
    }
}

async fn enable(call: &Call) -> Done {
    let mut arg_index = 0;
    Names::read(&call.args, IMAGE, &mut arg_index, Snap::None, Strict::No)?;
    let word = call.args.positional(arg_index).unwrap_or(ImageMode::Journal.word());
    let mode = ImageMode::named(word).ok_or_else(|| Fail::wrong(format!("invalid mode name: {word}")))?;
    change(call, "Mirroring enabled", async |image| image.mirror_enable(mode).await).await
}

/// Changes each image that is at one side. One that fails does not hold up the others.
async fn change_all(
    call: &Call,
    verb: &str,
    is_primary: bool,
    work: impl AsyncFn(&LocalImage) -> Result<(), Error>,
) -> Done {
    let pool = call.pool(&Names::read_pool(&call.args, &mut 0)?).await?;
    let mut count = 0;
    let mut result = Ok(());
    for id in pool::images(&pool).await.tried("rbd: failed to list mirrored images")?.keys() {
        let one = async {
            if Info::load(&pool, id).await.tried(FAILED)?.is_primary == Some(!is_primary) {
                return Ok(0);
            }
            let image = LocalImage::open_id(&pool, id, &Open::default()).await.tried(FAILED)?;
            closed(&image, async |image| work(image).await.map_err(explain(FAILED))).await.map(|()| 1)
        };

        match one.await {
            Ok(changed) => count += changed,
            // The user has interrupted it.
            Err(fail) if fail.text.is_empty() => return Err(fail),
            Err(fail) => {
                aside(&format!(
                    "rbd: image {}:\n{}",
                    directory::name_of(&pool, id).await.as_ref().unwrap_or(id),
                    fail.text
                ));
                result = Err(Fail { text: String::new(), ..fail });
            }
        }
    }

    say(&format!("{verb} {count} mirrored images")).and(result)
}

/// Refuses `--mirror-image-mode` before an image is made that could not have it.
pub async fn check_new(call: &Call, pool: &Pool<Local>, mode: &str) -> Done {
    if mode != ImageMode::Snapshot.word() || call.args.command.words.starts_with("migration") {
        return Err(Fail::new(
            Errno::EOPNOTSUPP,
            "rbd: only snapshots mirror an image, and not during a migration",
        ));
    }

    match pool::mode(pool).await.tried("rbd: failed to read the pool's mirror mode")? {
        PoolMode::Image => Ok(()),
        _ => Err(Fail::wrong("the pool is not in the mirror mode image")),
    }
}

/// Carries `--mirror-image-mode` out.
pub async fn enable_new(call: &Call, names: &Names) -> Done {
    if !call.args.is("mirror-image-mode") {
        return Ok(());
    }

    let failed = explain("rbd: the image was made, but is not mirrored");
    call.with_image(names, false, async |image| {
        image.mirror_enable(ImageMode::Snapshot).await.map_err(failed)
    })
    .await
}

fn peer_uuids(snap: &MirrorSnap) -> (Node, String) {
    let all = Vec::from_iter(snap.fields.peers.iter().map(String::as_str));
    (Node::array("peer_uuid", all.iter().copied()), format!("peer_uuids:[{}]", all.join(",")))
}

/// A mirror snapshot in `rbd snap ls --all`.
pub fn describe_snap(namespace: &SnapNamespace) -> Option<(Fields, String)> {
    let snap = MirrorSnap::read(SnapId::HEAD, namespace)?;
    let (peers, listed) = peer_uuids(&snap);
    let state = SnapState::word(snap.state);
    let of = &snap.fields;
    let fields = Fields::new().with("type", "mirror").with("state", state).with("mirror_peer_uuids", peers);
    let fields = fields.with("complete", of.complete);
    if snap.is_original() {
        return Some((fields, format!("mirror ({state} {listed})")));
    }

    let fields =
        fields.with("primary_mirror_uuid", of.primary_uuid.as_str()).with("primary_snap_id", of.primary_snap);
    let copied = if of.complete { "copied" } else { "not copied" };
    let text = format!("mirror ({state} {listed} {}:{} {copied})", of.primary_uuid, of.primary_snap);
    Some((fields.with("last_copied_object_number", of.last_copied_object), text))
}
