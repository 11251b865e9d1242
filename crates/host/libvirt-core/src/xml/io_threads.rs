//! [`IoThreads`]: the threads of QEMU that serve a domain's virtio disks, in place of its main loop.
//!
//! The number of queues is never named. From machine version 5.2 on, QEMU gives virtio disks and SCSI
//! controllers one queue for each vCPU, and keeps that number through migrations.
//!
//! A SCSI controller gets no thread. QEMU 7.2 would handle a guest's reset of a LUN there, although resetting
//! a device is safe only in the main loop.

use super::Element;

/// A busy thread takes a processor of the host that no flavor accounts for.
const THREADS_MAX: u32 = 4;

/// A domain's number of I/O threads. libvirt numbers them from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IoThreads(u32);

impl IoThreads {
    pub const NONE: IoThreads = IoThreads(0);

    /// The number does not depend on the disks, so that one that is plugged in later finds its thread.
    pub(super) fn for_vcpus(vcpus: u32) -> IoThreads {
        IoThreads(vcpus.clamp(1, THREADS_MAX))
    }

    /// Those that a domain has. One that release 0.4 has started has none.
    pub(super) fn of(domain: &Element) -> IoThreads {
        IoThreads(domain.child("iothreads").and_then(|count| count.text.parse().ok()).unwrap_or(0))
    }

    pub(super) fn element(self) -> Element {
        Element::text("iothreads", self.0)
    }

    /// The thread of a disk. `vda`, `vdb` and so on take the threads in turn.
    pub(super) fn of_disk(self, bus: &str, target: &str) -> Option<u32> {
        if bus != "virtio" {
            return None;
        }

        let index = target.as_bytes().last()?.checked_sub(b'a')?;
        Some(u32::from(index).checked_rem(self.0)? + 1)
    }
}
