//! Callbacks for changes of an image's header.

use crate::ffi::{Arg, Handle, Out, answer};
use crate::rbd::image::{Opened, check_wait};
use crate::rbd::update_watchers::UpdateCallback;
use ::rados::Errno;
use std::ffi::c_int;

#[unsafe(no_mangle)]
extern "C" fn rbd_update_watch(
    image: Handle<Opened>,
    handle: Out<u64>,
    callback: Option<UpdateCallback>,
    arg: Arg,
) -> c_int {
    answer(|| {
        let image = image.get()?;
        let out = handle.needed()?;
        let callback = callback.ok_or(Errno::EINVAL)?;
        check_wait(&image.pool.rados)?;

        let watchers = image.update_watchers.clone();
        let handle = watchers.add(callback, arg);
        out.set(handle);
        if handle > 1 {
            return Ok(0);
        }

        // One task serves all callbacks, until the image is closed.
        image.wait(async move |i| {
            let mut seen = i.updates();
            tokio::task::spawn_local(async move {
                while let Some(count) = i.next_update(seen).await {
                    seen = count;
                    watchers.notify();
                }
            });
            Ok(0)
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_update_unwatch(image: Handle<Opened>, handle: u64) -> c_int {
    answer(|| image.get()?.update_watchers.remove(handle).map(|()| 0))
}
