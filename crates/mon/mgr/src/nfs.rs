//! [`NfsCommands`]: `ceph nfs`, on the thread of the worker for volumes.

use command::{Answer, CommandRequest};
use fs_mount::with_file_system;
use nfs_core::commands::{self, FileSystems};
use rados::{Conf, Errno, Local};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Other changes wait meanwhile, such as the removal of an export.
const MDS_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct NfsCommands {
    conf: Conf,
    /// Changes run one at a time.
    turn: Mutex<()>,
}

struct Visible<'a> {
    conf: &'a Conf,
    names: &'a [String],
}

impl FileSystems for Visible<'_> {
    fn has(&self, name: &str) -> bool {
        self.names.iter().any(|visible| visible == name)
    }

    async fn check_dir(&self, name: &str, path: &str) -> Result<(), Errno> {
        let check = with_file_system(self.conf, name, async |fs| {
            if fs.resolve(path).await?.is_dir() { Ok(()) } else { Err(Errno::ENOTDIR) }
        });
        timeout(MDS_TIMEOUT, check).await.unwrap_or(Err(Errno::ETIMEDOUT))
    }
}

impl NfsCommands {
    pub fn new(conf: Conf) -> NfsCommands {
        NfsCommands { conf, turn: Mutex::new(()) }
    }

    /// The request names all file systems that its sender may know of.
    pub async fn run(&self, rados: &Local, request: &CommandRequest) -> Answer {
        let _turn = if commands::is_query(&request.prefix) { None } else { Some(self.turn.lock().await) };
        let visible =
            Visible { conf: &self.conf, names: request.file_systems.as_deref().unwrap_or_default() };
        commands::run(rados, &visible, request).await
    }
}
