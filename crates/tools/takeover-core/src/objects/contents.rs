//! One state of an object: [`Reader`] reads it in bounded pieces, and [`copy_state`] writes it to a head.

use super::error::{CopyError, describe};
use super::rules::{Part, Rules};
use bytes::Bytes;
use denc::Features;
use messages::{Extent, OpCode, OsdOp};
use osd_ops::copy::{CopyCursor, CopyData};
use rados_core::op::{self, Listed, Pairs};
use rados_core::{Answer, Op, Pool, Rados};
use std::hash::Hasher;
use twox_hash::XxHash64;
use types::pool::flag;
use types::{Errno, Utime};

/// Bytes of one read, and about those of one write.
const CHUNK_BYTES: u64 = 2 << 20;
/// Data is compared in blocks of this size. A block of zeros becomes a hole.
const BLOCK_BYTES: usize = 4096;
const ZERO_BLOCK: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];
const PAIRS_PER_READ: u64 = 512;
const OPS_PER_WRITE: usize = 128;

/// Reads an object as its pool's `snap` sees it.
pub(crate) struct Reader<'a, R> {
    pool: &'a Pool<R>,
    object: &'a Listed,
    rules: Option<&'a dyn Rules>,
    /// Size, time, xattrs and the last truncation. No operation but `copy-get` tells the latter.
    attributes: CopyData,
    /// All data, if the rules rewrite it.
    rewritten: Option<Bytes>,
}

impl<'a, R: Rados> Reader<'a, R> {
    pub async fn open(
        pool: &'a Pool<R>,
        object: &'a Listed,
        rules: Option<&'a dyn Rules>,
    ) -> Result<Self, CopyError> {
        let mut reader = Reader { pool, object, rules, attributes: CopyData::default(), rewritten: None };
        let no_data = denc::to_bytes(&(CopyCursor::default(), 0u64), Features::ALL);
        let answer = reader.read(Op::read().with(OsdOp::new(OpCode::COPY_GET).with_data(no_data))).await?;
        reader.attributes = answer.decoded(0).map_err(|errno| reader.failed(errno))?;

        for (name, value) in std::mem::take(&mut reader.attributes.attrs) {
            let value = reader.rewrite(Part::Xattr(&name), value)?;
            reader.attributes.attrs.insert(name, value);
        }

        if rules.is_some_and(|rules| rules.rewrites_data(object)) {
            let data = reader.read(Op::read().read_at(0, 0)).await?.output(0);
            let data = reader.rewrite(Part::Data, data)?;
            reader.attributes.size = data.len() as u64;
            reader.rewritten = Some(data);
        }
        Ok(reader)
    }

    /// The same without rules, or `None` if there is no such object.
    async fn open_if_present(pool: &'a Pool<R>, object: &'a Listed) -> Result<Option<Self>, CopyError> {
        match Reader::open(pool, object, None).await {
            Err(e) if e.is_absence_in(pool.id) => Ok(None),
            reader => reader.map(Some),
        }
    }

    fn failed(&self, errno: Errno) -> CopyError {
        CopyError::read(self.pool.id, self.object, errno)
    }

    async fn read(&self, op: Op) -> Result<Answer, CopyError> {
        self.pool.operate(self.object.name.clone(), op).await.map_err(|errno| self.failed(errno))
    }

    fn rewrite(&self, part: Part<'_>, value: Bytes) -> Result<Bytes, CopyError> {
        let Some(rules) = self.rules else { return Ok(value) };
        let refused = |why| CopyError::Refused { object: describe(self.object), why };
        rules.rewrite(self.object, part, value).map_err(refused)
    }

    fn has_omap(&self) -> bool {
        !self.attributes.cursor.omap_complete
    }

