//! A whole gateway on the simulation's cluster, without faults.

mod doors;
mod format;
mod iam;
mod inputs;
mod interruptions;
mod notifications;
mod objects;
mod policies;
mod records;
mod rig;
mod rights;
mod swift;
mod webhook;
mod websites;
