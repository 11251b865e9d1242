//! [`HypervisorDriver`]: the hypervisor of this host, libvirt or the one for tests.

use libvirt::core::{Fake, FaultProfile, Hypervisor, JobTimeouts, Report, Ticket, VirtCommand};
use libvirt::{Address, Libvirt};
use runtime::System;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

/// Nova's timeouts for guests, in shorter steps: a guest that still boots misses the first requests.
pub fn timeouts() -> JobTimeouts {
    JobTimeouts { retry_interval: Duration::from_secs(10), max_attempts: 16, ..JobTimeouts::default() }
}

/// The console log of a fake guest. Clients' tests ask for its last ten lines.
pub fn fake_console(server: Uuid) -> String {
    (1..=16)
        .map(|line| format!("[{line:2}] Server {server} is on a fake hypervisor. No guest runs.\n"))
        .collect()
}

pub enum HypervisorDriver {
    Libvirt(Libvirt),
    /// With the moment from which it counts its time.
    Fake(Box<Fake>, Instant),
}

impl HypervisorDriver {
    pub fn libvirt(address: Address) -> HypervisorDriver {
        HypervisorDriver::Libvirt(Libvirt::start(address, timeouts()))
    }

    pub fn fake() -> HypervisorDriver {
        HypervisorDriver::Fake(
            Box::new(Fake::new(System::random_u64(), FaultProfile::GOOD, timeouts())),
            Instant::now(),
        )
    }

    pub fn submit(&mut self, ticket: Ticket, command: VirtCommand) {
        match self {
            HypervisorDriver::Libvirt(l) => l.submit(Duration::ZERO, ticket, command),
            HypervisorDriver::Fake(f, since) => f.submit(since.elapsed(), ticket, command),
        }
    }

    /// Waits for the next report. It can be dropped and called again.
    pub async fn next(&mut self) -> Report {
        match self {
            HypervisorDriver::Libvirt(l) => l.next().await,
            HypervisorDriver::Fake(f, since) => loop {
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
