//! Whose rights the work on a folder has. All functions block.
//!
//! A store's files are for their owner alone, and an NFS server by default gives root the rights of nobody.
//! So root works as the store's owner, who can then read all that root writes.

use crate::folder::{make_folder, unless_missing};
use crate::repository::{CONFIG, KEYS};
use anyhow::{Context, ensure};
use rustix::fs::{Access, access};
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;
use std::process::Command;

/// A user of this machine.
pub struct User {
    uid: u32,
    /// The primary one is the first.
    groups: Vec<u32>,
}

impl User {
    /// Asks `id`, which also knows the users and groups of a directory service.
    pub fn named(name: &str) -> anyhow::Result<User> {
        let numbers = |flag: &str| {
            let output = Command::new("id").args([flag, name]).output().context("cannot run id")?;
            let text = String::from_utf8_lossy(&output.stdout);
            let numbers = text.split_whitespace().map(str::parse).collect::<Result<Vec<u32>, _>>()?;
            ensure!(!numbers.is_empty(), "this machine has no user {name}");
            Ok(numbers)
        };
        Ok(User { uid: numbers("-u")?[0], groups: numbers("-G")? })
    }

    /// True if this process runs as this user, or as root.
    pub fn can_be_assumed(&self) -> bool {
        geteuid().is_root() || geteuid().as_raw() == self.uid
    }

    /// Does work with this user's rights. Linux keeps those for each thread, and this one ends afterwards.
    fn run<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        if geteuid().as_raw() == self.uid {
            return work();
        }

        let groups = Vec::from_iter(self.groups.iter().map(|gid| Gid::from_raw(*gid)));
        let switch_and_work = || {
            let switched = set_thread_groups(&groups)
                .and_then(|()| set_thread_gid(groups[0]))
                .and_then(|()| set_thread_uid(Uid::from_raw(self.uid)));
            switched.map_err(|errno| io::Error::new(ErrorKind::PermissionDenied, io::Error::from(errno)))?;
            work()
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().spawn_scoped(scope, switch_and_work)?;
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Makes this user the owner of a new store in a folder. Of a store that exists it only checks that the
    /// user can open it.
    pub fn claim_folder(&self, root: &Path) -> io::Result<()> {
        let has_repository = || Ok(unless_missing(File::open(root.join(CONFIG)))?.is_some());
        if self.run(has_repository).unwrap_or(false) {
            return Ok(());
        }

        // On a local disk the parent may be root's alone.
        if is_denied(&self.run(|| make_folder(root))) && !root.exists() {
            make_folder(root)?;
            chown(root, Some(self.uid), Some(self.groups[0]))?;
        }

        self.run(|| {
            has_repository()?;
            access(root, Access::WRITE_OK)?;
            make_folder(&root.join(KEYS))
        })
    }
}

fn is_denied<T>(result: &io::Result<T>) -> bool {
    result.as_ref().is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}

/// Does work on the store in this folder: as its owner if this process is root's. The work can be repeated.
///
/// The folder of the keys tells the owner, since the store's own may be a mount point of root's. Where that
/// is missing or closed to root, the nearest folder above it does.
pub(crate) fn as_owner<T: Send>(root: &Path, work: impl Fn() -> io::Result<T> + Sync) -> io::Result<T> {
    if !geteuid().is_root() {
        return work();
    }

    let found = root.join(KEYS).ancestors().find_map(|path| path.metadata().ok());
    let Some(found) = found.filter(|found| found.uid() != 0) else { return work() };
    let done = User { uid: found.uid(), groups: vec![found.gid()] }.run(&work);

    // A copy of a store may lie where its owner cannot go.
    if is_denied(&done) { work() } else { done }
}
