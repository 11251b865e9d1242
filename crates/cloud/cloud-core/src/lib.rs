//! The cloud as a replicated state machine: OpenStack's APIs, from a request to its answer.
//!
//! Ring 2. [`Cloud`] is a [`replica::Machine`]. It takes requests as values (`http-core`), reads and changes
//! the tables of all services ([`State`]), and proposes each change together with its answer. Program `cloud`
//! is its shell. Not here, on purpose: sockets, threads, clocks and random number generators.
//!
//! **A service is a crate** with its rules, its routes and their handlers. It may depend only on earlier
//! ones: [`identity`], [`image`], [`volume`], [`network`], `cloud_secret`, `cloud_balancer`, [`compute`],
//! [`placement`]. To add one:
//! 1. its `Service` goes into [`service::SERVICES`], its tables into `cloud-state`;
//! 2. a handler reads or changes the whole state. Records of another service are read and changed by that
//!    service's functions, in the same change, so both are committed or neither is;
//! 3. ids, secrets and times come from [`cloud_state::Ctx`];
//! 4. work outside of the state (in RBD, at a host) is wanted by a record's state, and scheduled by [`jobs`];
//! 5. a handler that has nothing new to tell waits for a change of some topics ([`cloud_state::Halt::Wait`]).

pub mod audit;
mod conditions;
pub mod fuzz;
pub mod jobs;
mod limits;
mod machine;
pub mod members;
pub mod metrics;
pub mod service;
mod waiters;
mod waiting;
mod wire;

pub use cloud_state::{Ceph, HostFailure, Options, Password, State, Timestamp, Work, WorkResult, storage};
pub use machine::{Cloud, CloudEffect, CloudEvent};
pub use wire::{ClientResponse, Edge, ForwardedRequest, ForwardedResponse};
pub use {
    cloud_compute as compute, cloud_identity as identity, cloud_image as image, cloud_import as import,
    cloud_network as network, cloud_placement as placement, cloud_volume as volume,
};
