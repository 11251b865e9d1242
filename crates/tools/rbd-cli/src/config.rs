//! `rbd config …`: options of images, for all clients, a pool or one image.
//!
//! Those of pools and images are kept as metadata, under their names with `conf_` before them.

use super::call::Call;
use super::fail::{Done, Fail, Tried, errno_text};
use super::print::{Fields, Form, Node, say, table};
use super::spec::{IMAGE, Names, Snap, Strict};
use bytes::Bytes;
use rados::{Host, Local, Pool, Rados, monitors};
use rbd::metadata;
use rbd::overrides::{self, CHANGED, PREFIX, shown};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::Errno;
use types::options::{self, Opt};

fn key(call: &Call, arg_index: usize) -> Result<Opt, Fail> {
    let key = call.args.need(arg_index, "config key")?;
    if !key.starts_with("rbd_") {
        return Err(Fail::wrong(format!("not rbd option: {key}")));
    }
    options::find(key).ok_or_else(|| Fail::wrong(format!("invalid config key: {key}")))
}

fn not_set(key: &str) -> impl Fn(Errno) -> Fail {
    move |e| match e {
        Errno::ENOENT => Fail::new(e, format!("rbd: {key} is not set")),
        e => Fail::at(&format!("rbd: failed to get {key}"), e),
    }
}

fn text(value: &Bytes) -> String {
    String::from_utf8_lossy(value).into_owned()
}

/// Options with their values, and where those come from: the last map that has one counts.
fn show(call: &Call, in_image: bool, form: Form, maps: &[(&str, BTreeMap<String, Bytes>)]) -> Done {
    let rows: Vec<[String; 3]> = overrides::options(in_image)
        .into_iter()
        .map(|o| {
            let key = format!("{PREFIX}{}", o.name);
            let own = maps.iter().rev().find_map(|(source, map)| map.get(&key).map(|v| (text(v), *source)));
            let (value, source) = own.unwrap_or_else(|| (shown(&o, call.option(o.name)), "config"));
            [o.name.to_owned(), value, source.to_owned()]
        })
        .collect();

    let nodes = rows.iter().map(|[name, value, source]| {
        Fields::new()
            .with("name", name.as_str())
            .with("value", value.as_str())
            .with("source", source.as_str())
    });

    form.show("config", Node::array("option", nodes), || {
        let head = if in_image { format!("There are {} values:\n", rows.len()) } else { String::new() };
        let mut t = table(&["Name", "Value", "Source"], &[]);
        rows.iter().for_each(|r| t.row(r.clone()));
        head + &t.to_string()
    })
}

// ---- of all clients ---------------------------------------------------------------------------------------

fn who(call: &Call) -> Result<&str, Fail> {
    let who = call.args.positional(0).unwrap_or_default();
    if who == "global" || who == "client" || who.starts_with("client.") {
        return Ok(who);
    }
    Err(Fail::wrong(format!("invalid config entity: {who} (must be global, client or client.<id>)")))
}

async fn command(rados: &Local, command: Value, failed: &str) -> Result<Bytes, Fail> {
    let answer = monitors::command(rados, &command.to_string(), Bytes::new()).await;
    match answer.code {
        0.. => Ok(answer.output),
        e => Err(Fail::new(Errno::new(-e), format!("{failed}: {}", answer.text))),
    }
}

/// Values and sections of the options of a section, and of those behind it.
async fn global_options(call: &Call, who: &str) -> Result<BTreeMap<String, (String, String)>, Fail> {
    let dump = json!({"prefix": "config dump", "format": "json"});
    let dump = command(&call.cluster().await?, dump, "rbd: error reading config").await?;
    let dump: Value = serde_json::from_slice(&dump).map_err(|_| Fail::wrong("error parsing config dump"))?;
    let rank = |section: &str| match section {
        "global" => Some(0),
        "client" if who != "global" => Some(1),
        own if own == who => Some(2),
        _ => None,
    };

    let mut all = BTreeMap::<String, (String, String)>::new();
    for entry in dump.as_array().into_iter().flatten() {
        let field = |name: &str| entry[name].as_str().unwrap_or_default().to_owned();
        let name = field("name");
        let section = field("section");
        let is_better = all.get(&name).is_none_or(|(_, old)| rank(&section) > rank(old));
        if name.starts_with("rbd_") && rank(&section).is_some() && is_better {
            all.insert(name, (field("value"), section));
        }
    }

    Ok(all)
}

