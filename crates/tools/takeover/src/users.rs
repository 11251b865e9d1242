//! Users' caps on the old pools, which clients read while their images migrate.

use crate::cluster::Cluster;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;
use takeover_core::{Plan, PoolKind, caps};

#[derive(Deserialize)]
struct Users {
    auth_dump: Vec<User>,
}

#[derive(Deserialize)]
struct User {
    entity: String,
    #[serde(default)]
    caps: BTreeMap<String, String>,
}

pub async fn grant_retired_pools(cluster: &Cluster, plan: &Plan) -> anyhow::Result<()> {
    edit_osd_caps(cluster, plan, caps::with_retired_pools).await
}

pub async fn revoke_retired_pools(cluster: &Cluster, plan: &Plan) -> anyhow::Result<()> {
    edit_osd_caps(cluster, plan, caps::without_retired_pools).await
}

async fn edit_osd_caps(
    cluster: &Cluster,
    plan: &Plan,
    edit: fn(&str, &[&str]) -> String,
) -> anyhow::Result<()> {
    let pools: Vec<&str> = plan.pools_of(PoolKind::Images).map(|pool| pool.name.as_str()).collect();
    let users: Users = cluster.mon_json(json!({"prefix": "auth ls"})).await?;
    for mut user in users.auth_dump {
        let Some(osd_caps) = user.caps.get_mut("osd") else { continue };
        let edited = edit(osd_caps, &pools);
        if edited == *osd_caps {
            continue;
        }

        *osd_caps = edited;
        let all: Vec<&String> = user.caps.iter().flat_map(|(service, text)| [service, text]).collect();
        cluster.mon(json!({"prefix": "auth caps", "entity": user.entity, "caps": all})).await?;
    }
    Ok(())
}
