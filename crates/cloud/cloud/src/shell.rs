//! [`Shell`]: carries out what the machine wants.

use crate::audit::AuditLog;
use crate::backup_relay::BackupRelay;
use crate::ceph::Ceph;
use crate::certificates::Certificates;
use crate::clusters::Clusters;
use crate::directory::Directories;
use crate::invitations::Invitations;
use crate::job_runner::JobRunner;
use crate::ownership::Ownership;
use crate::passwords::Workers;
use crate::requests::Requests;
use crate::transfers::Transfers;
use cloud_core::members::Membership;
use cloud_core::{ClientResponse, Cloud, CloudEffect, CloudEvent, Work, WorkResult};
use messages::Message;
use raft_group::Host;
use replica::{Event, QuorumInfo, SessionId};
use runtime::System;
use std::cell::Cell;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use types::Utime;

/// A member that has no leader for so long is cut off. An election takes one to two seconds.
const CUT_OFF: Duration = Duration::from_secs(5);

/// The longest time between two timer events.
const TIMER_MAX: Duration = Duration::from_secs(1);

/// The parts of a running member.
pub struct Shell {
    pub dir: PathBuf,
    pub requests: Rc<Requests>,
    workers: Workers,
    pub job_runner: Rc<JobRunner>,
    pub uploads: Transfers,
    pub downloads: Transfers,
    pub ownership: Rc<Ownership>,
    pub clusters: Clusters,
    pub directories: Rc<Directories>,
    pub backups: BackupRelay,
    pub invitations: Invitations,
    certificates: Certificates,
    pub audit: Rc<AuditLog>,
    /// The records of the members, as committed.
    pub membership: watch::Sender<Membership>,
    leader: watch::Sender<Option<String>>,
    /// The last leader that this member knows of is this member.
    led_last: Cell<bool>,
    started: Instant,
    last_timer: Cell<Instant>,
}

impl Shell {
    pub fn new(
        dir: PathBuf,
        requests: Rc<Requests>,
        workers: Workers,
        job_runner: Rc<JobRunner>,
        ownership: Rc<Ownership>,
        certificates: Certificates,
        audit: Rc<AuditLog>,
    ) -> Shell {
        let (uploads, downloads, leader, led_last) = Default::default();
        let membership = watch::Sender::new(requests.raft_group.machine().membership().clone());
        Shell {
            clusters: Clusters::new(ownership.ceph.clone(), requests.clone()),
            directories: Directories::new(requests.clone()),
            backups: BackupRelay::default(),
            invitations: Invitations::default(),
            dir,
            requests,
            workers,
            job_runner,
            uploads,
            downloads,
            ownership,
            certificates,
            audit,
            membership,
            leader,
            led_last,
            started: Instant::now(),
            last_timer: Cell::new(Instant::now()),
        }
    }

    /// The clusters below.
    pub fn ceph(&self) -> Rc<Ceph> {
        self.ownership.ceph.clone()
    }

    /// The listeners follow the committed settings of TLS.
    pub fn refresh_tls(&self) {
        if let Err(e) = self.certificates.refresh(&self.requests.raft_group.machine(), tls::now()) {
            tracing::error!("TLS: {e:#}");
        }
    }

    /// When [`Shell::timer`] is due.
    pub fn timer_at(&self) -> Instant {
        let latest = self.last_timer.get() + TIMER_MAX;
        let wait = self.requests.raft_group.machine().next_timer(System::now());
        wait.map_or(latest, |wait| latest.min(Instant::now() + wait))
    }

    /// Lets the machine do what is due about hosts.
    pub fn timer(&self) {
        self.last_timer.set(Instant::now());
        self.requests.event(CloudEvent::Timer(self.started.elapsed()));
    }

    /// Time passes.
    pub fn tick(&self) {
        let mut random = [0; 32];
        System::random(&mut random);
        self.requests.note_run();
        self.timer();
        self.requests.event(CloudEvent::Tick(random));
        // Plots have their history before anybody looks.
        self.clusters.all();
    }

    /// Refuses requests while this member is cut off from the others. Never ends.
    pub async fn watch_leader(&self) {
        let mut leader = self.leader.subscribe();
        loop {
            drop(leader.wait_for(Option::is_none).await);
            let is_late = timeout(CUT_OFF, leader.wait_for(Option::is_some)).await.is_err();
            // (One that is alone only waits for its disk.)
            if is_late && self.requests.raft_group.machine().view().in_log.len() != 1 {
                tracing::warn!("no leader for {CUT_OFF:?}: requests are refused until a majority is back");
                self.requests.set_cut_off(true);
                drop(leader.wait_for(Option::is_some).await);
                self.requests.set_cut_off(false);
            }
        }
    }
}

impl Host<Cloud> for Shell {
    fn now(&self) -> Utime {
        System::now()
    }

    // (Clients come by HTTP; no session of the machine is one of theirs.)
    fn send(&self, _: SessionId, _: Message) {}
    fn close(&self, _: SessionId) {}

    fn carry_out(&self, effect: CloudEffect) {
        match effect {
            CloudEffect::Answer(number, answer) => self.requests.answer(number, answer.into()),
            CloudEffect::Flow(number, answer, flow) => {
                self.requests.answer(number, ClientResponse { answer, flow: Some(flow) });
            }
            CloudEffect::Work(number, work @ (Work::Inventory { .. } | Work::Directory(_))) => {
                let ceph = self.ceph();
                let requests = self.requests.clone();
                runtime::spawn_local(async move {
                    let found = ceph.inventory(work).await.map_err(|fail| fail.why);
                    requests.event(CloudEvent::Done(number, WorkResult::Inventory(found)));
                });
            }
            CloudEffect::Work(number, Work::OpenId(provider, question)) => {
                let requests = self.requests.clone();
                runtime::spawn_local(async move {
                    let answer =
                        crate::openid::query(&provider, question).await.map_err(|e| format!("{e:#}"));
                    requests.event(CloudEvent::Done(number, WorkResult::OpenId(answer)));
                });
            }
            CloudEffect::Work(number, Work::Ldap(login)) => {
                let directories = self.directories.clone();
                let requests = self.requests.clone();
                runtime::spawn_local(async move {
                    let verdict = directories.log_in(login).await;
                    requests.event(CloudEvent::Done(number, WorkResult::Ldap(verdict)));
                });
            }
            CloudEffect::Work(number, work) => self.workers.submit(number, work),
            CloudEffect::Job(turn) => self.job_runner.turn(turn),
            CloudEffect::Audit(line) => self.audit.write(&line),
            CloudEffect::Resume => {
                let raft_group = self.requests.raft_group.clone();
                runtime::spawn_local(async move { raft_group.event(Event::Own(CloudEvent::Resume)) });
            }
            CloudEffect::Membership(membership) => drop(self.membership.send_replace(membership)),
        }
    }

    fn quorum_changed(&self, info: &QuorumInfo) {
        if self.leader.send_replace(info.leader.clone()) != info.leader {
            tracing::info!("the leader is {}", info.leader.as_deref().unwrap_or("nobody"));
        }

        if info.leads {
            self.led_last.set(true);
            self.job_runner.sweep_soon();
        } else if info
            .leader
            .as_ref()
            .is_some_and(|l| *l != self.requests.raft_group.machine().view().own.name)
            && self.led_last.replace(false)
        {
            // The new leader blocklists them. Later transfers shall not find that out by failing.
            self.ownership.ceph.replace_clients();
        }
    }
}
