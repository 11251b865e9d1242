//! Functions of `librados.h` that are not there: each answers EOPNOTSUPP, or nothing where it cannot say so.

use crate::ffi::Arg;

/// Declares functions that answer EOPNOTSUPP, whatever their arguments are.
macro_rules! absent {
    ($($(#[$why:meta])* $name:ident),* $(,)?) => {
        $(
            $(#[$why])*
            #[unsafe(no_mangle)]
            extern "C" fn $name(_: $crate::ffi::Arg) -> std::ffi::c_int {
                types::Errno::EOPNOTSUPP.negated()
            }
        )*
    };
}

pub(crate) use absent;

absent! {
    /// The oldest listings. Stock 16.2 answers the same.
    rados_objects_list_open,
    /// As above.
    rados_objects_list_next,
    /// "Trivial maps", which omaps replaced. Stock 16.2 answers the same.
    rados_tmap_get,
    /// As above.
    rados_tmap_put,
    /// As above.
    rados_tmap_update,
    /// Needs the release that each feature of a map came with.
    rados_get_min_compatible_client,
}

/// Nothing is open that this could speak of, nor the two below.
#[unsafe(no_mangle)]
extern "C" fn rados_objects_list_get_pg_hash_position(_: Arg) -> u32 {
    0
}

#[unsafe(no_mangle)]
extern "C" fn rados_objects_list_seek(_: Arg, _position: u32) -> u32 {
    0
}

#[unsafe(no_mangle)]
extern "C" fn rados_objects_list_close(_: Arg) {}
