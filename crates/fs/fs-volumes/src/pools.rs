//! `fs volume create` and `rm`: a file system with its pools, by commands to the monitors.

use crate::failure::{Result, fail};
use crate::names;
use bytes::Bytes;
use command::Answer;
use rados_core::{Rados, monitors};
use serde_json::{Value, json};
use types::Errno;

/// A key of the application `cephfs` on the pools of a volume that is being removed. Its value is the name.
/// The monitors, which have the same constant, take it off a pool that is put to use again or spared.
const REMOVAL_MARK: &str = "removed_with_volume";

/// The output of a command, if that is JSON.
pub(crate) async fn mon_command(rados: &impl Rados, command: Value) -> Result<Value> {
    let answer = monitors::command(rados, &command.to_string(), Bytes::new()).await;
    match answer.code {
        0.. => Ok(serde_json::from_slice(&answer.output).unwrap_or_default()),
        code => fail(Errno::new(code.saturating_neg()), answer.text),
    }
}

async fn remove_pool(rados: &impl Rados, pool: &str) -> Result<Value> {
    let command =
        json!({"prefix": "osd pool rm", "pool": pool, "pool2": pool, "yes_i_really_really_mean_it": true});
    mon_command(rados, command).await
}

/// Makes the pools `cephfs.NAME.meta` and `cephfs.NAME.data`, and a file system on them.
pub async fn create_volume(rados: &impl Rados, name: &str) -> Answer {
    names::check_new("volume", name)?;
    let metadata = format!("cephfs.{name}.meta");
    let data = format!("cephfs.{name}.data");
    rados.await_map(None).await;

    let before = rados.map();
    let created = async {
        mon_command(rados, json!({"prefix": "osd pool create", "pool": metadata})).await?;
        mon_command(rados, json!({"prefix": "osd pool create", "pool": data, "bulk": true})).await?;
        mon_command(rados, json!({"prefix": "fs new", "fs_name": name, "metadata": metadata, "data": data}))
            .await
    };

    if let Err(failure) = created.await {
        for pool in [&data, &metadata].into_iter().filter(|pool| before.pool_by_name(pool).is_none()) {
            // The monitors may forbid that. The first error is the one to tell.
            let _ = remove_pool(rados, pool).await;
        }
        return Err(failure);
    }

    command::done("Volume created successfully (no MDS daemons created)")
}

/// Removes a file system and its pools, or the pools that an interrupted removal has left.
pub async fn remove_volume(rados: &impl Rados, name: &str) -> Answer {
    let all = mon_command(rados, json!({"prefix": "fs ls", "format": "json"})).await?;
    let Some(fs) = all.as_array().into_iter().flatten().find(|fs| fs["name"] == name) else {
        return finish_removal(rados, name).await;
    };
    let metadata = fs["metadata_pool"].as_str().unwrap_or_default();
    let data: Vec<&str> =
        fs["data_pools"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();

    mon_command(rados, json!({"prefix": "fs fail", "fs_name": name})).await?;
    // Without its file system, nothing else would tell a pool from one that `fs rm` has spared on purpose.
    for pool in [metadata].iter().chain(&data) {
        let mark = json!({
            "prefix": "osd pool application set", "pool": pool, "app": "cephfs", "key": REMOVAL_MARK, "value": name,
        });
        match mon_command(rados, mark).await {
            // Somebody has taken the application off the pool.
            Ok(_) | Err((Errno::ENOENT, _)) => {}
            Err(failure) => return Err(failure),
        }
    }
    mon_command(rados, json!({"prefix": "fs rm", "fs_name": name, "yes_i_really_mean_it": true})).await?;

    for pool in [metadata].iter().chain(&data) {
        remove_pool(rados, pool).await?;
    }
    command::text(format!("metadata pool: {metadata} data pool: ['{}'] removed\n", data.join("', '")))
}

async fn finish_removal(rados: &impl Rados, name: &str) -> Answer {
    rados.await_map(None).await;
    let map = rados.map();
    let is_marked = |pool: &str| {
        let pool = map.pool_by_name(pool).and_then(|id| map.pool(id));
        let tags = pool.and_then(|pool| pool.application_metadata.get("cephfs"));
        tags.and_then(|tags| tags.get(REMOVAL_MARK)).is_some_and(|volume| volume == name)
    };
    let left: Vec<&str> =
        map.pool_names.values().map(|pool| &**pool).filter(|pool| is_marked(pool)).collect();
    if left.is_empty() {
        return fail(Errno::ENOENT, format!("volume {name} doesn't exist"));
    }

    for pool in &left {
        remove_pool(rados, pool).await?;
    }
    command::text(format!("remaining pools: ['{}'] removed\n", left.join("', '")))
}
