//! Tests of the parts of `mds` that need no cluster.

mod clock;
mod options;
