//! A whole gateway on the simulation's cluster, without faults; and a sample of its runs with them.

mod costs;
mod deleted_projects;
mod doors;
mod faulty_gateway;
mod format;
mod iam;
mod inputs;
mod interruptions;
mod limits;
mod master_key;
mod notifications;
mod objects;
mod policies;
mod proxies;
mod records;
mod responses;
mod rig;
mod rights;
mod runs;
mod swift;
mod webhook;
mod websites;
