//! Reading: from the image's objects, and from the parent where an object is not there.

use crate::layout::Extent;
pub use crate::overlay::Piece;
use crate::state::Image;
use crate::sync::{Boxed, all};
use bytes::{Bytes, BytesMut};
use rados_core::{Answer, Ask, Host, Op};
use types::rbd::snap_ns;
use types::{Errno, SnapId};

/// Librbd's answer for an image whose data pool is gone.
const ENODEV: i32 = 19;

/// Writes the pieces of a range into its buffer. Bytes without a piece become zero.
///
/// # Panics
/// When `to` is shorter than the range.
pub fn fill(pieces: &[Piece], to: &mut [u8]) {
    let mut at = 0;
    for p in pieces {
        let from = p.at as usize;
        to[at..from].fill(0);
        at = from + p.bytes.len();
        to[from..at].copy_from_slice(&p.bytes);
    }

    to[at..].fill(0);
}

/// The bytes of a range in one piece; without a copy when they are in one.
pub fn join(mut pieces: Vec<Piece>, length: u64) -> Bytes {
    if let [p] = &mut pieces[..]
        && p.at == 0
        && p.bytes.len() as u64 == length
    {
        return std::mem::take(&mut p.bytes);
    }

    let mut out = BytesMut::zeroed(length as usize);
    fill(&pieces, &mut out);
    out.freeze()
}

/// The bytes that answer a request for so many at most. EIO when there are more.
pub(crate) fn bytes_of(answer: Answer, length: u64) -> Result<Bytes, Errno> {
    let bytes = answer.checked()?.output(0);
    if bytes.len() as u64 > length { Err(Errno::EIO) } else { Ok(bytes) }
}

impl<R: Host> Image<R> {
    /// The offset and length in the image of a range that a user means, cut off where the image ends. EINVAL
    /// when it begins behind that.
    pub(crate) fn image_range(&self, offset: u64, length: u64) -> Result<(u64, u64), Errno> {
        self.check_readable(self.snap())?;
        let start = self.data_offset();
        let size = self.0.header.borrow().size_at(self.snap())?.saturating_sub(start);
        if offset > size || (offset == size && length > 0) {
            return Err(Errno::EINVAL);
        }
        Ok((start + offset, length.min(size - offset)))
    }

    /// ENOENT at a snapshot that is losing its bytes. The OSDs would give zeros for them.
    pub(crate) fn check_readable(&self, at: SnapId) -> Result<(), Errno> {
        if at == SnapId::HEAD {
            return Ok(());
        }

        let header = self.0.header.borrow();
        let snap = &header.snap(at)?.info;
        if snap.namespace.kind == snap_ns::TRASH && snap.child_count == 0 {
            Err(Errno::ENOENT)
        } else {
            Ok(())
        }
    }

    /// Repeats a read until nothing that it went by has changed under it.
    async fn confirmed<T>(&self, read: impl AsyncFn() -> Result<T, Errno>) -> Result<T, Errno> {
        loop {
            let generation = self.0.generation.get();
            let found = read().await;
            if matches!(found, Err(e) if e != Errno::ENOENT) {
                return found;
            }

            self.catch_up().await?;
            self.check_readable(self.snap())?;
            if self.0.generation.get() == generation {
                return found;
            }
        }
    }

    /// A request to a deleted pool gets ENOENT, as one for a hole does.
    pub(crate) fn check_data_pool(&self) -> Result<(), Errno> {
        let exists = self.rados().map().pools.contains_key(&self.0.data.borrow().id);
        if exists { Ok(()) } else { Err(Errno::new(ENODEV)) }
    }

    /// Reads a range, cut off where the image ends. Gives the pieces in order, and the length that was read.
    pub async fn read_pieces(&self, offset: u64, length: u64) -> Result<(Vec<Piece>, u64), Errno> {
        let _pass = self.reading().await?;
        if self.has_watch() {
            return self.read_range(offset, length).await;
        }

        loop {
            let misses = self.0.misses.get();
            let generations = self.generations();
            let found = self.read_range(offset, length).await;
            if self.0.misses.get() == misses || matches!(found, Err(e) if e != Errno::ENOENT) {
                return found;
            }

            // What was missing is a hole, unless it was removed, cut off, or looked for in a former parent.
            self.check_remains().await?;
            let (_, remaining) = self.image_range(offset, length)?;
            let is_cut = found.as_ref().is_ok_and(|(_, read)| remaining < *read);
            if !is_cut && self.generations() == generations {
                return found;
            }
        }
    }

    /// Reads for a clone or a migration's target, which keeps this image's bytes from being removed.
    async fn read_for_dependent(&self, offset: u64, length: u64) -> Result<(Vec<Piece>, u64), Errno> {
        let _pass = self.reading().await?;
        self.read_range(offset, length).await
    }

    async fn read_range(&self, offset: u64, length: u64) -> Result<(Vec<Piece>, u64), Errno> {
        let (offset, length) = self.image_range(offset, length)?;
        self.touch(false);

        let read = async || match self.volume() {
            None => self.pieces_of(offset, length).await,
            Some(volume) => self.decrypted(&volume, offset, length).await,
        };
        Ok((self.confirmed(read).await?, length))
    }

