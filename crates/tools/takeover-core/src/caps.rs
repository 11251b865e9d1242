//! OSD caps name pools. While an image migrates, its client also reads the old pool, under another name.
//!
//! The text of the caps is kept, so that it is the operator's own again afterwards.

use crate::names;
use std::ops::Range;

/// The places of the pieces between separators that stand outside of quotes.
fn split(text: &str, is_separator: impl Fn(char) -> bool) -> Vec<Range<usize>> {
    let mut pieces = Vec::new();
    let mut start = 0;
    let mut quote = None;
    for (at, c) in text.char_indices() {
        match quote {
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if c == '"' || c == '\'' => quote = Some(c),
            None if is_separator(c) => {
                pieces.push(start..at);
                start = at + c.len_utf8();
            }
            None => {}
        }
    }

    pieces.push(start..text.len());
    pieces
}

fn grants(caps: &str) -> Vec<Range<usize>> {
    split(caps, |c| c == ',' || c == ';')
}

/// The place of the pool's name in a grant, without its quotes.
fn pool_of(grant: &str) -> Option<Range<usize>> {
    let words = split(grant, |c| c == '=' || c.is_ascii_whitespace());
    let mut words = words.into_iter().filter(|word| !word.is_empty());
    words.find(|word| &grant[word.clone()] == "pool")?;

    let word = words.next()?;
    let text = &grant[word.clone()];
    let is_quoted = ['"', '\''].iter().any(|q| text.strip_prefix(*q).is_some_and(|rest| rest.ends_with(*q)));
    Some(if is_quoted { word.start + 1..word.end - 1 } else { word })
}

/// Repeats each grant on one of these pools for that pool's name after the switch.
pub fn with_retired_pools(caps: &str, pools: &[&str]) -> String {
    let own = without_retired_pools(caps, pools);
    let mut extended = own.clone();
    for place in grants(&own) {
        let grant = own[place].trim();
        let Some(pool) = pool_of(grant).filter(|pool| pools.contains(&&grant[pool.clone()])) else {
            continue;
        };
        extended += &format!(", {}{}{}", &grant[..pool.end], names::OLD_SUFFIX, &grant[pool.end..]);
    }
    extended
}

/// Takes [`with_retired_pools`] back.
pub fn without_retired_pools(caps: &str, pools: &[&str]) -> String {
    let is_retired = |grant: &str| {
        let name = pool_of(grant).and_then(|pool| grant[pool].strip_suffix(names::OLD_SUFFIX));
        name.is_some_and(|name| pools.contains(&name))
    };

    let mut kept = String::new();
    for place in grants(caps).into_iter().filter(|place| !is_retired(&caps[place.clone()])) {
        // Each grant but the first keeps the separator before it.
        let start = if kept.is_empty() { place.start } else { place.start - 1 };
        kept += &caps[start..place.end];
    }
    kept
}
