//! The daemon's calls for the copy of a disk. No byte travels: a copy only takes its time.

use super::{Act, Daemon, answer, devices, parse, refuse};
use crate::calls::{ABORT_PIVOT, AbortBlockJob, BlockCopy, BlockJob, MonitorCommand, Procedure};
use crate::event::Event;
use crate::frame::Request;
use crate::refusal::{ErrorNumber, Refusal};
use crate::xml::{Element, ObservedDevice, ObservedDomain};
use bytes::Bytes;
use uuid::Uuid;

const SLICES: u64 = 4;
const SLICE_BYTES: u64 = 64 << 20;
/// libvirt's number for this kind of job, and those for its states in events.
const COPY: i32 = 2;
const COMPLETED: i32 = 0;
const FAILED: i32 = 1;
const CANCELLED: i32 = 2;
const READY: i32 = 3;

/// A block job in QEMU.
#[derive(Clone, Debug)]
pub(super) struct BlockCopyJob {
    to: Element,
    slices: u64,
    /// It was asked to end: with a pivot, or without.
    pivots: Option<bool>,
}

impl BlockCopyJob {
    /// As libvirt shows it in the disk's description.
    fn mirror(&self) -> Element {
        let mirror = Element::new("mirror").with("job", "copy").holding(self.to.child("source").cloned());
        match self.pivots {
            Some(pivots) => mirror.with("ready", if pivots { "pivot" } else { "abort" }),
            None if self.slices == SLICES => mirror.with("ready", "yes"),
            None => mirror,
        }
    }
}

fn disk<'a>(domain: &'a mut Element, target: &str) -> Option<&'a mut Element> {
    devices(domain)?.iter_mut().find(|d| d.name == "disk" && d.inside("target", "dev") == Some(target))
}

fn source(disk: &Element) -> String {
    ObservedDevice::of(disk).map(|disk| disk.source).unwrap_or_default()
}

fn replace_source(disk: &mut Element, to: &Element) {
    let is_source = |child: &Element| matches!(child.name.as_str(), "source" | "auth");
    disk.children.retain(|child| !is_source(child));
    disk.children.extend(to.children.iter().filter(|child| is_source(child)).cloned());
}

impl Daemon {
    /// The calls that it does not know go on to those of migration.
    pub(super) fn handle_block_copy(&mut self, request: &Request) -> Result<Bytes, Refusal> {
        match request.procedure().1 {
            BlockCopy::NUMBER => answer(request, |call: BlockCopy| {
                let uuid = call.domain.uuid;
                let to = parse(&call.xml)?;
                self.source(uuid, call.disk.clone())?;
                self.check_secret(&to)?;

                let live = self.idle(uuid)?;
                if live.copies.contains_key(&call.disk) {
                    return refuse(ErrorNumber::BLOCK_COPY_ACTIVE, "disk already in active block job");
                }

                live.copies.insert(call.disk.clone(), BlockCopyJob { to, slices: 0, pivots: None });
                self.show_mirror(uuid, &call.disk);
                self.acts.push(Act::Copy(uuid, call.disk));
                Ok(())
            }),
            BlockJob::NUMBER => answer(request, |call: BlockJob| {
                Ok(match self.live(call.domain.uuid)?.copies.get(&call.disk) {
                    Some(job) => ((1, COPY), (0, (job.slices * SLICE_BYTES, SLICES * SLICE_BYTES))),
                    None => Default::default(),
                })
            }),
            AbortBlockJob::NUMBER => answer(request, |call: AbortBlockJob| {
                let uuid = call.domain.uuid;
                let pivots = call.flags & ABORT_PIVOT != 0;
                let Some(job) = self.live(uuid)?.copies.get_mut(&call.disk) else {
                    return refuse(ErrorNumber::INVALID_ARG, "disk does not have an active block job");
                };
                if job.pivots.is_some() {
                    return refuse(ErrorNumber::OPERATION_INVALID, "block job is already being ended");
                }
                if pivots && job.slices < SLICES {
                    return refuse(ErrorNumber::BLOCK_COPY_ACTIVE, "block job not ready for pivot yet");
                }

                job.pivots = Some(pivots);
                self.show_mirror(uuid, &call.disk);
                self.acts.push(Act::Copy(uuid, call.disk));
                Ok(())
            }),
            MonitorCommand::NUMBER if request.procedure().0 == MonitorCommand::PROGRAM => {
                answer(request, |call: MonitorCommand| Ok(self.live(call.domain.uuid)?.images().join(" ")))
            }
            _ => self.handle_migration(request),
        }
    }

