//! Tests of the parts of `hostnet` that need no cluster.

mod probes;
mod resolver;
mod saved;
mod virtual_ip;
