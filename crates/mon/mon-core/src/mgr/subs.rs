//! Subscriptions of external managers to keys of the key store (`kv:PREFIX`).
//!
//! Keys are committed: each member serves its own sessions. `kv:config/` is the central configuration as
//! stock's key store has it.

use crate::config::Who;
use crate::session::Session;
use crate::state::View;
use bytes::Bytes;
use messages::{MKvData, Message};
use replica::Batch;
use std::collections::BTreeMap;

/// The subscription to digests of health and status.
pub(crate) const DIGEST: &str = "mgrdigest";
/// Keys of the configuration in stock's key store.
const CONFIG: &str = "config/";

/// Keys with their values; `None` for one that was removed.
pub(crate) type Changes = BTreeMap<String, Option<Bytes>>;

/// Versions of the state that changed keys with subscribers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KvVersions {
    newest: u64,
    before: u64,
}

impl KvVersions {
    /// Changes before this version are not known one by one.
    pub fn restart(&mut self, version: u64) {
        let newest = version.max(1);
        *self = KvVersions { newest, before: newest };
    }

    /// Keys changed in this version.
    pub fn advance(&mut self, version: u64) {
        *self = KvVersions { before: self.newest, newest: version };
    }
}

/// Everything under a prefix.
fn keys_under(v: &View, prefix: &str) -> Changes {
    if prefix.starts_with(CONFIG) {
        let all = v.config.values.iter().map(|(k, v)| (config_key(k), Some(Bytes::from(v.clone()))));
        return all.filter(|(k, _)| k.starts_with(prefix)).collect();
    }
    let all = v.config_key.iter().filter(|(k, _)| k.starts_with(prefix));
    all.map(|(k, v)| (k.clone(), Some(v.clone()))).collect()
}

fn message(s: &Session, version: u64, prefix: &str, incremental: bool, data: Changes) -> Message {
    let m = MKvData { version, prefix: prefix.to_owned(), incremental, data };
    Message::new(&m, s.features())
}

/// Serves a subscription from its beginning: all keys, if any is new to it.
pub(crate) fn all(v: &View, s: &mut Session, what: &str, versions: KvVersions) -> Option<Message> {
    let prefix = what.strip_prefix("kv:")?;
    let version = versions.newest.max(1);
    s.is_due(what, version).then(|| message(s, version, prefix, false, keys_under(v, prefix)))
}

/// The keys that a committed batch changed.
pub(crate) fn changed(v: &View, batch: &Batch) -> Changes {
    let mut out = Changes::new();
    for k in batch.changes.keys() {
        if let Some(key) = k.strip_prefix("config-key/") {
            out.insert(key.to_owned(), v.config_key.get(key).cloned());
        } else if let Some(key) = k.strip_prefix(CONFIG) {
            out.insert(config_key(key), v.config.values.get(key).map(|t| Bytes::from(t.clone())));
        }
    }

    out
}

/// Serves a session's subscriptions after a change. Nothing in `changed` means that any key may have changed.
pub(crate) fn publish(v: &View, s: &mut Session, versions: KvVersions, changed: &Changes) -> Vec<Message> {
    let KvVersions { newest, before } = versions;
    let subs: Vec<(String, u64)> = s
        .subs
        .iter()
        .filter(|(k, i)| k.starts_with("kv:") && i.start <= newest)
        .map(|(k, i)| (k.clone(), i.start))
        .collect();

    let mut out = Vec::new();
    for (what, start) in subs {
        if start <= before || changed.is_empty() {
            out.extend(all(v, s, &what, versions));
            continue;
        }
        let Some(prefix) = what.strip_prefix("kv:") else { continue };

        // (Who asked for less than `config/` was not asked for the right to see options.)
        let is_visible =
            |k: &String| k.starts_with(prefix) && k.starts_with(CONFIG) == prefix.starts_with(CONFIG);
        let data: Changes =
            changed.iter().filter(|(k, _)| is_visible(k)).map(|(k, v)| (k.clone(), v.clone())).collect();

        // Who has all of it already need not be told anew.
        if s.is_due(&what, newest) && !data.is_empty() {
            out.push(message(s, newest, prefix, true, data));
        }
    }

    out
}

/// A key of the configuration as stock's key store has it.
fn config_key(key: &str) -> String {
    let (who, option) = Who::split(key);
    format!("{CONFIG}{}", who.key(&option))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_the_configuration_are_stocks() {
        assert_eq!(config_key("mgr/mgr/balancer/active"), "config/mgr/mgr/balancer/active");
        assert_eq!(config_key("osd/host:x/a"), "config/osd/host:x/a");
    }
}
