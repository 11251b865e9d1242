//! Encrypted images: a LUKS header, and behind it the user's bytes, encrypted sector by sector.
//!
//! Once an image has a [`Volume`], its users see what is behind the header, in clear text. All else works on
//! the bytes as they are stored: sizes in the image's own header, snapshots, copies between parent and clone.
//! So a clone is encrypted as its parent is, with the same key.
//!
//! Invariants:
//! - Objects hold whole sectors. A change of a part reads the sector, and is written only if nobody changed
//!   it meanwhile.
//! - Sectors that were never written are zero, for the cluster and for users.

use crate::layout::Extent;
use crate::names;
use crate::read::{Piece, join};
use crate::state::Image;
use bytes::{Bytes, BytesMut};
use luks::Volume;
use rados_core::{Host, Op};
use std::rc::Rc;
use types::Errno;
use types::rbd::feature;

/// Errnos from here on say that compared bytes differ.
const DIFFERS: i32 = 4095;

/// Objects may be very large.
const ZEROS_AT_ONCE: u64 = 4 << 20;

/// Sectors of a range that are there: their offset in the range, and the bytes as they are stored.
type Stored = Vec<(usize, Bytes)>;

impl<R: Host> Image<R> {
    pub(crate) fn volume(&self) -> Option<Rc<Volume>> {
        self.0.volume.borrow().clone()
    }

    /// Bytes in front of the user's.
    pub(crate) fn data_offset(&self) -> u64 {
        self.0.volume.borrow().as_ref().map_or(0, |v| v.data_offset)
    }

    /// EEXIST when the image has a volume, EOPNOTSUPP when it has a journal: that would hold clear text.
    pub fn check_no_volume(&self) -> Result<(), Errno> {
        match self.volume() {
            Some(_) => Err(Errno::EEXIST),
            None if self.header().has(feature::JOURNALING) => Err(Errno::EOPNOTSUPP),
            None => Ok(()),
        }
    }

    /// From now on, users see what is behind the header. EINVAL when a sector would lie in two objects.
    pub async fn set_volume(&self, volume: Volume) -> Result<(), Errno> {
        let _alone = self.0.io.enter_alone().await;
        self.check_no_volume()?;
        if !self.header().layout.stripe().0.is_multiple_of(volume.sectors.size() as u64) {
            return Err(Errno::EINVAL);
        }

        *self.0.volume.borrow_mut() = Some(Rc::new(volume));
        Ok(())
    }

    /// Gives the image a new header and its volume. What it held is lost. EOPNOTSUPP for a clone, ENOSPC when
    /// there is no space behind the header.
    pub async fn encrypt(&self, header: Bytes, volume: Volume) -> Result<(), Errno> {
        self.check_encryptable(volume.data_offset)?;
        {
            let _alone = self.0.io.enter_alone().await;
            *self.0.volume.borrow_mut() = None;
        }

        self.write_zeroes(0, volume.data_offset).await?;
        self.write(0, header).await?;
        self.set_volume(volume).await
    }

    /// The errors of [`Image::encrypt`], for a header that is still to be made.
    pub fn check_encryptable(&self, data_offset: u64) -> Result<(), Errno> {
        if self.parent().is_some() || self.header().has(feature::JOURNALING) {
            return Err(Errno::EOPNOTSUPP);
        }
        if self.header().size <= data_offset {
            return Err(Errno::ENOSPC);
        }

        if self.is_read_only() { Err(Errno::EROFS) } else { Ok(()) }
    }

    // ---- reading ------------------------------------------------------------------------------------------

    /// The clear text of a range of the image, header included.
    pub(crate) async fn decrypted(
        &self,
        volume: &Volume,
        offset: u64,
        length: u64,
    ) -> Result<Vec<Piece>, Errno> {
        let size = volume.sectors.size() as u64;
        let from = offset / size * size;
        let to = (offset + length).next_multiple_of(size);
        let mut pieces = self.pieces_of(from, to - from).await?;

        // (Only a parent that is cut up in another way has pieces that begin inside of a sector.)
        if pieces.iter().any(|p| !p.at.is_multiple_of(size)) {
            pieces = vec![Piece { at: 0, bytes: join(pieces, to - from) }];
        }

        let skip = offset - from;
        let clear = pieces.into_iter().filter_map(|p| {
            let mut bytes = BytesMut::zeroed(p.bytes.len().next_multiple_of(size as usize));
            bytes[..p.bytes.len()].copy_from_slice(&p.bytes);
            volume.sectors.decrypt(from + p.at - volume.data_offset, &mut bytes);
            let start = skip.max(p.at);
            let end = (skip + length).min(p.at + bytes.len() as u64);
            let wanted = (start < end).then(|| (start - p.at) as usize..(end - p.at) as usize)?;
            Some(Piece { at: start - skip, bytes: bytes.freeze().slice(wanted) })
        });
        Ok(clear.collect())
    }

    // ---- writing ------------------------------------------------------------------------------------------

