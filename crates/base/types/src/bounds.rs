//! Bounds of what one daemon says.
//!
//! Its text comes into the cluster log, into health checks and into maps, and so into the monitors'
//! proposals. A proposal also carries the changes of others: no single daemon may make one that does not fit.

use std::collections::BTreeMap;

/// Bytes of what a daemon says of itself, in names and values; one that says more is not listened to.
const SELF_MAX: usize = 64 << 10;

/// Bytes of names and values.
pub fn bytes_of(texts: &BTreeMap<String, String>) -> usize {
    texts.iter().map(|(k, v)| k.len() + v.len()).sum()
}

/// True when a daemon says more of itself than anyone needs to know.
pub fn exceeds_metadata_limits(texts: &BTreeMap<String, String>) -> bool {
    bytes_of(texts) > SELF_MAX
}

/// A text of at most `max` bytes, cut between two characters.
pub fn cut(text: &mut String, max: usize) {
    let mut at = max.min(text.len());
    while !text.is_char_boundary(at) {
        at -= 1;
    }
    text.truncate(at);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_cut_between_characters() {
        let mut text = "a\u{e9}\u{e9}".to_owned();
        cut(&mut text, 4);
        assert_eq!(text, "a\u{e9}");
        cut(&mut text, 3);
        assert_eq!(text, "a\u{e9}");
    }
}
