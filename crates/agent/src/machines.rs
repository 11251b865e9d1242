//! [`Machines`]: the hypervisor of this host, libvirt or the one for tests.

use libvirt::Libvirt;
use libvirt::core::{Fake, Hypervisor, Manner, Order, Report, Temper, Ticket};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// See the module's documentation.
pub enum Machines {
    Libvirt(Libvirt),
    /// With the moment from which it counts its time.
    Fake(Box<Fake>, Instant),
}

impl Machines {
    pub fn fake(seed: u64) -> Machines {
        Machines::Fake(Box::new(Fake::new(seed, Temper::GOOD, Manner::default())), Instant::now())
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
