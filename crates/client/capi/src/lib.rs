//! The C functions of stock's `librados` and `librbd`, over our own client: stock programs use it in stock's
//! place.
//!
//! Ring 4. `cargo xtask client-lib` links the shared library. Names, arguments and results are those of
//! `librados.h` and `librbd.h` (16.2); each function does what is said there. So they have no description of
//! their own, only remarks where something is not evident.
//!
//! - `ffi` turns pointers into Rust's types and results into numbers. All `unsafe` code is there.
//! - `completion` has what asynchronous calls share, and `finisher` the threads that call programs back.
//! - `rados` and `rbd` have the functions, a file for each topic of the headers.
//!
//! A call that blocks waits for the client's thread (`rados::Cluster`), which never waits for a program. So a
//! program may block in its callbacks: they run on a finisher.

// The functions have the arguments that they have.
#![allow(clippy::too_many_arguments)]

mod completion;
mod ffi;
mod finisher;
mod rados;
mod rbd;
