//! When each backup store was last verified. A cluster without stores has the status that stock's has.
//!
//! Any Ceph user reads the status, so it shows no store's location or login.

use bytes::Bytes;
use schedule::timestamp;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use steward_core::verification::Verification;
use steward_core::{Entry, Settings, StoreSettings};

fn stores(keys: &BTreeMap<String, Bytes>) -> Vec<(String, Option<Verification>)> {
    let mut entries = BTreeMap::new();
    for prefix in [StoreSettings::key(""), Verification::key("")] {
        let table = keys.range(prefix.clone()..).take_while(|(key, _)| key.starts_with(&prefix));
        entries.extend(table.map(|(key, value)| (key.clone(), String::from_utf8_lossy(value).into_owned())));
    }

    let settings = Settings::read(&entries);
    settings.stores.keys().map(|name| (name.clone(), settings.last_verification(name).cloned())).collect()
}

/// The section `backups:`, out of the monitors' key store.
pub fn status_text(keys: &BTreeMap<String, Bytes>) -> String {
    let line = |(name, last): (String, Option<Verification>)| match last {
        Some(last) if last.is_whole => format!("    {name}: verified at {}\n", timestamp(last.time)),
        Some(last) => format!("    {name}: found DAMAGED at {}\n", timestamp(last.time)),
        None => format!("    {name}: never verified\n"),
    };

    let lines: String = stores(keys).into_iter().map(line).collect();
    if lines.is_empty() { lines } else { format!(" \n  backups:\n{lines}") }
}

/// The field `backup_stores`.
pub fn status_json(keys: &BTreeMap<String, Bytes>) -> Option<Value> {
    let entry = |(name, last): (String, Option<Verification>)| {
        let verified = last.map(|last| json!({"time": last.time, "is_whole": last.is_whole}));
        json!({"name": name, "verified": verified})
    };

    let stores = stores(keys);
    (!stores.is_empty()).then(|| stores.into_iter().map(entry).collect())
}
