//! The seal of an object map, which shows that only the class has changed the map since some time.
//!
//! librbd's rollback overwrites the map with a snapshot's by a plain write, and so makes it forget changes.
//! Nothing in the map tells of that. So an xattr has the checksum of the map's checksums, and each method
//! that changes a part of the map carries it along. Any other change breaks the seal, also one by an OSD that
//! knows nothing of it. Only backups seal maps, and stock has neither method.

use crate::{ClsContext, ClsError};
use bytes::Bytes;
use denc::{Decoder, Encoder, Features};
use types::Errno;
use types::rbd::bitvector::{BitVector, HEADER_LEN, crc, data_len};

const XATTR: &str = "loligo.seal";

/// What follows a map's elements: the checksums of its header and its blocks. `None` if it has none.
fn read_footer(ctx: &mut dyn ClsContext) -> Result<Option<Bytes>, Errno> {
    const EMPTY_FOOTER_BYTES: usize = 4;

    let header = ctx.read(0, HEADER_LEN)?;
    let Ok((_, count)) = BitVector::decode_header(&mut Decoder::new(&header)) else { return Ok(None) };
    let footer = ctx.read(HEADER_LEN + data_len(count) as u64, 0)?;
    Ok((footer.len() > EMPTY_FOOTER_BYTES).then_some(footer))
}

/// A seal that holds.
pub struct Seal {
    id: u64,
    /// Of the map as it is.
    footer: Bytes,
}

enum State {
    Absent,
    Broken,
    Intact(Seal),
}

fn inspect(ctx: &mut dyn ClsContext) -> Result<State, Errno> {
    let stored = match ctx.getxattr(XATTR) {
        Err(Errno::ENODATA | Errno::ENOENT) => return Ok(State::Absent),
        stored => stored?,
    };

    let Ok((id, checksum)) = denc::from_bytes::<(u64, u32)>(&stored) else { return Ok(State::Broken) };
    Ok(match read_footer(ctx)? {
        Some(footer) if crc(&footer) == checksum => State::Intact(Seal { id, footer }),
        _ => State::Broken,
    })
}

impl Seal {
    /// Comes before a change of the map. A broken seal goes, so that it cannot come to fit again.
    pub fn before_change(ctx: &mut dyn ClsContext) -> Result<Option<Seal>, Errno> {
        match inspect(ctx)? {
            State::Absent => Ok(None),
            State::Broken => ctx.rmxattr(XATTR).map(|()| None),
            State::Intact(seal) => Ok(Some(seal)),
        }
    }

    /// Seals the map that has this footer now.
    pub fn renew(&self, ctx: &mut dyn ClsContext, footer: &[u8]) -> Result<(), Errno> {
        let mut e = Encoder::new(Features::ALL);
        e.u64(self.id);
        e.u32(crc(footer));
        ctx.setxattr(XATTR, e.finish())
    }

    /// The same after some bytes of the footer were overwritten.
    pub fn renew_part(&self, ctx: &mut dyn ClsContext, offset: usize, bytes: &[u8]) -> Result<(), Errno> {
        let mut footer = self.footer.to_vec();
        footer.resize(footer.len().max(offset + bytes.len()), 0);
        footer[offset..][..bytes.len()].copy_from_slice(bytes);
        self.renew(ctx, &footer)
    }
}

/// u64 id of the new seal. One that holds stays, with its own id.
pub fn object_map_seal(ctx: &mut dyn ClsContext, input: &Bytes) -> Result<Bytes, ClsError> {
    let id = Decoder::new(input).u64()?;
    if !matches!(inspect(ctx)?, State::Intact(_)) {
        let seal = Seal { id, footer: read_footer(ctx)?.ok_or(Errno::EINVAL)? };
        seal.renew(ctx, &seal.footer)?;
    }
    Ok(Bytes::new())
}

/// -> u64 id. ENODATA unless a seal holds.
pub fn object_map_get_seal(ctx: &mut dyn ClsContext, _input: &Bytes) -> Result<Bytes, ClsError> {
    let State::Intact(seal) = inspect(ctx)? else { return Err(Errno::ENODATA.into()) };
    Ok(Bytes::copy_from_slice(&seal.id.to_le_bytes()))
}
