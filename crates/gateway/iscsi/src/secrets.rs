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

pub fn generate() -> String {
    let mut random = [0; 16];
    System::random(&mut random);
    iscsi_core::Credentials::new_secret(random)
}
