//! [`Json`]: lenient reads of the API's responses.

use serde_json::Value;

/// A field that is missing or null reads as empty.
pub trait Json {
    /// A field of text.
    fn text(&self, key: &str) -> &str;
    /// A field with a number that is not negative.
    fn number(&self, key: &str) -> u64;
    /// A field with an array.
    fn items(&self, key: &str) -> &[Value];
    /// The `id`.
    fn id(&self) -> &str {
        self.text("id")
    }
    /// What people call it: its name, its address, or else its id.
    fn name(&self) -> &str {
        let names = ["name", "floating_ip_address"].map(|key| self.text(key));
        names.into_iter().find(|name| !name.trim().is_empty()).unwrap_or(self.id())
    }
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
