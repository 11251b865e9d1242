//! The key pair of a saved server. A guest may replace its `authorized_keys` when it boots as a new server.

use crate::cloud::text;
use cloud_api::compute::keypairs::KeyPairSummary;
use cloud_api::compute::operator::ServerKey;
use cloud_api::{Decode, Render};
use cloud_client::{Api, Query};
use serde_json::Value;

/// In a manifest's settings.
const FIELD: &str = "key_pair";

/// Adds a server's key to the settings of its backup.
pub fn save(settings: &mut Value, key: Option<&ServerKey>) {
    if let Some(key) = key {
        settings[FIELD] = ServerKey::render(key.clone(), 0);
    }
}

async fn listed(api: &Api, query: Query<'_>, name: &str) -> anyhow::Result<Option<ServerKey>> {
    let found = api.list::<KeyPairSummary>(query).await?.into_iter().find(|key| key.name == name);
    Ok(found.map(|key| ServerKey { name: key.name, key_type: key.key_type, public_key: key.public_key }))
}

/// The key that the server had. Without `admin`, only a key pair of the `user` will do.
pub async fn find(settings: &Value, user: &Api, admin: Option<&Api>) -> anyhow::Result<Option<ServerKey>> {
    let server = &settings["server"];
    let Some(name) = server["key_name"].as_str() else { return Ok(None) };

    if let Some(admin) = admin {
        if let Ok(saved) = ServerKey::decode(&settings[FIELD], 0) {
            return Ok(Some(saved));
        }

        // Release 0.4 saved only the name. The server may still have the key, or else its creator.
        let present = admin.inventory().await?.servers.into_iter().find(|present| server["id"] == present.id);
        if let Some(key) = present.and_then(|present| present.key_pair).filter(|key| key.name == name) {
            return Ok(Some(key));
        }
        if let Some(key) = listed(admin, &[("user_id", text(&server["user_id"]))], name).await? {
            return Ok(Some(key));
        }
    }

    listed(user, &[], name).await
}
