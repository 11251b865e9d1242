//! [`instantiate`]: the large operations on images are compiled once for a host, not in each crate that uses
//! them.
//!
//! Rust compiles generic and async code in every crate that calls it. There is one exception: if a dependency
//! already has an instance of an `#[inline(never)]` function, that instance is linked. So each function below
//! has that attribute and returns a boxed future, which hides all that it awaits from its callers.
//!
//! Ordinary reads and writes call none of them, and so pay for no box.

use crate::directory;
use crate::state::Image;
use rados_core::Host;

/// A crate that names this function for a host compiles those operations for all crates that depend on it.
/// Nobody needs to call it.
pub fn instantiate<R: Host>() -> Vec<*const ()> {
    vec![
        Image::<R>::open_as as *const (),
        Image::<R>::refresh_stale as *const (),
        Image::<R>::acquire_by as *const (),
        Image::<R>::drop_lock as *const (),
        Image::<R>::register as *const (),
        Image::<R>::exclude_writers as *const (),
        Image::<R>::snap_create_in as *const (),
        Image::<R>::take_snap_alone as *const (),
        Image::<R>::remove_snap as *const (),
        Image::<R>::change_size as *const (),
        Image::<R>::deep_copy as *const (),
        Image::<R>::read_migrating as *const (),
        Image::<R>::write_migrating as *const (),
        directory::remove_from::<R> as *const (),
    ]
}