/// `rbd config global get`
pub async fn global_get(call: &Call) -> Done {
    let who = who(call)?;
    let key = key(call, 1)?;
    match global_options(call, who).await?.get(key.name) {
        Some((value, section)) if section == who => say(value),
        _ => Err(not_set(key.name)(Errno::ENOENT)),
    }
}

/// `rbd config global set`
pub async fn global_set(call: &Call) -> Done {
    let who = who(call)?;
    let key = key(call, 1)?;
    let value = call.args.positional(2).unwrap_or_default();
    let set = json!({"prefix": "config set", "who": who, "name": key.name, "value": value});
    command(&call.cluster().await?, set, &format!("rbd: error setting {}", key.name)).await.map(drop)
}

/// `rbd config global remove`
pub async fn global_remove(call: &Call) -> Done {
    let who = who(call)?;
    let key = key(call, 1)?;
    let remove = json!({"prefix": "config rm", "who": who, "name": key.name});
    command(&call.cluster().await?, remove, &format!("rbd: error removing {}", key.name)).await.map(drop)
}

/// `rbd config global list`
pub async fn global_list(call: &Call) -> Done {
    let who = who(call)?;
    let form = Form::read(&call.args)?;
    let all = global_options(call, who).await?;
    let nodes = all.iter().map(|(name, (value, section))| {
        Fields::new()
            .with("name", name.as_str())
            .with("value", value.as_str())
            .with("section", section.as_str())
    });

    form.show("config", Node::array("option", nodes), || {
        let mut t = table(&["Name", "Value", "Section"], &[]);
        all.iter().for_each(|(name, (value, section))| t.row([name.clone(), value.clone(), section.clone()]));
        if all.is_empty() { String::new() } else { t.to_string() }
    })
}

// ---- of a pool --------------------------------------------------------------------------------------------

async fn pool(call: &Call) -> Result<Pool<Local>, Fail> {
    let pool = call.args.need(0, "pool name")?.to_owned();
    call.pool(&Names { pool, ..Names::default() }).await
}

/// Tells all clients that a pool's options changed.
async fn notify_clients(pool: &Pool<Local>, failed: &str) -> Done {
    let now = overrides::changed_at(pool.rados.now(), &pool.rados.option(CHANGED));
    let set = json!({"prefix": "config set", "who": "global", "name": CHANGED, "value": now});
    command(&pool.rados, set, failed).await.map(drop)
}

/// `rbd config pool get`
pub async fn pool_get(call: &Call) -> Done {
    call.args.need(0, "pool name")?;
    let key = key(call, 1)?;
    let value = metadata::get(&pool(call).await?, rbd::names::INFO, &format!("{PREFIX}{}", key.name)).await;
    say(&text(&value.map_err(not_set(key.name))?))
}

/// `rbd config pool set`
pub async fn pool_set(call: &Call) -> Done {
    call.args.need(0, "pool name")?;
    let key = key(call, 1)?;
    let failed = format!("rbd: failed to set {}", key.name);
    let pool = pool(call).await?;
    check_level(&key, false)?;

    let value = checked(&key, call.args.positional(2).unwrap_or_default()).tried(&failed)?;
    metadata::set(&pool, rbd::names::INFO, &format!("{PREFIX}{}", key.name), value.as_bytes())
        .await
        .tried(&failed)?;
    notify_clients(&pool, &failed).await
}