    /// Exactly `length` bytes, with zeros for holes and for what lies beyond the end.
    async fn data(&self, offset: u64, length: u64) -> Result<Bytes, CopyError> {
        if let Some(data) = &self.rewritten {
            return Ok(data.slice(offset as usize..(offset + length) as usize));
        }

        let stored = length.min(self.attributes.size.saturating_sub(offset));
        let is_erasure = self.pool.rados.map().pool(self.pool.id).is_some_and(|pool| pool.is_erasure());
        let (extents, mut bytes) = if stored == 0 {
            (Vec::new(), Bytes::new())
        } else if is_erasure {
            let bytes = self.read(Op::read().read_at(offset, stored)).await?.output(0);
            (vec![(offset, bytes.len() as u64)], bytes)
        } else {
            let output = self.read(Op::read().sparse_read(offset, stored)).await?.output(0);
            op::sparse(&output).map_err(|errno| self.failed(errno))?
        };
        if extents == [(offset, length)] {
            return Ok(bytes);
        }

        let mut dense = vec![0; length as usize];
        for (start, len) in extents {
            let within = start.checked_sub(offset).filter(|within| within.saturating_add(len) <= length);
            let within = within.ok_or_else(|| self.failed(Errno::EIO))? as usize;
            dense[within..][..len as usize].copy_from_slice(&bytes.split_to(len as usize));
        }
        Ok(dense.into())
    }

    /// The omap's header, and the pair with the empty key, which no listing has.
    async fn omap_start(&self) -> Result<(Bytes, Pairs), CopyError> {
        if !self.has_omap() {
            return Ok(Default::default());
        }
        let answer = self.read(Op::read().omap_get_header().omap_get_by_keys(&[Bytes::new()].into())).await?;
        let pairs = op::pairs(&answer.output(1)).map_err(|errno| self.failed(errno))?;
        Ok((answer.output(0), pairs))
    }

    /// The position before the first page of pairs.
    pub fn omap_cursor(&self) -> Option<Bytes> {
        self.has_omap().then(Bytes::new)
    }

    /// The next page, if there is one.
    pub async fn omap_page(&self, cursor: &mut Option<Bytes>) -> Result<Option<Pairs>, CopyError> {
        let Some(after) = cursor.take() else { return Ok(None) };
        let output = self.read(Op::read().omap_get(&after, b"", PAIRS_PER_READ)).await?.output(0);
        let (mut pairs, more) = op::omap_pairs(&output).map_err(|errno| self.failed(errno))?;
        if more {
            let last = pairs.keys().next_back().filter(|last| **last > after);
            *cursor = Some(last.ok_or_else(|| self.failed(Errno::EIO))?.clone());
        }

        for (key, value) in &mut pairs {
            *value = self.rewrite(Part::OmapValue(key), std::mem::take(value))?;
        }
        Ok(Some(pairs))
    }

    async fn digest(&self, chunk_bytes: u64) -> Result<u64, CopyError> {
        let mut digest = Digest::of(&self.attributes);
        for (offset, length) in chunks(self.attributes.size, chunk_bytes) {
            digest.bytes(&self.data(offset, length).await?);
        }

        let (header, pairs) = self.omap_start().await?;
        digest.bytes(&header);
        digest.pairs(&pairs);
        let mut cursor = self.omap_cursor();
        while let Some(pairs) = self.omap_page(&mut cursor).await? {
            digest.pairs(&pairs);
        }
        Ok(digest.0.finish())
    }
}

/// Offsets and lengths.
fn chunks(size: u64, chunk_bytes: u64) -> impl Iterator<Item = (u64, u64)> {
    (0..size).step_by(chunk_bytes as usize).map(move |offset| (offset, chunk_bytes.min(size - offset)))
}

/// A checksum of size, xattrs, data and omap.
struct Digest(XxHash64);

impl Digest {
    fn of(attributes: &CopyData) -> Digest {
        let mut digest = Digest(XxHash64::with_seed(0));
        digest.0.write_u64(attributes.size);
        digest.0.write_usize(attributes.attrs.len());
        digest.pairs(&attributes.attrs);
        digest
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.0.write_usize(bytes.len());
        self.0.write(bytes);
    }

    fn pairs(&mut self, pairs: &Pairs) {
        for (key, value) in pairs {
            self.bytes(key);
            self.bytes(value);
        }
    }
}

/// Gathers changes of one object into requests of a bounded size.
struct Writer<'a, R> {
    pool: &'a Pool<R>,
    object: &'a Listed,
    mtime: Utime,
    pending: Vec<OsdOp>,
    written_bytes: u64,
}

