//! Alerts of OSDs' stores: an OSD names them, and they become health checks.

use std::collections::BTreeMap;
use types::OsdId;
use types::bounds::cut;

/// Alerts that one OSD's store may raise, and the longest code and text of one.
const ALERTS_MAX: usize = 30;
const CODE_MAX: usize = 64;
const TEXT_MAX: usize = 1024;

/// Codes of health checks look so: `BLUEFS_SPILLOVER`.
fn is_code(text: &str) -> bool {
    let inner = |b: u8| b.is_ascii_uppercase() || b.is_ascii_digit() || b == b'_';
    text.len() <= CODE_MAX && text.starts_with(|c: char| c.is_ascii_uppercase()) && text.bytes().all(inner)
}

/// The alerts of an OSD's store that are taken: the first ones with real codes, each with a text of one short
/// line.
pub fn alerts(
    reported: BTreeMap<OsdId, BTreeMap<String, String>>,
) -> BTreeMap<OsdId, BTreeMap<String, String>> {
    let mut left = ALERTS_MAX;
    let mut out = BTreeMap::new();
    for (osd, list) in reported {
        let short = |(code, mut text): (String, String)| {
            cut(&mut text, TEXT_MAX);
            (code, text.replace(char::is_control, " "))
        };
        let list: BTreeMap<_, _> =
            list.into_iter().filter(|(c, _)| is_code(c)).take(left).map(short).collect();
        left -= list.len();

        if !list.is_empty() {
            out.insert(osd, list);
        }
    }

    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_words_in_capitals() {
        for good in ["BLUEFS_SPILLOVER", "X", "A1_2"] {
            assert!(is_code(good), "{good}");
        }
        for bad in ["", "_X", "1X", "lower", "A B", "A\n", "Ä", &"A".repeat(65)] {
            assert!(!is_code(bad), "{bad}");
        }
    }
}
