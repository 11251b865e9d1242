//! [`Settings`]: the keys of a `.vmx` file, or the fields of a part of an OVF.

use std::collections::BTreeMap;

/// Each key can be taken once, and [`Settings::finish`] names those that nobody took. As in VMware, the case
/// of a key means nothing. Callers write keys in lower case.
#[derive(Default)]
pub struct Settings {
    entries: BTreeMap<String, Entry>,
}

struct Entry {
    /// The key as the file has it.
    spelling: String,
    value: String,
}

/// Whether a text fits a pattern that may have one `*`.
fn fits(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == text,
    }
}

impl Settings {
    /// Returns the value that it replaces.
    pub fn insert(&mut self, key: &str, value: &str) -> Option<String> {
        let entry = Entry { spelling: key.to_owned(), value: value.to_owned() };
        self.entries.insert(key.to_lowercase(), entry).map(|old| old.value)
    }

    /// Adds the keys of `later`, which replace ours.
    pub fn overlay(&mut self, later: Settings) {
        self.entries.extend(later.entries);
    }

    pub fn keys(&self) -> Vec<String> {
        self.entries.keys().cloned().collect()
    }

    pub fn peek(&self, key: &str) -> Option<&str> {
        self.entries.get(key).map(|entry| entry.value.as_str()).filter(|value| !value.is_empty())
    }

    /// An empty value counts as none.
    pub fn take(&mut self, key: &str) -> Option<String> {
        self.entries.remove(key).map(|entry| entry.value).filter(|value| !value.is_empty())
    }

    /// A value that is one of a few words, in lower case.
    pub fn word(&mut self, key: &str) -> Option<String> {
        self.take(key).map(|value| value.trim().to_lowercase())
    }

    pub fn flag(&mut self, key: &str) -> Result<Option<bool>, String> {
        match self.word(key).as_deref() {
            None => Ok(None),
            Some("true" | "yes" | "1") => Ok(Some(true)),
            Some("false" | "no" | "0") => Ok(Some(false)),
            Some(other) => Err(format!("{key} is `{other:.40}`, not TRUE or FALSE")),
        }
    }

    /// A flag that is off unless it is given.
    pub fn is_set(&mut self, key: &str) -> Result<bool, String> {
        Ok(self.flag(key)? == Some(true))
    }

    pub fn number(&mut self, key: &str) -> Result<Option<u64>, String> {
        let Some(text) = self.word(key) else { return Ok(None) };
        text.parse().map(Some).map_err(|_| format!("{key} is `{text:.40}`, which is no number"))
    }

    /// Drops the keys that begin with `prefix`, and returns how many there were.
    pub fn discard(&mut self, prefix: &str) -> usize {
        let from_prefix = self.entries.range(prefix.to_owned()..).map(|(key, _)| key);
        let keys = Vec::from_iter(from_prefix.take_while(|key| key.starts_with(prefix)).cloned());
        for key in &keys {
            self.entries.remove(key);
        }
        keys.len()
    }

    /// The keys that were not taken, have a value, and are not harmless. Values can be secrets, so they are
    /// never shown.
    ///
    /// Spaces separate the harmless patterns. With `=value` a key is harmless only while it has that value.
    pub fn finish(self, harmless: &[&str]) -> Vec<String> {
        let patterns = Vec::from_iter(harmless.iter().flat_map(|group| group.split_whitespace()));

        let mut left = Vec::new();
        for (key, Entry { spelling, value }) in self.entries {
            let covers = |pattern: &&str| match pattern.split_once('=') {
                Some((pattern, only)) => fits(pattern, &key) && only.eq_ignore_ascii_case(value.trim()),
                None => fits(pattern, &key),
            };
            if !value.is_empty() && !patterns.iter().any(covers) {
                left.push(spelling);
            }
        }
        left
    }
}
