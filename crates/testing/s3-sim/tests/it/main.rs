//! A whole gateway on the simulation's cluster, without faults.

mod format;
mod objects;
mod rig;
mod rights;
