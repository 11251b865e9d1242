//! The rotation of a folder's logs, by their size.

use crate::layout::{Layout, S3};
use crate::process;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

const FILE_BYTES_MAX: u64 = 64 << 20;
const OLD_FILES_MAX: u32 = 4;

fn numbered(path: &Path, number: u32) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{number}"));
    name.into()
}

/// Frees the number 1, and drops the oldest file.
fn shift(path: &Path) -> io::Result<PathBuf> {
    for number in (1..OLD_FILES_MAX).rev().filter(|number| numbered(path, *number).exists()) {
        fs::rename(numbered(path, number), numbered(path, number + 1))?;
    }
    Ok(numbered(path, 1))
}

/// The daemon that writes a log.
fn writer(stem: &str) -> &str {
    match stem {
        "s3-access" => S3,
        _ => stem.trim_end_matches(".audit").trim_end_matches(".logins"),
    }
}

pub fn rotate(layout: &Layout) -> io::Result<()> {
    for entry in fs::read_dir(layout.dir.join("log"))? {
        let entry = entry?;
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.metadata()?.len() < FILE_BYTES_MAX {
            continue;
        }

        if let Some(stem) = name.strip_suffix(".log") {
            fs::rename(&path, shift(&path)?)?;
            process::reopen_log(layout, writer(stem));
        } else if name.ends_with(".out") {
            // A daemon cannot open its standard output anew, but it appends to it.
            fs::copy(&path, shift(&path)?)?;
            fs::File::options().write(true).open(&path)?.set_len(0)?;
        }
    }
    Ok(())
}
