//! [`Machines`]: the hypervisor of this host, libvirt or the one for tests.

use libvirt::core::{Fake, Hypervisor, Manner, Order, Report, Temper, Ticket};
use libvirt::{Address, Libvirt};
use runtime::System;
use std::fs::File;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

/// Nova's patience with guests, in shorter steps: a guest that still boots misses the first requests.
pub fn manner() -> Manner {
    Manner { ask_again: Duration::from_secs(10), asks: 16, ..Manner::default() }
}

/// The console log of a fake guest. Clients' tests ask for its last ten lines.
pub fn fake_console(server: Uuid) -> String {
    (1..=16)
        .map(|line| format!("[{line:2}] Server {server} is on a fake hypervisor. No guest runs.\n"))
        .collect()
}

/// libvirt syncs a guest's saved memory, but neither the header that completes the file, nor its removal.
pub fn sync_saved_memory(folder: &Path) -> std::io::Result<()> {
    for entry in folder.read_dir()? {
        // Another guest's file may have gone meanwhile, or be written just now.
        let Ok(mut file) = File::open(entry?.path()) else { continue };
        let mut magic = [0; 16];
        if std::io::Read::read_exact(&mut file, &mut magic).is_ok() && magic == *b"LibvirtQemudSave" {
            file.sync_all()?;
        }
    }
    File::open(folder)?.sync_all()
}

/// See the module's documentation.
pub enum Machines {
    Libvirt(Libvirt),
    /// With the moment from which it counts its time.
    Fake(Box<Fake>, Instant),
}

impl Machines {
    pub fn libvirt(address: Address) -> Machines {
        Machines::Libvirt(Libvirt::start(address, manner()))
    }
    pub fn fake() -> Machines {
        Machines::Fake(Box::new(Fake::new(System::random_u64(), Temper::GOOD, manner())), Instant::now())
    }
    pub fn ask(&mut self, ticket: Ticket, order: Order) {
        match self {
            Machines::Libvirt(l) => l.ask(Duration::ZERO, ticket, order),
            Machines::Fake(f, since) => f.ask(since.elapsed(), ticket, order),
        }
    }
    /// Waits for the next report. It can be dropped and called again.
    pub async fn next(&mut self) -> Report {
        match self {
            Machines::Libvirt(l) => l.next().await,
            Machines::Fake(f, since) => loop {
                if let Some(report) = f.poll(since.elapsed()) {
                    return report;
                }
                match f.wake_at() {
                    Some(at) => sleep_until(*since + at).await,
                    None => std::future::pending().await,
                }
            },
        }
    }
}
