//! [`Entry`]: one result of a search.

use std::collections::BTreeMap;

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

    let guid: &[u8; 16] = value.try_into().ok()?;
    let fields: [&[usize]; 5] = [&[3, 2, 1, 0], &[5, 4], &[7, 6], &[8, 9], &[10, 11, 12, 13, 14, 15]];
    Some(fields.map(|field| String::from_iter(field.iter().map(|at| format!("{:02x}", guid[*at])))).join("-"))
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
