//! Functions of `librbd.h` that are not there: each answers EOPNOTSUPP. They are the import by
//! migration, and the callbacks around a snapshot.

use crate::ffi::Arg;
use crate::rados::absent;

absent! {
    rbd_migration_prepare_import,
}
absent! {
    rbd_quiesce_unwatch,
    rbd_quiesce_watch,
}

#[unsafe(no_mangle)]
extern "C" fn rbd_quiesce_complete(_: Arg) {}
