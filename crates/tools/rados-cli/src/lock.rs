//! `lock`: advisory locks on objects.

use super::fail::Fail;
use super::options::{invalid, size};
use super::print::Format;
use super::work::Work;
use command::print::bare;
use rados::{Cluster, Errno, Pool, lock::Lock};
use serde_json::{Value, json};
use std::time::Duration;
use types::lock::{LockerId, kind};
use types::{EntityName, EntityType};

fn kind_name(k: u8) -> &'static str {
    match k {
        kind::NONE => "none",
        kind::EXCLUSIVE => "exclusive",
        kind::SHARED => "shared",
        kind::EXCLUSIVE_EPHEMERAL => "exclusive-ephemeral",
        _ => "<unknown>",
    }
}

pub async fn run(w: &mut Work<'_>) -> Result<(), Fail> {
    let (_, pool) = w.pool()?;
    let [_, command, object, args @ ..] = &w.words[..] else { return Err(Fail::Usage) };
    let o = &w.options;
    let duration = o.lock_duration.as_deref().map_or(Ok(0), size);
    let seconds = duration.map_err(|why| Fail::Number(invalid("lock-duration", &why), Errno::EINVAL))?;
    let is_shared = match o.lock_type.as_deref() {
        None | Some("exclusive") => false,
        Some("shared") => true,
        Some(_) => {
            let text = "unknown lock type was specified, aborting".to_owned();
            return Err(Fail::Number(text, Errno::EINVAL));
        }
    };
    let shown = match (command.as_str(), args) {
        ("list", _) => list(&pool, object).await?,
        ("info", [name, ..]) => info(&pool, object, name).await?,
        ("get", [name, ..]) => {
            let lock = Lock {
                name: name.clone(),
                cookie: o.lock_cookie.clone().unwrap_or_default(),
                tag: o.lock_tag.clone().unwrap_or_default(),
                description: o.lock_description.clone().unwrap_or_default(),
                duration: Duration::from_secs(seconds),
                ..Lock::default()
            };
            let done = if is_shared {
                pool.lock_shared(object.clone(), &lock).await
            } else {
                pool.lock_exclusive(object.clone(), &lock).await
            };
            return done.map_err(|e| Fail::number("ERROR: failed locking", e));
        }
        ("break", [name, holder, ..]) => {
            let entity = holder
                .split_once('.')
                .and_then(|(kind, num)| Some(EntityName::new(EntityType::parse(kind)?, num.parse().ok()?)));
            let lacking = || {
                let text = format!("ERROR: failed to parse locker name ({holder})");
                Fail::Number(text, Errno::EINVAL)
            };
            let cookie = o.lock_cookie.clone().unwrap_or_default().into();
            let holder = LockerId { entity: entity.ok_or_else(lacking)?, cookie };
            let done = pool.break_lock(object.clone(), name, &holder).await;
            return done.map_err(|e| Fail::number("ERROR: failed breaking lock", e));
        }
        _ => return Err(Fail::Usage),
    };
    Ok(w.out.write_all(w.format.unwrap_or(Format::Compact).document(&shown).as_bytes())?)
}

async fn list(pool: &Pool<Cluster>, object: &str) -> Result<Value, Fail> {
    let locks = pool.locks(object.to_owned()).await;
    let locks = locks.map_err(|e| Fail::number("ERROR: rados_list_locks()", e))?;
    let locks: Value = locks.into_iter().map(|name| json!({ "name": name })).collect();
    Ok(json!({"objname": object, "locks": locks}))
}

async fn info(pool: &Pool<Cluster>, object: &str, name: &str) -> Result<Value, Fail> {
    let info = pool.lock_info(object.to_owned(), name).await;
    let info = info.map_err(|e| Fail::number("ERROR: rados_lock_get_lock_info()", e))?;
    let text = |b: &[u8]| String::from_utf8_lossy(b).into_owned();
    let lockers = info.lockers.iter().map(|(id, locker)| {
        json!({
            "name": id.entity.to_string(),
            "cookie": text(&id.cookie),
            "description": text(&locker.description),
            "expiration": locker.expiration.to_string(),
            "addr": bare(&locker.addr),
        })
    });
    let lockers: Value = lockers.collect();
    Ok(json!({"name": name, "type": kind_name(info.kind), "tag": text(&info.tag), "lockers": lockers}))
}
