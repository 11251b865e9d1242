//! [`Job`]: work outside of the state that a record wants: in RBD, say.
//!
//! A record that is not as it should be says so by its state. Its service gives the order that leads on
//! ([`crate::Service::jobs`]), and takes the result into the tables ([`crate::Service::finished`]). Nothing
//! of the list is replicated: the next leader finds the same records, and orders the same. So each order can
//! be carried out twice.

use crate::{compute, image, volume};
use std::collections::BTreeMap;
use std::time::Duration;

/// An order. Each service has a kind of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Of compute: disks that go with servers.
    Disks(compute::DiskOrder),
    /// Of compute: the fence of a host.
    Fence(compute::FenceOrder),
    /// Of the image service.
    Image(image::Order),
    /// Of the volume service.
    Volume(volume::Order),
}

/// The result of an order that was carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// There is nothing to say of it.
    Done,
    /// A file was stored; this is in it.
    Stored(image::Content),
    /// Nothing is wrong, and there is nothing to tell yet. The same is wanted again after this time.
    Later(Duration),
    /// It did not work. The reason is for the record, where users see it; `again` when it can come right by
    /// itself.
    Failed {
        /// The reason, as a sentence.
        why: String,
        /// The same order may work later.
        again: bool,
    },
}

/// An order, with the record that wants it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The record that wants it: `volume/<id>`. It has one order at a time.
    pub key: String,
    /// The order.
    pub order: Order,
}

/// The orders that a service's records want.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobUpdate {
    /// These, and no others.
    All(Vec<Job>),
    /// News under these keys; the other orders stay.
    Only(BTreeMap<String, Option<Order>>),
}

impl JobUpdate {
    /// All orders stay.
    pub const NONE: JobUpdate = JobUpdate::Only(BTreeMap::new());
}
