//! Principals as text: names, caps, keyring files.

use bytes::Bytes;
use cephx::crypto::CryptoKey;
use cephx::keyring::Keyring;
use cephx::keyserver::EntityAuth;
use cephx::proto::{AuthCapsInfo, AuthName};
use std::collections::BTreeMap;

/// The key of a principal: `type.id`.
pub fn key_name(name: &AuthName) -> String {
    format!("{}.{}", name.kind.name(), name.id)
}

/// Plain caps of a principal, by service.
pub fn caps_of(e: &EntityAuth) -> BTreeMap<String, String> {
    e.caps.keys().map(|s| (s.clone(), e.caps_text(s).unwrap_or_default())).collect()
}

/// A principal from plain caps.
pub fn make_entity(key: CryptoKey, caps: &BTreeMap<String, String>) -> EntityAuth {
    let caps: BTreeMap<String, Bytes> =
        caps.iter().map(|(s, c)| (s.clone(), AuthCapsInfo::from_text(c).caps)).collect();
    EntityAuth { key, caps, pending_key: CryptoKey::default() }
}

/// A keyring file's text for one principal.
pub fn keyring_text(name: &str, e: &EntityAuth, with_caps: bool) -> String {
    let mut out = format!("[{name}]\n\tkey = {}\n", e.key.to_base64());
    if !e.pending_key.is_empty() {
        out.push_str(&format!("\tpending key = {}\n", e.pending_key.to_base64()));
    }

    if with_caps {
        for (s, c) in caps_of(e) {
            out.push_str(&format!("\tcaps {s} = \"{}\"\n", c.replace('\\', "\\\\").replace('"', "\\\"")));
        }
    }

    out
}

/// Reads a keyring file, by name; `None` when it is none.
pub fn parse_keyring(text: &str) -> Option<Vec<(AuthName, EntityAuth)>> {
    Some(Keyring::parse(text).ok()?.entries.into_iter().collect())
}
