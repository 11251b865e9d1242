//! `rbd migration`, and its lines in `rbd status`.

use super::call::{Call, pool_name};
use super::fail::{Done, Fail, Tried, explain};
use super::image::{how, named};
use super::print::{Fields, Progress};
use super::spec::{DEST, IMAGE, Names, Snap, Strict};

use rados::{Local, Pool};
use rbd::migration::{self, Location};
use rbd::{Header, LocalImage, Open};
use runtime::say::aside;
use types::{Errno, PoolId, SnapId};

/// `rbd migration prepare`
pub async fn prepare(call: &Call) -> Done {
    let args = &call.args;
    if ["import-only", "source-spec", "source-spec-path"].iter().any(|option| args.is(option)) {
        let text = "rbd: imports by migration are not in loligo's rbd (`rbd import` and `rbd deep cp` are)";
        return Err(Fail::new(Errno::EOPNOTSUPP, text));
    }

    let mut arg_index = 0;
    let from = Names::read(args, IMAGE, &mut arg_index, Snap::None, Strict::No)?;
    let to = Names::default().read_over(args, DEST, &mut arg_index, Strict::All)?;
    let to = to.checked(DEST, Snap::None, Strict::All)?;
    let source = call.pool(&from).await?;

    let target = call.pool(&to).await?;
    let failed = explain("rbd: preparing migration failed");
    let like = migration::like(&source, &from.image).await.map_err(&failed)?;
    let how = how(call, &target, Some(like)).await?;
    migration::prepare(&source, &from.image, &target, &to.image, &how, args.is("flatten"))
        .await
        .map_err(failed)
}

/// `rbd migration execute`
pub async fn execute(call: &Call) -> Done {
    let names = named(call)?;
    let pool = call.pool(&names).await?;
    let progress = Progress::new(&call.args, "Image migration");
    let done = migration::execute(&pool, &names.image, |done, all| progress.step(done, all)).await;
    progress.end(done).map_err(explain("rbd: migration failed"))
}

/// `rbd migration abort`
pub async fn abort(call: &Call) -> Done {
    let names = named(call)?;
    let pool = call.pool(&names).await?;
    let progress = Progress::new(&call.args, "Abort image migration");
    let done = migration::abort(&pool, &names.image, |done, all| progress.step(done, all)).await;
    progress.end(done).map_err(explain("rbd: aborting migration failed"))
}

/// `rbd migration commit`
pub async fn commit(call: &Call) -> Done {
    let names = named(call)?;
    let pool = call.pool(&names).await?;
    let progress = Progress::new(&call.args, "Commit image migration");

    // (A commit that was interrupted may have left no status. Without a migration, the commit says so.)
    match migration::status(&pool, &names.image).await {
        Ok(status) if status.import.is_empty() => warn_of_clones(call, &pool, &status.target).await?,
        Err(e) if e.errno != Errno::EINVAL => return Err(explain("rbd: getting migration status failed")(e)),
        _ => {}
    }

    let done = migration::commit(&pool, &names.image, |done, all| progress.step(done, all)).await;
    progress.end(done).map_err(explain("rbd: committing migration failed"))
}

/// A clone that was opened read-only before `prepare` still reads from the source.
async fn warn_of_clones(call: &Call, like: &Pool<Local>, target: &Location) -> Done {
    let pool = Pool { id: PoolId(target.pool), nspace: target.namespace.clone().into(), ..like.clone() };
    let image = LocalImage::open_id(&pool, &target.id, &Open { read_only: true, ..Open::default() }).await;
    let image = image.tried(&format!("rbd: error opening image with id {}", target.id))?;
    let clones = image.clones(SnapId::HEAD, true).await.tried("rbd: listing descendants failed")?;
    if clones.is_empty() {
        return Ok(());
    }

    aside(&format!(
        "rbd: the image has {}: ",
        if clones.len() == 1 { "a descendant" } else { "descendants" }
    ));

    for clone in clones {
        let trash = if clone.in_trash { format!(" (trash {})", clone.id) } else { String::new() };
        let names = Names {
            pool: clone.pool_name,
            namespace: clone.namespace,
            image: clone.name,
            ..Names::default()
        };
        aside(&format!("  {names}{trash}"));
    }

    aside("Warning: in-use, read-only descendant images will not detect the parent update.");
    if !call.args.is("force") {
        let text = "Ensure no descendant images are opened read-only and run again with force flag.";
        return Err(Fail::new(Errno::EBUSY, text));
    }

    aside("Proceeding anyway due to force flag set.");
    Ok(())
}

/// The fields and the lines of `rbd status` about an image's migration, if it has one.
pub async fn describe(pool: &Pool<Local>, name: &str, id: &str) -> Result<Option<(Fields, String)>, Fail> {
    if Header::load(pool, id, true).await.tried("rbd: show status failed")?.migration.is_none() {
        return Ok(None);
    }

    let status =
        migration::status(pool, name).await.map_err(explain("rbd: getting migration status failed"))?;
    let add = |fields: Fields, keys: [&'static str; 4], at: &Location| {
        let pool = pool_name(&pool.rados, PoolId(at.pool)).unwrap_or_else(|| at.pool.to_string());
        let values = [&pool, &at.namespace, &at.name, &at.id];
        let fields =
            keys.into_iter().zip(values).fold(fields, |all, (key, value)| all.with(key, value.as_str()));
        let names =
            Names { pool, namespace: at.namespace.clone(), image: at.name.clone(), ..Names::default() };
        (fields, format!("{names}{}", in_brackets(&at.id)))
    };

    let (fields, source) = if status.import.is_empty() {
        let keys = ["source_pool_name", "source_pool_namespace", "source_image_name", "source_image_id"];
        add(Fields::new(), keys, &status.source)
    } else {
        (Fields::new().with("source_spec", status.import.as_str()), status.import.clone())
    };

    let keys = ["dest_pool_name", "dest_pool_namespace", "dest_image_name", "dest_image_id"];
    let (fields, target) = add(fields, keys, &status.target);
    let state = status.state.name();
    let more = in_brackets(&status.description);
    Ok(Some((
        fields.with("state", state).with("state_description", status.description.as_str()),
        format!("Migration:\n\tsource: {source}\n\tdestination: {target}\n\tstate: {state}{more}\n"),
    )))
}

fn in_brackets(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!(" ({text})") }
}
