//! The operator's files.

use anyhow::Context;
use std::io::Read;
use std::path::Path;

/// That of the hashes of a million users.
const FILE_BYTES_MAX: u64 = 128 << 20;

/// An error names the file.
pub fn read<T>(path: &Path, parse: impl FnOnce(&str) -> Result<T, String>) -> anyhow::Result<T> {
    let whole = || {
        let mut bytes = Vec::new();
        std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
        anyhow::ensure!(
            bytes.len() as u64 <= FILE_BYTES_MAX,
            "it has more than {} MiB",
            FILE_BYTES_MAX >> 20
        );
        import_core::text(&bytes).and_then(|text| parse(&text)).map_err(anyhow::Error::msg)
    };
    whole().with_context(|| path.display().to_string())
}
