//! How long work is shown.

pub use runtime::say::Meter as Progress;

/// Bytes in a binary unit.
pub fn size(bytes: u64) -> String {
    let unit = (bytes.max(1).ilog2() / 10).min(4) as usize;
    let value = bytes as f64 / (1u64 << (10 * unit)) as f64;
    format!("{value:.*} {}", usize::from(unit > 0), ["B", "KiB", "MiB", "GiB", "TiB"][unit])
}
