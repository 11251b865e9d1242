//! `lock`: advisory locks on objects.

use super::fail::Fail;
use super::options::{invalid, size};
use super::print::{Format, raw_json, raw_string};
use super::work::Work;
use bytes::Bytes;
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
    let object = object.bytes();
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

    let shown = match (command.text()?, args) {
        ("list", _) => list(&pool, object).await?,
        ("info", [name, ..]) => info(&pool, object, name.text()?).await?,
        ("get", [name, ..]) => {
            let lock = Lock {
                name: name.text()?.to_owned(),
                cookie: o.lock_cookie.clone().unwrap_or_default(),
                tag: o.lock_tag.clone().unwrap_or_default(),
                description: o.lock_description.clone().unwrap_or_default(),
                duration: Duration::from_secs(seconds),
                ..Lock::default()
            };

            let done = if is_shared {
                pool.lock_shared(object, &lock).await
            } else {
                pool.lock_exclusive(object, &lock).await
            };
            return done.map_err(|e| Fail::number("ERROR: failed locking", e));
        }
        ("break", [name, holder, ..]) => {
            let entity = holder
                .text()?
                .split_once('.')
                .and_then(|(kind, num)| Some(EntityName::new(EntityType::parse(kind)?, num.parse().ok()?)));

            let lacking = || {
                let text = format!("ERROR: failed to parse locker name ({holder})");
                Fail::Number(text, Errno::EINVAL)
            };
            let cookie = o.lock_cookie.clone().unwrap_or_default().into();
            let holder = LockerId { entity: entity.ok_or_else(lacking)?, cookie };
            let done = pool.break_lock(object, name.text()?, &holder).await;
            return done.map_err(|e| Fail::number("ERROR: failed breaking lock", e));
        }
        _ => return Err(Fail::Usage),
    };
    Ok(w.out.write_all(&raw_json(&w.format.unwrap_or(Format::Compact).document(&shown)))?)
}

async fn list(pool: &Pool<Cluster>, object: Bytes) -> Result<Value, Fail> {
    let locks = pool.locks(object.clone()).await;
    let locks = locks.map_err(|e| Fail::number("ERROR: rados_list_locks()", e))?;
    let locks: Value = locks.into_iter().map(|name| json!({ "name": raw_string(name.as_bytes()) })).collect();
    Ok(json!({"objname": raw_string(&object), "locks": locks}))
}

async fn info(pool: &Pool<Cluster>, object: Bytes, name: &str) -> Result<Value, Fail> {
    let info = pool.lock_info(object, name).await;
    let info = info.map_err(|e| Fail::number("ERROR: rados_lock_get_lock_info()", e))?;
    let lockers = info.lockers.iter().map(|(id, locker)| {
        json!({
            "name": id.entity.to_string(),
            "cookie": raw_string(&id.cookie),
            "description": raw_string(&locker.description),
            "expiration": locker.expiration.to_string(),
            "addr": bare(&locker.addr),
        })
    });

    let lockers: Value = lockers.collect();
    Ok(
        json!({"name": raw_string(name.as_bytes()), "type": kind_name(info.kind), "tag": raw_string(&info.tag), "lockers": lockers}),
    )
}