    /// The same in one piece.
    pub async fn read(&self, offset: u64, length: u64) -> Result<Bytes, Errno> {
        let (pieces, length) = self.read_pieces(offset, length).await?;
        Ok(join(pieces, length))
    }

    /// Reads a range that lies in the image.
    pub(crate) async fn pieces_of(&self, offset: u64, length: u64) -> Result<Vec<Piece>, Errno> {
        let extents = self.0.header.borrow().layout.pieces(offset, length);
        if let [one] = &extents[..] {
            return self.read_extent(*one).await;
        }

        let reads = extents.into_iter().map(|x| Box::pin(self.read_extent(x)) as Boxed<'_, _>);
        let mut pieces = Vec::new();
        for read in all(reads.collect()).await {
            pieces.append(&mut read?);
        }

        Ok(pieces)
    }

    /// The request for an extent's bytes.
    pub(crate) fn read_request(&self, x: &Extent) -> Ask {
        self.0.data.borrow().request(self.object_name(x.object), Op::read().read_at(x.offset, x.length))
    }

    async fn read_extent(&self, x: Extent) -> Result<Vec<Piece>, Errno> {
        let held = self.held(&x);
        if held.length() == x.length {
            return Ok(held.pieces());
        }
        self.read_stored(x).await.map(|stored| held.over(stored))
    }

    async fn read_stored(&self, x: Extent) -> Result<Vec<Piece>, Errno> {
        if self.migration_source().is_some()
            && let Some(pieces) = self.read_migrating(x).await?
        {
            return Ok(pieces);
        }
        if self.snap() == SnapId::HEAD && self.is_absent(x.object) {
            return self.read_parent(x).await;
        }

        match self.read_own(x).await? {
            Some(pieces) => Ok(pieces),
            None => self.read_parent(x).await,
        }
    }

    /// An extent as its object has it; `None` without the object.
    pub(crate) async fn read_own(&self, x: Extent) -> Result<Option<Vec<Piece>>, Errno> {
        match bytes_of(self.rados().ask(self.read_request(&x)).await, x.length) {
            Ok(bytes) if bytes.is_empty() => Ok(Some(Vec::new())),
            Ok(bytes) => Ok(Some(vec![Piece { at: x.at, bytes }])),
            Err(Errno::ENOENT) => {
                self.0.misses.update(|misses| misses + 1);
                self.check_data_pool().map(|()| None)
            }
            Err(e) => Err(e),
        }
    }

    /// The parent's bytes of an extent, as far as the image still shares them.
    async fn read_parent(&self, x: Extent) -> Result<Vec<Piece>, Errno> {
        let Some(parent) = self.parent() else { return Ok(Vec::new()) };
        let overlap = self.0.header.borrow().overlap_at(self.snap());
        self.read_through(&parent, overlap, x).await
    }

    /// The bytes that another image has in the place of an extent, up to `overlap`.
    pub(crate) async fn read_through(
        &self,
        parent: &Image<R>,
        overlap: u64,
        x: Extent,
    ) -> Result<Vec<Piece>, Errno> {
        let layout = self.0.header.borrow().layout;
        let mut pieces = Vec::new();
        for (image, inside, length) in layout.ranges(x.object, x.offset, x.length) {
            if image >= overlap {
                continue;
            }
            let length = length.min(overlap - image);
            // (The parent may be a clone, too.)
            let read: Boxed<'_, Result<(Vec<Piece>, u64), Errno>> =
                Box::pin(parent.read_for_dependent(image, length));
            let (found, _) = read.await?;
            pieces.extend(found.into_iter().map(|p| Piece { at: x.at + inside + p.at, ..p }));
        }

        Ok(pieces)
    }

    /// All that an object would have from the parent, as pieces of the object.
    pub(crate) async fn parents_object(&self, object: u64) -> Result<Vec<Piece>, Errno> {
        let length = self.0.header.borrow().layout.object_size();
        let whole = Extent { object, offset: 0, length, at: 0 };
        let mut pieces = self.confirmed(async || self.read_parent(whole).await).await?;
        pieces.retain(|p| p.bytes.iter().any(|b| *b != 0));
        Ok(pieces)
    }

    /// True when an object, or a part of it, could come from the parent or from a migration's source.
    pub(crate) fn is_shared(&self, object: u64) -> bool {
        if self.migration_source_of(object).is_some() {
            return true;
        }
        let header = self.0.header.borrow();
        let overlap = header.overlap_at(self.snap());
        overlap > 0 && header.layout.ranges(object, 0, 1).first().is_some_and(|(image, ..)| *image < overlap)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_are_joined_with_zeros_between_them() {
        let piece = |at, text: &'static str| Piece { at, bytes: text.into() };
        assert_eq!(join(vec![piece(1, "ab"), piece(5, "c")], 7), "\0ab\0\0c\0");

        let whole = Bytes::from_static(b"abc");
        let joined = join(vec![Piece { at: 0, bytes: whole.clone() }], 3);
        assert_eq!(joined.as_ptr(), whole.as_ptr(), "no copy");
        assert_eq!(join(Vec::new(), 2), "\0\0");

        let mut to = *b"xxxx";
        fill(&[piece(2, "yz")], &mut to);
        assert_eq!(&to, b"\0\0yz");
    }
}
