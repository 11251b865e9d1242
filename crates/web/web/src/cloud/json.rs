//! [`Json`]: lenient reads of JSON that has no type: the audit log, and the responses of the S3 gateways.

use serde_json::Value;

/// A field that is missing or null reads as empty.
pub trait Json {
    /// A field of text.
    fn text(&self, key: &str) -> &str;

    /// A field with a number that is not negative.
    fn number(&self, key: &str) -> u64;

    /// A field with an array.
    fn items(&self, key: &str) -> &[Value];
}

impl Json for Value {
    fn text(&self, key: &str) -> &str {
        self[key].as_str().unwrap_or_default()
    }

    fn number(&self, key: &str) -> u64 {
        self[key].as_u64().unwrap_or_default()
    }

    fn items(&self, key: &str) -> &[Value] {
        self[key].as_array().map_or(&[], Vec::as_slice)
    }
}
