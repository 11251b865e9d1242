//! Fuzz target: a `.meta`, which the users of a legacy subvolume can write.

use crate::ini::Ini;

/// Reads one, writes it, and reads that.
pub fn fuzz_meta(bytes: &[u8]) {
    let ini = str::from_utf8(bytes).ok().and_then(Ini::parse);
    std::hint::black_box(ini.is_some_and(|ini| ini.is_representable()));
}

/// Inputs to start from.
pub fn samples() -> Vec<Vec<u8>> {
    let global = "[GLOBAL]\nversion = 2\ntype = clone\npath = /volumes/g/s/d\nstate = pending\n\n";
    vec![global.into(), format!("{global}[USER_METADATA]\n# note\nk: 5%%\n\tmore\n").into()]
}
