//! The repair of a damaged store: a blank one takes its place, and the member joins its group again.
//!
//! The blank store has a new identity. Under the old one, the member could vote twice in a term, or help to
//! elect a leader that lacks an entry which it has acknowledged. The damaged files are kept.

use super::{Store, open, write_new};
use crate::fence::{FIRST_FILE, LATER_FILE};
use anyhow::{Context, bail};
use quorum::NodeId;
use replica::Stored;
use std::fmt;
use std::fs::{self, File};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The file that condemns a store whose checksums are valid. It holds the reason.
const MARK: &str = "damaged";
/// A disk that has damaged this many stores gets no further one.
const COPIES_MAX: usize = 3;

/// The error of opening a damaged store.
#[derive(Debug)]
pub(super) struct Damaged {
    pub file: PathBuf,
    pub why: String,
}

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "store {} is damaged: {}", self.file.display(), self.why)
    }
}

impl std::error::Error for Damaged {}

/// The context of an error with which a running member ends because its store is damaged.
#[derive(Debug)]
pub(crate) struct NeedsRepair;

impl fmt::Display for NeedsRepair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the store is damaged")
    }
}

/// Marks the store in the folder `dir`, so that it is not opened again.
pub(super) fn mark(dir: &Path, why: &str) -> anyhow::Result<()> {
    runtime::write_secret(&dir.join(MARK), &format!("{why}\n"))
}

/// Refuses a store that has the [`mark`].
pub(super) fn check_unmarked(dir: &Path) -> Result<(), Damaged> {
    let mark = dir.join(MARK);
    let Ok(why) = fs::read_to_string(&mark) else { return Ok(()) };

    let why = format!("{} (to use it anyway, remove {})", why.trim(), mark.display());
    Err(Damaged { file: dir.to_owned(), why })
}

/// Opens a store like [`open`], and replaces it if it is damaged. `blank` returns the keys of a member that
/// waits to join, or nothing if the other members are too few to admit it without its vote.
pub fn open_or_replace(
    data: &Path,
    name: &str,
    new_id: NodeId,
    newest: u16,
    blank: impl FnOnce() -> anyhow::Result<Option<Stored>>,
) -> anyhow::Result<Store> {
    let damage = match open(data, name, new_id, newest) {
        Err(e) if e.is::<Damaged>() => e,
        opened => return opened,
    };

    let failure = || format!("{damage:#}. It cannot be replaced");
    let Some(keys) = blank().with_context(failure)? else { return Err(damage) };
    let copy = replace(data, &keys, new_id).with_context(failure)?;

    tracing::error!("{damage:#}. It is kept as {}, and the other members refill a new one", copy.display());
    open(data, name, new_id, newest)
}

fn copies(data: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=COPIES_MAX).map(|n| data.join(format!("store.db.damaged-{n}")))
}

/// The number of replaced stores that the operator has not removed yet.
pub fn damaged_copies(data: &Path) -> usize {
    copies(data).filter(|copy| copy.exists()).count()
}

/// Returns the folder with the damaged files. A crash leaves the damaged store or the blank one.
fn replace(data: &Path, keys: &Stored, id: NodeId) -> anyhow::Result<PathBuf> {
    let Some(copy) = copies(data).find(|copy| !copy.exists()) else {
        bail!("{COPIES_MAX} stores were damaged here before. Check the disk, then remove store.db.damaged-*");
    };

    let blank = data.join("store.db.new");
    write_new(&blank, keys, id, false)?;

    let dir = data.join("store.db");
    fs::DirBuilder::new().mode(0o700).create(&copy)?;
    for name in [FIRST_FILE, LATER_FILE, MARK] {
        if dir.join(name).exists() {
            fs::hard_link(dir.join(name), copy.join(name))?;
        }
    }
    File::open(&copy)?.sync_all()?;
    File::open(data)?.sync_all()?;

    fs::rename(blank.join(FIRST_FILE), dir.join(FIRST_FILE))?;
    File::open(&dir)?.sync_all()?;

    for name in [MARK, LATER_FILE] {
        if dir.join(name).exists() {
            fs::remove_file(dir.join(name))?;
        }
    }
    File::open(&dir)?.sync_all()?;
    fs::remove_dir_all(&blank)?;
    Ok(copy)
}

/// Runs this program again if it has ended because its store is damaged, so that [`open_or_replace`] repairs
/// the store without a supervisor. Returns any other error.
pub fn restart_if_damaged(error: anyhow::Error) -> anyhow::Error {
    if !error.is::<NeedsRepair>() {
        return error;
    }

    let Ok(program) = std::env::current_exe() else { return error };
    let mut args = std::env::args_os();
    let name = args.next().unwrap_or_default();
    let failure = Command::new(program).arg0(name).args(args).exec();
    error.context(format!("cannot restart: {failure}"))
}
