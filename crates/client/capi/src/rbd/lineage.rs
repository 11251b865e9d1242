//! An image's parent and its clones.

use crate::ffi::{Given, Handle, Out, OutBuffer, answer, give_all};
use crate::rbd::image::Opened;
use crate::rbd::lists::{self, Record, record};
use ::rados::Errno;
use ::rbd::Snap;
use ::rbd::family::Relative;
use std::collections::BTreeSet;
use std::ffi::{c_int, c_uint};

record! {
    /// `rbd_linked_image_spec_t`.
    Linked {
        pool: i64 = -1,
        pool_name: Given = Given::NONE,
        namespace: Given = Given::NONE,
        id: Given = Given::NONE,
        name: Given = Given::NONE,
        trash: bool = false,
    } owns pool_name, namespace, id, name
}

fn linked(r: &Relative) -> Linked {
    Linked {
        pool: r.pool.0,
        pool_name: r.pool_name.as_str().into(),
        namespace: r.namespace.as_str().into(),
        id: r.id.as_str().into(),
        name: r.name.as_str().into(),
        trash: r.in_trash,
    }
}

record! {
    /// `rbd_snap_spec_t`.
    SnapSpec { id: u64 = 0, kind: c_uint = 0, name: Given = Given::NONE } owns name
}

#[unsafe(no_mangle)]
extern "C" fn rbd_linked_image_spec_cleanup(of: Out<Linked>) {
    lists::free(of, 1);
}

#[unsafe(no_mangle)]
extern "C" fn rbd_linked_image_spec_list_cleanup(of: Out<Linked>, count: usize) {
    lists::free(of, count);
}

#[unsafe(no_mangle)]
extern "C" fn rbd_snap_spec_cleanup(of: Out<SnapSpec>) {
    lists::free(of, 1);
}

// ---- the parent -------------------------------------------------------------------------------------------

/// ENOENT without a parent.
fn parent(image: Handle<Opened>) -> Result<(Relative, Snap), Errno> {
    image.get()?.wait(async |i| i.origin().await)?.ok_or(Errno::ENOENT)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_parent(image: Handle<Opened>, of: Out<Linked>, snap: Out<SnapSpec>) -> c_int {
    answer(|| {
        of.needed()?.set(Linked::EMPTY);
        snap.needed()?.set(SnapSpec::EMPTY);

        let (found, s) = parent(image)?;
        of.set(linked(&found));
        snap.set(SnapSpec {
            id: s.info.id.0,
            kind: s.info.namespace.kind,
            name: s.info.name.as_str().into(),
        });
        Ok(0)
    })
}

/// Each into a buffer that may be null.
#[unsafe(no_mangle)]
extern "C" fn rbd_get_parent_info2(
    image: Handle<Opened>,
    pool: OutBuffer,
    pool_size: usize,
    name: OutBuffer,
    name_size: usize,
    id: OutBuffer,
    id_size: usize,
    snap: OutBuffer,
    snap_size: usize,
) -> c_int {
    answer(|| {
        let (found, s) = parent(image)?;
        let texts = [
            (pool, pool_size, &found.pool_name),
            (name, name_size, &found.name),
            (id, id_size, &found.id),
            (snap, snap_size, &s.info.name),
        ];

        for (buffer, size, text) in texts.into_iter().filter(|(buffer, ..)| buffer.needed().is_ok()) {
            buffer.fill_text(size, text.as_bytes())?;
        }
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_get_parent_info(
    image: Handle<Opened>,
    pool: OutBuffer,
    pool_size: usize,
    name: OutBuffer,
    name_size: usize,
    snap: OutBuffer,
    snap_size: usize,
) -> c_int {
    rbd_get_parent_info2(image, pool, pool_size, name, name_size, OutBuffer::NONE, 0, snap, snap_size)
}

// ---- clones -----------------------------------------------------------------------------------------------

/// Clones of the snapshot that is read, or of all.
fn clones(image: Handle<Opened>, deep: bool) -> Result<Vec<Relative>, Errno> {
    image.get()?.wait(async move |i| i.clones(i.snap(), deep).await)
}

#[unsafe(no_mangle)]
extern "C" fn rbd_list_children3(image: Handle<Opened>, to: Out<Linked>, count: Out<usize>) -> c_int {
    answer(|| lists::give(to, count, || clones(image, false), linked).map(|_| 0))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_list_descendants(image: Handle<Opened>, to: Out<Linked>, count: Out<usize>) -> c_int {
    answer(|| lists::give(to, count, || clones(image, true), linked).map(|_| 0))
}

record! {
    /// `rbd_child_info_t`.
    Child {
        pool: Given = Given::NONE,
        name: Given = Given::NONE,
        id: Given = Given::NONE,
        trash: bool = false,
    } owns pool, name, id
}

#[unsafe(no_mangle)]
extern "C" fn rbd_list_children2(image: Handle<Opened>, to: Out<Child>, count: Out<c_int>) -> c_int {
    answer(|| {
        let child = |r: &Relative| Child {
            pool: r.pool_name.as_str().into(),
            name: r.name.as_str().into(),
            id: r.id.as_str().into(),
            trash: r.in_trash,
        };
        lists::give_ended(to, count, || clones(image, false), child)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_list_child_cleanup(of: Out<Child>) {
    lists::free(of, 1);
}

#[unsafe(no_mangle)]
extern "C" fn rbd_list_children_cleanup(of: Out<Child>, count: usize) {
    lists::free(of, count);
}

/// Names of pools and images, one behind the other in two rooms. ERANGE, with the sizes that they need.
#[unsafe(no_mangle)]
extern "C" fn rbd_list_children(
    image: Handle<Opened>,
    pools: OutBuffer,
    pools_size: Out<usize>,
    images: OutBuffer,
    images_size: Out<usize>,
) -> isize {
    answer(|| {
        let found = clones(image, false)?.into_iter().filter(|r| !r.in_trash);
        let found: BTreeSet<(String, String)> = found.map(|r| (r.pool_name, r.name)).collect();
        let texts = |part: fn(&(String, String)) -> &String| -> Vec<u8> {
            found.iter().flat_map(|f| [part(f).as_bytes(), b"\0"].concat()).collect()
        };
        give_all([(pools, pools_size), (images, images_size)], [texts(|f| &f.0), texts(|f| &f.1)])?;
        Ok(found.len() as isize)
    })
}