    /// Does something with each range of the data in a part of an object: its offset in the data, and where
    /// it begins and ends in the part.
    fn each_range(&self, volume: &Volume, x: Extent, mut work: impl FnMut(u64, usize, usize)) {
        let layout = self.0.header.borrow().layout;
        for (image, inside, length) in layout.ranges(x.object, x.offset, x.length) {
            work(image - volume.data_offset, inside as usize, (inside + length) as usize);
        }
    }

    /// Writes clear text to a part of an object. With `expected`, only if that is there now; EILSEQ with the
    /// first offset that differs when it is not.
    pub(crate) async fn write_clear(
        &self,
        volume: &Volume,
        x: Extent,
        bytes: &[u8],
        expected: Option<&[u8]>,
    ) -> Result<(), (Errno, u64)> {
        let size = volume.sectors.size() as u64;
        let from = x.offset / size * size;
        let end = x.offset + x.length;
        let to = end.next_multiple_of(size);
        let sectors = Extent { offset: from, length: to - from, ..x };
        let start = (x.offset - from) as usize;
        let all = sectors.length as usize;

        // Sectors whose present bytes matter: offset and length.
        let wanted = match expected {
            Some(_) => vec![(0, all)],
            None if to - from == size && x.length < size => vec![(0, all)],
            None => {
                let sector = size as usize;
                let ends = [(start > 0, 0), (end < to, all - sector)];
                ends.into_iter().filter(|(is, _)| *is).map(|(_, at)| (at, sector)).collect()
            }
        };

        loop {
            let stored = self.stored(sectors, &wanted).await.map_err(|e| (e, 0))?;
            let mut new = BytesMut::zeroed(all);
            for (at, old) in &stored {
                new[*at..*at + old.len()].copy_from_slice(old);
            }

            if !stored.is_empty() {
                self.each_range(volume, sectors, |at, a, b| volume.sectors.decrypt(at, &mut new[a..b]));
            }

            let target = &mut new[start..start + bytes.len()];
            if let Some(expected) = expected
                && let Some(at) = target.iter().zip(expected).position(|(a, b)| a != b)
            {
                return Err((Errno::EILSEQ, at as u64));
            }
            target.copy_from_slice(bytes);
            self.each_range(volume, sectors, |at, a, b| volume.sectors.encrypt(at, &mut new[a..b]));

            let new = new.freeze();
            let guarded = |op: Op| {
                let same = |op: Op, (at, old): &(usize, Bytes)| op.cmp_ext(from + *at as u64, old.clone());
                stored.iter().fold(op, same).write_at(from, new)
            };
            match self.write_object(x.object, guarded).await {
                // Somebody else was faster.
                Err(e) if e.code() >= DIFFERS => {}
                done => return done.map_err(|e| (e, 0)),
            }
        }
    }

    /// Writes zeros to a part of an object.
    pub(crate) async fn write_clear_zeros(&self, volume: &Volume, x: Extent) -> Result<(), Errno> {
        let zeros = vec![0; ZEROS_AT_ONCE.min(x.length) as usize];
        let mut at = x.offset;
        while at < x.offset + x.length {
            // (Up to a multiple, so that only the ends are read.)
            let length = (ZEROS_AT_ONCE - at % ZEROS_AT_ONCE).min(x.offset + x.length - at);
            let part = Extent { offset: at, length, ..x };
            self.write_clear(volume, part, &zeros[..length as usize], None).await.map_err(|(e, _)| e)?;
            at += length;
        }

        Ok(())
    }

    /// Reads sectors of an object as they are stored. The object then exists, if it could come from the
    /// parent.
    async fn stored(&self, sectors: Extent, wanted: &[(usize, usize)]) -> Result<Stored, Errno> {
        if wanted.is_empty() {
            return Ok(Vec::new());
        }

        if self.migration_source_of(sectors.object).is_some() {
            // (It may exist, and be half pulled.)
            self.will_exist(sectors.object..sectors.object + 1).await?;
            self.copy_up(sectors.object).await?;
        }

        let read =
            |op: Op, (at, length): &(usize, usize)| op.read_at(sectors.offset + *at as u64, *length as u64);
        let op = wanted.iter().fold(Op::read(), read);
        let found = loop {
            if self.is_absent(sectors.object) && !self.is_shared(sectors.object) {
                break None;
            }

            let request = {
                let name = names::data(&self.0.header.borrow().prefix, sectors.object);
                self.0.data.borrow().request(name, op.clone())
            };
            match self.rados().ask(request).await.checked() {
                Err(Errno::ENOENT) if self.is_shared(sectors.object) => {
                    self.will_exist(sectors.object..sectors.object + 1).await?;
                    self.copy_up(sectors.object).await?;
                }
                Err(Errno::ENOENT) => break None,
                found => break Some(found?),
            }
        };

        let whole = |(i, (at, length)): (usize, &(usize, usize))| {
            let bytes = found.as_ref().map(|f| f.output(i)).unwrap_or_default();
            if bytes.len() == *length {
                return (*at, bytes);
            }
            // What the object does not have is zero.
            let mut padded = BytesMut::zeroed(*length);
            let there = bytes.len().min(*length);
            padded[..there].copy_from_slice(&bytes[..there]);
            (*at, padded.freeze())
        };
        Ok(wanted.iter().enumerate().map(whole).collect())
    }
}