/// `rbd config pool remove`
pub async fn pool_remove(call: &Call) -> Done {
    call.args.need(0, "pool name")?;
    let key = key(call, 1)?;
    let failed = format!("rbd: failed to remove {}", key.name);
    let pool = pool(call).await?;
    metadata::remove(&pool, rbd::names::INFO, &format!("{PREFIX}{}", key.name)).await.tried(&failed)?;
    notify_clients(&pool, &failed).await
}

/// `rbd config pool list`
pub async fn pool_list(call: &Call) -> Done {
    call.args.need(0, "pool name")?;
    let form = Form::read(&call.args)?;
    let own = pool_metadata(&pool(call).await?).await.tried("rbd: failed to list config")?;
    show(call, false, form, &[("pool", own)])
}

async fn pool_metadata(pool: &Pool<Local>) -> Result<BTreeMap<String, Bytes>, Errno> {
    match metadata::list(&pool.in_namespace(""), rbd::names::INFO).await {
        Err(Errno::ENOENT) => Ok(BTreeMap::new()),
        all => all,
    }
}

/// Refuses an option that no client reads from a pool, or from an image.
fn check_level(key: &Opt, in_image: bool) -> Done {
    if overrides::options(in_image).iter().any(|option| option.name == key.name) {
        return Ok(());
    }
    let level = if in_image { "one image" } else { "one pool" };
    Err(Fail::wrong(format!("{} cannot be set for {level}", key.name)))
}

fn checked(key: &Opt, value: &str) -> Result<String, Errno> {
    if value.is_empty() && key.kind != "str" {
        return Err(Errno::EINVAL);
    }
    options::check(key, value).map_err(|_| Errno::EINVAL)
}

// ---- of an image ------------------------------------------------------------------------------------------

fn image(call: &Call) -> Result<(Names, usize), Fail> {
    let mut arg_index = 0;
    Ok((Names::read(&call.args, IMAGE, &mut arg_index, Snap::None, Strict::No)?, arg_index))
}

/// `rbd config image get`
pub async fn image_get(call: &Call) -> Done {
    let (names, arg_index) = image(call)?;
    let key = key(call, arg_index)?;
    call.with_image(&names, true, async |image| {
        let value = image.metadata_get(&format!("{PREFIX}{}", key.name)).await;
        say(&text(&value.map_err(not_set(key.name))?))
    })
    .await
}

/// `rbd config image set`
pub async fn image_set(call: &Call) -> Done {
    let (names, arg_index) = image(call)?;
    let key = key(call, arg_index)?;
    let value = call.args.need(arg_index + 1, "image config value")?;
    let failed = format!("rbd: failed to set {}", key.name);
    call.with_image(&names, false, async |image| {
        check_level(&key, true)?;
        let value = checked(&key, value).tried(&failed)?;
        image.metadata_set(&format!("{PREFIX}{}", key.name), value.as_bytes()).await.tried(&failed)
    })
    .await
}

/// `rbd config image remove`
pub async fn image_remove(call: &Call) -> Done {
    let (names, arg_index) = image(call)?;
    let key = key(call, arg_index)?;
    call.with_image(&names, false, async |image| {
        let removed = image.metadata_remove(&format!("{PREFIX}{}", key.name)).await;
        removed.map_err(|e| Fail::new(e, format!("rbd: failed to remove {}: {}", key.name, errno_text(e))))
    })
    .await
}

/// `rbd config image list`
pub async fn image_list(call: &Call) -> Done {
    let (names, _) = image(call)?;
    let form = Form::read(&call.args)?;
    call.with_image(&names, true, async |image| {
        let failed = "rbd: failed to list config";
        let of_pool = pool_metadata(image.pool()).await.tried(failed)?;
        let own = image.metadata().await.tried(failed)?;
        show(call, true, form, &[("pool", of_pool), ("image", own)])
    })
    .await
}