    fn show_mirror(&mut self, uuid: Uuid, target: &str) {
        let Ok(live) = self.live(uuid) else { return };
        let mirror = live.copies.get(target).map(BlockCopyJob::mirror);
        if let Some(disk) = disk(&mut live.xml, target) {
            disk.children.retain(|child| child.name != "mirror");
            disk.children.extend(mirror);
        }
    }

    fn job_changed(&mut self, uuid: Uuid, target: &str, status: i32) {
        self.show_mirror(uuid, target);
        if let Ok(domain) = self.by_uuid(uuid) {
            self.events.push(Event::BlockJob(domain, target.to_owned(), COPY, status));
        }
    }

    /// Copies a slice, or ends a job that was asked to.
    pub(super) fn copy_slice(&mut self, uuid: Uuid, target: &str) {
        let Some(job) = self.live(uuid).ok().and_then(|live| live.copies.get_mut(target)) else { return };
        match job.pivots {
            Some(true) => self.pivot(uuid, target, true),
            Some(false) => self.end_copy(uuid, target, CANCELLED),
            None if job.slices == SLICES => {}
            None => {
                job.slices += 1;
                if job.slices == SLICES {
                    return self.job_changed(uuid, target, READY);
                }
                self.acts.push(Act::Copy(uuid, target.to_owned()));
            }
        }
    }

    fn end_copy(&mut self, uuid: Uuid, target: &str, status: i32) {
        if let Ok(live) = self.live(uuid) {
            live.copies.remove(target);
            self.job_changed(uuid, target, status);
        }
    }

    /// QEMU switches. If libvirt `knows` that, it changes the definition as well.
    fn pivot(&mut self, uuid: Uuid, target: &str, knows: bool) {
        let Some(guest) = self.guests.get_mut(&uuid) else { return };
        let Some(live) = &mut guest.live else { return };
        let (Some(job), Some(running)) = (live.copies.get(target), disk(&mut live.xml, target)) else {
            return;
        };
        let from = source(running);
        let to = source(&job.to);

        if knows {
            replace_source(running, &job.to);
            let defined = guest.defined.as_mut().and_then(|xml| disk(xml, target));
            defined.filter(|d| source(d) == from).into_iter().for_each(|d| replace_source(d, &job.to));
        } else {
            live.unknown_pivots.insert(from.clone(), to.clone());
        }

        self.pivots.push((from, to));
        self.end_copy(uuid, target, if knows { COMPLETED } else { CANCELLED });
    }

    fn copies(&self, is_wanted: impl Fn(&BlockCopyJob) -> bool) -> Vec<(Uuid, String)> {
        let running = self.guests.iter().filter_map(|(uuid, guest)| Some((*uuid, guest.live.as_ref()?)));
        let jobs = running.flat_map(|(uuid, live)| live.copies.iter().map(move |job| (uuid, job)));
        jobs.filter(|(_, (_, job))| is_wanted(job))
            .map(|(uuid, (target, _))| (uuid, target.clone()))
            .collect()
    }

    /// The daemon dies before it has saved that it asked for these pivots.
    pub(in crate::fake) fn forget_pivots(&mut self) {
        for (uuid, target) in self.copies(|job| job.pivots == Some(true)) {
            self.pivot(uuid, &target, false);
        }
    }

    /// The targets of all copies refuse a write.
    pub(in crate::fake) fn fail_copies(&mut self) {
        for (uuid, target) in self.copies(|_| true) {
            self.end_copy(uuid, &target, FAILED);
        }
    }
}

impl super::Live {
    /// The users that its disks name.
    pub(super) fn logins(&self) -> Vec<String> {
        let login = |disk: &Element| Some(disk.child("auth")?.attribute("username")?.to_owned());
        ObservedDomain::of(&self.xml).devices.iter().filter_map(|device| login(&device.element)).collect()
    }

    /// The images that QEMU really has as disks.
    pub(super) fn images(&self) -> Vec<String> {
        let disks = ObservedDomain::of(&self.xml).devices.into_iter().filter(|d| d.element.name == "disk");
        let disks = disks.filter(|d| !d.source.is_empty());
        disks.map(|d| self.unknown_pivots.get(&d.source).cloned().unwrap_or(d.source)).collect()
    }
}
