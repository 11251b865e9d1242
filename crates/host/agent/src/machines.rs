//! [`Machines`]: the hypervisor of this host, libvirt or the one for tests.

use libvirt::core::{Fake, Hypervisor, Manner, Order, Report, Temper, Ticket};
use libvirt::{Address, Libvirt};
use runtime::System;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Nova's patience with guests, in shorter steps: a guest that still boots misses the first requests.
pub fn manner() -> Manner {
    Manner { ask_again: Duration::from_secs(10), asks: 16, ..Manner::default() }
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
