//! [`Libvirt`]: the virtual machines of a host, by the socket of libvirt's daemon.
//!
//! Ring 3. All that decides is in `libvirt-core`; here are the socket, the clock and a task that holds both.
//! It connects again whenever the connection breaks. Machines run on without it, and without the daemon.
//!
//! [`Client`] makes single calls on the same connection, for what no command does.

mod address;
mod shell;

pub use address::{Address, BadAddress};
pub use libvirt_core as core;

use libvirt_core::calls::Procedure;
use libvirt_core::frame::Request;
use libvirt_core::{Fault, Hypervisor, JobTimeouts, Report, Ticket, VirtCommand, xdr};
use shell::{Shell, ShellMessage};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Commands and calls that the task has not taken yet.
const MESSAGES_MAX: usize = 1024;
/// Reports that nobody has read.
const REPORTS_MAX: usize = 1024;

#[derive(Debug)]
pub struct Libvirt {
    messages: mpsc::Sender<ShellMessage>,
    reports: mpsc::Receiver<Report>,
    /// Answers to commands that the task could not take.
    refused: VecDeque<Report>,
}

impl Libvirt {
    /// Starts the task on the current tokio runtime. It ends with this value and the last [`Client`].
    pub fn start(address: Address, timeouts: JobTimeouts) -> Libvirt {
        let (messages, receiver) = mpsc::channel(MESSAGES_MAX);
        let (report_sender, reports) = mpsc::channel(REPORTS_MAX);
        tokio::spawn(Shell::new(address, timeouts, receiver, report_sender).run());
        Libvirt { messages, reports, refused: VecDeque::new() }
    }

    /// Makes single calls.
    pub fn client(&self) -> Client {
        Client(self.messages.clone())
    }

    /// Waits for the next report.
    pub async fn next(&mut self) -> Report {
        if let Some(report) = self.refused.pop_front() {
            return report;
        }

        match self.reports.recv().await {
            Some(report) => report,
            // (The task ends only after us, or with its runtime.)
            None => std::future::pending().await,
        }
    }
}

/// The task has a clock of its own, so `now` does not matter here. [`Libvirt::next`] waits for what
/// [`Hypervisor::poll`] only looks for.
impl Hypervisor for Libvirt {
    fn submit(&mut self, _: Duration, ticket: Ticket, command: VirtCommand) {
        if self.messages.try_send(ShellMessage::Command(ticket, command)).is_err() {
            self.refused.push_back(Report::Done(ticket, Err(Fault::Late)));
        }
    }

    fn poll(&mut self, _: Duration) -> Option<Report> {
        self.refused.pop_front().or_else(|| self.reports.try_recv().ok())
    }

    fn wake_at(&self) -> Option<Duration> {
        None
    }
}

/// Makes single calls. Cloning clones the handle.
#[derive(Clone, Debug)]
pub struct Client(mpsc::Sender<ShellMessage>);

impl Client {
    /// Makes a call, as soon as there is a connection, and waits for its answer.
    pub async fn call<P: Procedure>(&self, call: P, limit: Duration) -> Result<P::Answer, Fault> {
        let (answer, answered) = oneshot::channel();
        let request = Request::of(&call);
        drop(call);
        self.0.send(ShellMessage::Call(request, limit, answer)).await.map_err(|_| Fault::Lost)?;
        let answer = answered.await.map_err(|_| Fault::Lost)??;
        Ok(xdr::decode(&answer)?)
    }
}
