//! The commands. Each but `hardware` and `snapshot` has the flags of [`ClusterArgs`](crate::ClusterArgs).

pub mod acme;
pub mod backup;
pub mod cloud_backup;
mod guest_files;
pub mod hardware;
pub mod notify;
pub mod schedule;
mod selectors;
mod servers;
pub mod snapshot;
pub mod steward;
mod stores;

use crate::Cluster;
use anyhow::Context;
use cmdline::Output;
use runtime::say;
use std::io::Read;
use std::path::Path;

/// Of a file with a secret or with certificates.
const FILE_BYTES_MAX: u64 = 48 << 10;

/// A small file's text, without what editors add at its ends.
fn read_text(path: &Path) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    let read =
        std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read {}", path.display()))?;
    anyhow::ensure!(
        bytes.len() as u64 <= FILE_BYTES_MAX,
        "{} has more than {FILE_BYTES_MAX} bytes",
        path.display()
    );

    let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    Ok(text
        .with_context(|| format!("{} is not UTF-8", path.display()))?
        .trim_start_matches('\u{feff}')
        .trim()
        .to_owned())
}

fn read_optional(path: Option<&Path>) -> anyhow::Result<Option<String>> {
    path.map(read_text).transpose()
}

/// Prints rows below their heads. Users' text cannot move the cursor.
fn table<const N: usize>(
    heads: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> anyhow::Result<()> {
    let plain = |row: [String; N]| row.map(|cell| cell.replace(char::is_control, " "));
    let rows: Vec<[String; N]> =
        [heads.map(str::to_owned)].into_iter().chain(rows.into_iter().map(plain)).collect();
    let widths: [usize; N] =
        std::array::from_fn(|n| rows.iter().map(|row| row[n].chars().count()).max().unwrap_or(0));
    for row in rows {
        say::line(
            String::from_iter(row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}  ")))
                .trim_end(),
        )?;
    }

    Ok(())
}

/// Prints the end of a run. A failed one is the command's error.
fn print_outcome(outcome: &steward_core::Outcome, output: Output) -> anyhow::Result<()> {
    output.document(outcome)?;
    anyhow::ensure!(outcome.is_ok, "{}", outcome.summary);
    output.line(&outcome.summary)
}

/// Warns if a setting that was just stored has no effect yet.
async fn warn_if_idle(cluster: &Cluster) -> anyhow::Result<()> {
    if !cluster.has_steward().await? {
        say::aside(steward_core::NO_STEWARD);
    }
    if let Some(warning) = cluster.pause_warning().await? {
        say::aside(&warning);
    }
    Ok(())
}
