//! Facts about an open image.

use crate::ffi::{Handle, Out, OutBuffer, Text, answer};
use crate::rbd::image::Opened;
use crate::rbd::options::read_features;
use ::rados::Errno;
use ::rbd::Header;
use std::collections::BTreeSet;
use std::ffi::{c_char, c_int};
use std::rc::Rc;
use types::rbd::feature;
use types::{SnapId, Utime};

/// `rbd_image_info_t`.
#[repr(C)]
pub struct Stat {
    size: u64,
    object_size: u64,
    objects: u64,
    order: c_int,
    prefix: [c_char; 24],
    /// Was the parent's pool; always -1.
    parent_pool: i64,
    parent_name: [c_char; 96],
}

/// `struct timespec`.
#[repr(C)]
pub struct TimeSpec {
    sec: i64,
    nsec: i64,
}

impl From<Utime> for TimeSpec {
    fn from(t: Utime) -> TimeSpec {
        TimeSpec { sec: t.sec.into(), nsec: t.nsec.into() }
    }
}

/// A fact from the newest header.
pub fn fact<T: Send + 'static>(
    image: Handle<Opened>,
    out: Out<T>,
    read: impl FnOnce(&Header, SnapId) -> Result<T, Errno> + Send + 'static,
) -> c_int {
    answer(|| {
        let value = image.get()?.wait(async move |i| {
            i.refresh().await?;
            let header: Rc<Header> = i.header();
            read(&header, i.snap())
        })?;
        out.needed()?.set(value);
        Ok(0)
    })
}

/// A fact about the size that users see. An encrypted image has a header in front of it.
fn size_fact<T: Send + 'static>(
    image: Handle<Opened>,
    out: Out<T>,
    read: impl FnOnce(&Header, u64) -> T + Send + 'static,
) -> c_int {
    answer(|| {
        let value = image.get()?.wait(async move |i| {
            i.refresh().await?;
            i.header().size_at(i.snap())?;
            Ok(read(&i.header(), i.size()))
        })?;
        out.needed()?.set(value);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_stat(image: Handle<Opened>, info: Out<Stat>, _size: usize) -> c_int {
    size_fact(image, info, |h, size| {
        let mut prefix = [0; 24];
        let capacity = prefix.len() - 1;
        for (to, from) in prefix.iter_mut().zip(h.prefix.bytes().take(capacity)) {
            *to = from as c_char;
        }

        Stat {
            size,
            object_size: h.layout.object_size(),
            objects: h.layout.objects(size),
            order: h.layout.order().into(),
            prefix,
            parent_pool: -1,
            parent_name: [0; 96],
        }
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_size(image: Handle<Opened>, out: Out<u64>) -> c_int {
    size_fact(image, out, |_, size| size)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_features(image: Handle<Opened>, out: Out<u64>) -> c_int {
    fact(image, out, |h, _| Ok(h.features))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_op_features(image: Handle<Opened>, out: Out<u64>) -> c_int {
    fact(image, out, |h, _| Ok(h.op_features))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_flags(image: Handle<Opened>, out: Out<u64>) -> c_int {
    fact(image, out, |h, snap| Ok(h.flags_at(snap)))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_overlap(image: Handle<Opened>, out: Out<u64>) -> c_int {
    fact(image, out, |h, snap| Ok(h.overlap_at(snap)))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_stripe_unit(image: Handle<Opened>, out: Out<u64>) -> c_int {
    fact(image, out, |h, _| Ok(h.layout.stripe().0))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_stripe_count(image: Handle<Opened>, out: Out<u64>) -> c_int {
    fact(image, out, |h, _| Ok(h.layout.stripe().1))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_create_timestamp(image: Handle<Opened>, out: Out<TimeSpec>) -> c_int {
    fact(image, out, |h, _| Ok(h.created.into()))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_access_timestamp(image: Handle<Opened>, out: Out<TimeSpec>) -> c_int {
    fact(image, out, |h, _| Ok(h.accessed.into()))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_modify_timestamp(image: Handle<Opened>, out: Out<TimeSpec>) -> c_int {
    fact(image, out, |h, _| Ok(h.modified.into()))
}

/// Images of the old format are not opened at all.
#[unsafe(no_mangle)]
extern "C" fn rbd_get_old_format(image: Handle<Opened>, out: Out<u8>) -> c_int {
    fact(image, out, |_, _| Ok(0))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_data_pool_id(image: Handle<Opened>) -> i64 {
    answer(|| {
        let opened = image.get()?;
        let own = opened.pool.id;
        opened.wait(async move |i| Ok(i.header().data_pool.unwrap_or(own).0))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_is_exclusive_lock_owner(image: Handle<Opened>, out: Out<c_int>) -> c_int {
    answer(|| {
        // (Whoever reads a snapshot does not use the lock.)
        let is_owner = image.get()?.wait(async |i| Ok(!i.is_read_only() && i.check_owner().await?))?;
        out.needed()?.set(is_owner.into());
        Ok(0)
    })
}

/// A text of the image into a buffer of a fixed size.
fn text(
    image: Handle<Opened>,
    buffer: OutBuffer,
    size: usize,
    read: impl FnOnce(&::rbd::LocalImage) -> String + Send + 'static,
) -> c_int {
    answer(|| {
        let text = image.get()?.wait(async move |i| Ok(read(&i)))?;
        buffer.fill_text(size, text.as_bytes())?;
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_id(image: Handle<Opened>, buffer: OutBuffer, size: usize) -> c_int {
    text(image, buffer, size, |i| i.id().to_owned())
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_block_name_prefix(image: Handle<Opened>, buffer: OutBuffer, size: usize) -> c_int {
    text(image, buffer, size, |i| i.header().prefix.clone())
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_name(image: Handle<Opened>, buffer: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        let name = image.get()?.wait(async |i| Ok(i.name()))?;
        buffer.give_text(size, name.as_bytes()).map(|()| 0)
    })
}

// ---- features ---------------------------------------------------------------------------------------------

/// Names with commas between them, by the alphabet. EINVAL for an unknown feature.
#[unsafe(no_mangle)]
extern "C" fn rbd_features_to_string(features: u64, to: OutBuffer, size: Out<usize>) -> c_int {
    answer(|| {
        if features & !feature::ALL != 0 {
            return Err(Errno::EINVAL);
        }
        let names: BTreeSet<&str> =
            feature::NAMES.iter().filter(|(bit, _)| features & bit != 0).map(|(_, name)| *name).collect();
        to.give_text(size, Vec::from_iter(names).join(",").as_bytes()).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_features_from_string(text: Text, out: Out<u64>) -> c_int {
    answer(|| {
        out.needed()?.set(read_features(text.str()?)?);
        Ok(0)
    })
}

/// `librbd.h` calls it 1.16.0.
#[unsafe(no_mangle)]
extern "C" fn rbd_version(major: Out<c_int>, minor: Out<c_int>, extra: Out<c_int>) {
    major.set(1);
    minor.set(16);
    extra.set(0);
}
