//! `rbd pool …`, `rbd namespace …`

use super::call::{Call, pool_name};
use super::fail::{Done, Fail, Tried};
use super::print::{Fields, Form, Node, byte_u, table};
use super::spec::Names;
use rados::{Local, Pool, monitors};
use rbd::directory;
use rbd::stats::{self, Stats};
use serde_json::json;
use types::Errno;

/// `rbd pool init`
pub async fn init(call: &Call) -> Done {
    let names = Names::read_pool(&call.args, &mut 0)?;
    let pool = call.pool(&names).await?;
    let name = pool_name(&pool.rados, pool.id).unwrap_or_default();
    let mut command = json!({"prefix": "osd pool application enable", "pool": name, "app": "rbd"});
    if call.args.is("force") {
        command["yes_i_really_mean_it"] = true.into();
    }

    let answer = monitors::command(&pool.rados, &command.to_string(), bytes::Bytes::new()).await;
    match answer.code {
        0.. => {}
        e if e == Errno::EPERM.negated() => {
            return Err(Fail::new(Errno::EPERM, "rbd: pool already registered to a different application."));
        }
        e => return Err(Fail::at("rbd: error registered application", Errno::new(-e))),
    }

    super::image::warn_of_pool_snaps(&pool.rados, pool.id);
    directory::validate(&pool).await.tried("rbd: error initializing the pool")
}

fn fields(stats: Stats) -> Fields {
    Fields::new()
        .with("count", stats.images)
        .with("provisioned_bytes", stats.max_bytes)
        .with("snap_count", stats.snaps)
}

/// `rbd pool stats`
pub async fn stats(call: &Call) -> Done {
    let names = Names::read_pool(&call.args, &mut 0)?;
    let form = Form::read(&call.args)?;
    let pool = call.pool(&names).await?;
    let failed = "rbd: failed to query pool stats";
    let images = stats::images(&pool).await.tried(failed)?;
    let trash = stats::trash(&pool).await.tried(failed)?;
    form.show("stats", Fields::new().with("images", fields(images)).with("trash", fields(trash)), || {
        let also =
            |text: String| if trash.images > 0 { format!(" ({text} in trash)") } else { String::new() };
        format!(
            "Total Images: {}{}\nTotal Snapshots: {}{}\nProvisioned Size: {}{}\n",
            images.images,
            also(trash.images.to_string()),
            images.snaps,
            also(trash.snaps.to_string()),
            byte_u(images.max_bytes),
            also(byte_u(trash.max_bytes)),
        )
    })
}

/// The pool, and the namespace that may not be there yet.
async fn namespace(call: &Call) -> Result<(Pool<Local>, String), Fail> {
    let mut names = Names::read_pool(&call.args, &mut 0)?;
    let namespace = std::mem::take(&mut names.namespace);
    if namespace.is_empty() {
        return Err(Fail::wrong("namespace name was not specified"));
    }
    Ok((call.pool(&names).await?, namespace))
}

/// `rbd namespace create`
pub async fn namespace_create(call: &Call) -> Done {
    let (pool, name) = namespace(call).await?;
    directory::namespace_create(&pool, &name).await.tried("rbd: failed to created namespace")
}

/// `rbd namespace remove`
pub async fn namespace_remove(call: &Call) -> Done {
    let (pool, name) = namespace(call).await?;
    directory::namespace_remove(&pool, &name).await.map_err(|e| match e {
        Errno::EBUSY => Fail::new(e, "rbd: namespace contains images which must be deleted first."),
        Errno::ENOENT => Fail::new(e, "rbd: namespace does not exist."),
        e => Fail::at("rbd: failed to remove namespace", e),
    })
}

/// `rbd namespace list`
pub async fn namespace_list(call: &Call) -> Done {
    let names = Names::read_pool(&call.args, &mut 0)?;
    let form = Form::read(&call.args)?;
    let pool = call.pool(&names).await?;
    let mut all = directory::namespaces(&pool).await.tried("rbd: failed to list namespaces")?;
    all.sort();

    let nodes = all.iter().map(|n| Fields::new().with("name", n.as_str()));
    form.show("namespaces", Node::array("namespace", nodes), || {
        let mut t = table(&["NAME"], &[]);
        all.iter().for_each(|n| t.row([n.clone()]));
        if all.is_empty() { String::new() } else { t.to_string() }
    })
}
