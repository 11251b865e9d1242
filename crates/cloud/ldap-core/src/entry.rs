//! [`Entry`]: one result of a search.

use std::collections::BTreeMap;
use uuid::Uuid;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    pub dn: String,
    /// Values by attribute, in lower case.
    pub attributes: BTreeMap<String, Vec<Vec<u8>>>,
}

/// A value as Keystone shows it. Sixteen bytes that are no text are a GUID of Active Directory, whose first
/// three fields are little-endian.
pub(crate) fn decoded(value: &[u8]) -> Option<String> {
    if let Ok(text) = str::from_utf8(value) {
        return Some(text.to_owned());
    }

    Some(Uuid::from_bytes_le(value.try_into().ok()?).to_string())
}

impl Entry {
    pub(crate) fn values(&self, attribute: &str) -> &[Vec<u8>] {
        self.attributes.get(attribute).map_or(&[], Vec::as_slice)
    }

    /// The first value.
    pub(crate) fn text(&self, attribute: &str) -> Option<String> {
        decoded(self.values(attribute).first()?)
    }

    /// Active Directory sends a long attribute in parts, such as `member;range=0-1499`. This takes the part
    /// out, and returns its values with the end of its range, which is `*` for the last part.
    pub(crate) fn take_range(&mut self, attribute: &str) -> Option<(Vec<Vec<u8>>, String)> {
        let prefix = format!("{attribute};range=");
        let name = self.attributes.keys().find(|name| name.starts_with(&prefix))?.clone();
        let end = name.rsplit('-').next()?.to_owned();
        Some((self.attributes.remove(&name)?, end))
    }
}
