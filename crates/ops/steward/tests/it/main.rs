//! What needs no cluster.

mod advice;
mod bundle;
