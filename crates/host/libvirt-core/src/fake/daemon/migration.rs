//! The daemon's calls for live migration. No memory travels: a copy only takes its time.

use super::{Act, Daemon, Guest, Live, answer, parse, refuse};
use crate::calls::{
    AbortJob, IsPersistent, JobStatistics, MIGRATE_LIVE, MIGRATE_PAUSED, MigrateBegin, MigrateConfirm,
    MigrateFinish, MigratePerform, MigratePrepare, MigrationDowntime, Procedure,
};
use crate::event::{Lifecycle, ShutoffReason};
use crate::frame::Request;
use crate::refusal::{ErrorNumber, Refusal};
use crate::values::{DomainRef, Param, Value};
use crate::xdr;
use bytes::Bytes;
use std::time::Duration;
use uuid::Uuid;

/// A running guest sends [`SLICE_BYTES`] in this time. A paused one sends all that is left.
pub(in crate::fake) const SLICE_TIME: Duration = Duration::from_millis(250);
const SLICE_BYTES: u64 = 64 << 20;
const COOKIE: &str = "<qemu-migration/>";

/// libvirt's job on a domain that migrates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Job {
    /// It waits for Finish.
    Incoming,
    Sending {
        sent: u64,
        was_paused: bool,
    },
    /// It waits for Confirm.
    Sent {
        was_paused: bool,
    },
}

fn text<'a>(params: &'a [Param], field: &str) -> &'a str {
    match params.iter().find(|p| p.field == field) {
        Some(Param { value: Value::Text(text), .. }) => text,
        _ => "",
    }
}

fn memory_bytes(live: &Live) -> u64 {
    live.xml.child("memory").and_then(|kib| kib.text.parse::<u64>().ok()).unwrap_or(0).saturating_mul(1024)
}

impl Daemon {
    /// Perform is answered later, through [`Daemon::performed`], unless it is refused at once.
    pub(super) fn handle_migration(&mut self, request: &Request) -> Result<Bytes, Refusal> {
        match request.procedure().1 {
            IsPersistent::NUMBER => answer(request, |call: IsPersistent| {
                self.by_uuid(call.domain.uuid)?;
                Ok(self.guests[&call.domain.uuid].defined.is_some().into())
            }),
            MigrateBegin::NUMBER => answer(request, |call: MigrateBegin| {
                let live = self.idle(call.domain.uuid)?;
                if !live.copies.is_empty() {
                    return refuse(ErrorNumber::OPERATION_INVALID, "domain has active block job");
                }
                Ok((COOKIE.to_owned(), live.xml.to_xml()))
            }),
            MigratePrepare::NUMBER => answer(request, |call: MigratePrepare| {
                self.prepare(text(&call.params, "destination_xml"))?;
                Ok((COOKIE.to_owned(), None))
            }),
            MigratePerform::NUMBER => answer(request, |call: MigratePerform| {
                let live = self.idle(call.domain.uuid)?;
                live.job = Some(Job::Sending { sent: 0, was_paused: live.is_paused });
                if call.flags & MIGRATE_LIVE == 0 {
                    self.halt(call.domain.uuid, true)?;
                }
                self.acts.push(Act::Send(call.domain.uuid));
                Ok(String::new())
            }),
            MigrateFinish::NUMBER => answer(request, |call: MigrateFinish| {
                let domain = self.persist(text(&call.params, "destination_name"))?;
                self.halt(domain.uuid, call.flags & MIGRATE_PAUSED != 0)?;
                Ok((domain, COOKIE.to_owned()))
            }),
            MigrateConfirm::NUMBER => answer(request, |call: MigrateConfirm| {
                let live = self.live(call.domain.uuid)?;
                let Some(Job::Sent { was_paused }) = live.job else {
                    return refuse(ErrorNumber::OPERATION_INVALID, "domain is not being migrated");
                };

                live.job = None;
                if call.cancelled != 0 {
                    return self.halt(call.domain.uuid, was_paused);
                }
                self.end(call.domain.uuid, ShutoffReason::Other);
                Ok(())
            }),
            AbortJob::NUMBER => answer(request, |call: AbortJob| match self.cancel(call.domain.uuid) {
                true => Ok(()),
                false => refuse(ErrorNumber::OPERATION_INVALID, "no job is active on the domain"),
            }),
            MigrationDowntime::NUMBER => {
                answer(request, |call: MigrationDowntime| self.live(call.domain.uuid).map(drop))
            }
            JobStatistics::NUMBER => answer(request, |call: JobStatistics| {
                let live = self.live(call.domain.uuid)?;
                let Some(Job::Sending { sent, .. }) = live.job else { return Ok((0, Vec::new())) };
                let total = memory_bytes(live);
                let counts =
                    [("total", total), ("processed", sent), ("remaining", total - sent), ("iteration", 1)];
                let param = |(name, n)| Param { field: format!("memory_{name}"), value: Value::Ulong(n) };
                Ok((2, counts.map(param).into()))
            }),
            _ => refuse(ErrorNumber::NO_SUPPORT, "this function is not supported by the connection driver"),
        }
    }