impl<R: Rados> Writer<'_, R> {
    async fn add(&mut self, op: Op) -> Result<(), CopyError> {
        self.pending.extend(op.ops);
        if self.pending.len() >= OPS_PER_WRITE || self.pending_bytes() >= CHUNK_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    fn pending_bytes(&self) -> u64 {
        self.pending.iter().map(|op| op.data.len() as u64).sum()
    }

    async fn flush(&mut self) -> Result<(), CopyError> {
        if self.pending.is_empty() {
            return Ok(());
        }

        self.written_bytes += self.pending_bytes();
        let op = Op { ops: std::mem::take(&mut self.pending), mtime: Some(self.mtime), ..Op::write() };
        let answer = self.pool.operate(self.object.name.clone(), op).await;
        answer.map(drop).map_err(|errno| CopyError::write(self.pool.id, self.object, errno))
    }

    /// Writes only the blocks that differ, so that a clone goes on sharing the others with the head.
    async fn patch(&mut self, offset: u64, wanted: &Bytes, present: &[u8]) -> Result<(), CopyError> {
        let blocks = wanted.chunks(BLOCK_BYTES).zip(present.chunks(BLOCK_BYTES));
        let changes: Vec<BlockChange> =
            blocks.map(|(wanted, present)| BlockChange::of(wanted, present)).collect();

        let mut start = 0;
        for run in changes.chunk_by(|a, b| a == b) {
            let end = wanted.len().min(start + run.len() * BLOCK_BYTES);
            let at = offset + start as u64;
            match run[0] {
                BlockChange::Keep => {}
                BlockChange::Zero => self.add(Op::write().zero(at, (end - start) as u64)).await?,
                BlockChange::Write => self.add(Op::write().write_at(at, wanted.slice(start..end))).await?,
            }
            start = end;
        }
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BlockChange {
    Keep,
    Zero,
    Write,
}

impl BlockChange {
    fn of(wanted: &[u8], present: &[u8]) -> BlockChange {
        if wanted == present {
            BlockChange::Keep
        } else if *wanted == ZERO_BLOCK[..wanted.len()] {
            BlockChange::Zero
        } else {
            BlockChange::Write
        }
    }
}

/// The alignment of appends, in an erasure coded pool that takes no other writes.
fn append_alignment<R: Rados>(pool: &Pool<R>) -> Option<u64> {
    let map = pool.rados.map();
    let info = map.pool(pool.id).filter(|info| info.is_erasure() && !info.has_flag(flag::EC_OVERWRITES))?;
    Some(u64::from(info.stripe_width).max(1))
}

/// An empty write that tells a new object of its file's last truncation. Without it, the OSD would apply that
/// truncation again at a CephFS client's next read or write, and cut off all that was written since.
fn truncation_of(attributes: &CopyData) -> Op {
    let CopyData { truncate_seq, truncate_size, .. } = *attributes;
    let mut write = OsdOp::write(0, Bytes::new());
    write.set_extent(Extent { truncate_seq, truncate_size, ..Extent::default() });
    Op::write().with(write)
}

/// Makes the head in `target` equal to `source`, and reads it back. Returns the bytes that it wrote.
pub(super) async fn copy_state<R: Rados>(source: &Reader<'_, R>, target: &Pool<R>) -> Result<u64, CopyError> {
    let object = source.object;
    let wanted = &source.attributes;
    let mut writer =
        Writer { pool: target, object, mtime: wanted.mtime, pending: Vec::new(), written_bytes: 0 };

    let mut present = Reader::open_if_present(target, object).await?;
    if present.take_if(|present| present.attributes.truncate_seq != wanted.truncate_seq).is_some() {
        writer.add(Op::write().remove()).await?;
        writer.flush().await?;
    }
    if present.is_none() && wanted.truncate_seq > 0 {
        writer.add(truncation_of(wanted)).await?;
    }
    writer.add(Op::write().create(false)).await?;

    let alignment = append_alignment(target);
    let chunk_bytes = CHUNK_BYTES.next_multiple_of(alignment.unwrap_or(1));
    let mut digest = Digest::of(wanted);
    copy_xattrs(source, present.as_ref(), &mut writer).await?;
    match alignment {
        Some(_) => append_data(source, chunk_bytes, &mut writer, &mut digest).await?,
        None => patch_data(source, present.as_ref(), &mut writer, &mut digest).await?,
    }
    copy_omap(source, present.as_ref(), &mut writer, &mut digest).await?;
    writer.flush().await?;

    // A write cannot set the time to zero, and a whiteout keeps the number of a later truncation.
    let copy = Reader::open(target, object, None).await?;
    let is_equal = (wanted.mtime.is_zero() || copy.attributes.mtime == wanted.mtime)
        && copy.attributes.truncate_seq >= wanted.truncate_seq
        && copy.digest(chunk_bytes).await? == digest.0.finish();
    if !is_equal {
        return Err(CopyError::Differs { pool: target.id, object: describe(object) });
    }
    Ok(writer.written_bytes)
}

async fn copy_xattrs<R: Rados>(
    source: &Reader<'_, R>,
    present: Option<&Reader<'_, R>>,
    writer: &mut Writer<'_, R>,
) -> Result<(), CopyError> {
    let wanted = &source.attributes.attrs;
    let none = Pairs::new();
    let present = present.map_or(&none, |present| &present.attributes.attrs);

    for name in present.keys().filter(|name| !wanted.contains_key(*name)) {
        writer.add(Op::write().remove_xattr(name)).await?;
    }
    for (name, value) in wanted.iter().filter(|(name, value)| present.get(*name) != Some(*value)) {
        writer.add(Op::write().set_xattr(name, value)).await?;
    }
    Ok(())
}

async fn append_data<R: Rados>(
    source: &Reader<'_, R>,
    chunk_bytes: u64,
    writer: &mut Writer<'_, R>,
    digest: &mut Digest,
) -> Result<(), CopyError> {
    if source.attributes.size == 0 {
        return writer.add(Op::write().write_full(Bytes::new())).await;
    }

    for (offset, length) in chunks(source.attributes.size, chunk_bytes) {
        let data = source.data(offset, length).await?;
        digest.bytes(&data);
        writer.add(if offset == 0 { Op::write().write_full(data) } else { Op::write().append(data) }).await?;
    }
    Ok(())
}

async fn patch_data<R: Rados>(
    source: &Reader<'_, R>,
    present: Option<&Reader<'_, R>>,
    writer: &mut Writer<'_, R>,
    digest: &mut Digest,
) -> Result<(), CopyError> {
    // The size comes first: an object that knows a truncation is not extended by a write that does not.
    let size = source.attributes.size;
    if present.map_or(0, |present| present.attributes.size) != size {
        writer.add(Op::write().truncate(size)).await?;
    }

    for (offset, length) in chunks(size, CHUNK_BYTES) {
        let wanted = source.data(offset, length).await?;
        let before = match present {
            Some(present) => present.data(offset, length).await?,
            None => vec![0; length as usize].into(),
        };
        digest.bytes(&wanted);
        writer.patch(offset, &wanted, &before).await?;
    }

    // An OSD takes zeroing up to the end for a truncation.
    if present.is_some() {
        writer.add(Op::write().truncate(size)).await?;
    }
    Ok(())
}

async fn copy_omap<R: Rados>(
    source: &Reader<'_, R>,
    present: Option<&Reader<'_, R>>,
    writer: &mut Writer<'_, R>,
    digest: &mut Digest,
) -> Result<(), CopyError> {
    if present.is_some_and(Reader::has_omap) {
        writer.add(Op::write().omap_clear()).await?;
    }

    let (header, first_pairs) = source.omap_start().await?;
    digest.bytes(&header);
    if !header.is_empty() {
        writer.add(Op::write().omap_set_header(header)).await?;
    }

    let mut cursor = source.omap_cursor();
    let mut page = Some(first_pairs);
    while let Some(pairs) = page {
        digest.pairs(&pairs);
        if !pairs.is_empty() {
            writer.add(Op::write().omap_set(&pairs)).await?;
        }
        page = source.omap_page(&mut cursor).await?;
    }
    Ok(())
}
