//! CHAP secrets: read from a file, or made. They are never arguments, which other users of a host can see.

use anyhow::Context;
use runtime::System;
use std::io::Read;
use std::path::Path;

/// More than any secret has, so that the check of its length refuses the rest.
const MAX_FILE: u64 = 1024;

/// The secret in a file, or in the standard input for `-`.
pub fn read(path: &Path) -> anyhow::Result<String> {
    let read = || -> std::io::Result<String> {
        let source: Box<dyn Read> = if path == Path::new("-") {
            Box::new(std::io::stdin())
        } else {
            Box::new(std::fs::File::open(path)?)
        };
        std::io::read_to_string(source.take(MAX_FILE))
    };
    let text = read().with_context(|| format!("cannot read a secret from {}", path.display()))?;
    Ok(text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned())
}

/// 16 characters, the most that Windows takes, with 96 bits. They are safe in an `iscsi://` URL.
pub fn generate() -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._";
    let mut bytes = [0; 16];
    System::random(&mut bytes);
    bytes.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 64)])).collect()
}