    /// A domain that runs, and has no job.
    pub(super) fn idle(&mut self, uuid: Uuid) -> Result<&mut Live, Refusal> {
        match self.live(uuid)? {
            live if live.job.is_none() => Ok(live),
            _ => refuse(ErrorNumber::OPERATION_TIMEOUT, "cannot acquire state change lock"),
        }
    }

    fn prepare(&mut self, xml: &str) -> Result<(), Refusal> {
        let xml = parse(xml)?;
        let (name, uuid) = super::identity(&xml)?;
        if self.live(uuid).is_ok() {
            return refuse(ErrorNumber::OPERATION_INVALID, "domain is already active");
        }

        self.started += 1;
        let live =
            Live { id: self.started, xml, is_paused: true, job: Some(Job::Incoming), ..Live::default() };
        self.guests.entry(uuid).or_insert(Guest { name, defined: None, live: None }).live = Some(live);
        self.push_event(uuid, Lifecycle::Started);
        Ok(())
    }

    /// The first half of Finish.
    fn persist(&mut self, name: &str) -> Result<DomainRef, Refusal> {
        let found = self.guests.iter_mut().find(|(_, guest)| guest.name == name);
        let Some((&uuid, Guest { defined, live: Some(live @ Live { job: Some(Job::Incoming), .. }), .. })) =
            found
        else {
            return refuse(
                ErrorNumber::NO_DOMAIN,
                &format!("no incoming domain with matching name '{name}'"),
            );
        };
        (*defined, live.job) = (Some(live.xml.clone()), None);
        self.by_uuid(uuid)
    }

    /// The daemon dies within a Finish. Its successor keeps only a guest that runs.
    pub(in crate::fake) fn break_off_finish(&mut self, request: &Request) {
        let call = xdr::decode::<MigrateFinish>(request.arguments()).ok();
        if let Some(Ok(domain)) = call.map(|call| self.persist(text(&call.params, "destination_name"))) {
            self.end(domain.uuid, ShutoffReason::Other);
        }
    }

    /// Sends a slice of the memory.
    pub(super) fn send(&mut self, uuid: Uuid) {
        let Ok(live) = self.live(uuid) else { return };
        let Some(Job::Sending { sent, was_paused }) = live.job else { return };
        if !live.is_paused && sent + SLICE_BYTES < memory_bytes(live) {
            live.job = Some(Job::Sending { sent: sent + SLICE_BYTES, was_paused });
            return self.acts.push(Act::Send(uuid));
        }

        (live.job, live.is_paused) = (Some(Job::Sent { was_paused }), true);
        self.push_event(uuid, Lifecycle::Suspended);
        self.performed.push((uuid, Ok(Bytes::copy_from_slice(&xdr::encode(&COOKIE.to_owned())))));
    }

    /// Makes a running Perform fail. False if there is none.
    pub(super) fn cancel(&mut self, uuid: Uuid) -> bool {
        let Ok(live) = self.live(uuid) else { return false };
        let Some(Job::Sending { was_paused, .. }) = live.job else { return false };
        live.job = None;
        if live.is_paused != was_paused {
            drop(self.halt(uuid, was_paused));
        }

        self.performed.push((uuid, refuse(ErrorNumber::OPERATION_ABORTED, "migration out: canceled")));
        true
    }

    /// The caller's connection has closed. A copy that `was_complete` has paused its guest already.
    pub(in crate::fake) fn disconnect(&mut self, was_complete: bool) {
        for uuid in Vec::from_iter(self.guests.keys().copied()) {
            let Ok(live) = self.live(uuid) else { continue };
            match live.job {
                Some(Job::Incoming) => self.end(uuid, ShutoffReason::Other),
                Some(Job::Sending { .. }) if !was_complete => drop(self.cancel(uuid)),
                Some(_) => (live.job, live.is_paused) = (None, true),
                None => {}
            }
        }
    }
}
