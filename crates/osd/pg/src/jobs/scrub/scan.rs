//! [`Scanner`]: reads one copy's objects for a scrub, piece by piece. It never waits for the device.
//!
//! Writes go on meanwhile. What it reports of an object that changed means nothing, and the primary knows
//! which these are.

use super::config::ScrubConfig;
use super::messages::{ScrubMap, ScrubObject, ScrubScan};
use crate::api::PgCtx;
use crate::budget::Job;
use crate::erasure::parity::Digest;
use crate::persist::is_user_object;
use bytes::Bytes;
use objstore::{CollId, Fetch, ObjectStore, StoreError, UNIT_BYTES, attempt};
use std::collections::VecDeque;
use types::{HObject, SpgId};

const LIST_PAGE: usize = 64;
/// Pieces that are read in one event, so that clients get their turn when all is in memory.
const PIECES_MAX: usize = 32;
const STRIDE_MAX: u64 = 16 << 20;
/// The budget's estimate for one omap pair.
const PAIR_BYTES: u64 = 128;

/// The next piece to read. All but `List` are of the object in hand.
enum Next {
    List { from: HObject },
    Metadata,
    Data { offset: u64, crc: u32 },
    Omap { after: Option<Bytes>, crc: u32 },
}

enum Piece {
    Names(Vec<HObject>),
    Metadata(u64, Vec<(Bytes, Bytes)>),
    Data(Bytes),
    /// The header (empty after the first page), and pairs.
    Omap(Bytes, Vec<(Bytes, Bytes)>),
}

pub(super) struct Scanner {
    pgid: SpgId,
    request: ScrubScan,
    next: Option<Next>,
    fetch: Fetch,
    /// The budget was charged for the next piece.
    paid: bool,
    unread: VecDeque<HObject>,
    object: ScrubObject,
    parity: Option<Digest>,
    map: ScrubMap,
}

/// Continues a digest over bytes with their length in front, as stock encodes them.
fn crc_of_blob(crc: u32, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(crc, &(bytes.len() as u32).to_le_bytes()), bytes)
}

impl Scanner {
    pub fn new(pgid: SpgId, request: ScrubScan) -> Scanner {
        Scanner {
            pgid,
            next: Some(Next::List { from: request.after.clone() }),
            fetch: Fetch::new(CollId::Pg(pgid)),
            paid: false,
            unread: VecDeque::new(),
            object: ScrubObject::default(),
            parity: None,
            map: ScrubMap { id: request.id, ..ScrubMap::default() },
            request,
        }
    }

    /// Reads on. `None` while it waits for the device, the budget or its turn; each of these wakes the PG.
    pub fn step(&mut self, ctx: &mut PgCtx<'_>) -> Option<ScrubMap> {
        let coll = CollId::Pg(self.pgid);
        for _ in 0..PIECES_MAX {
            let Some(next) = &self.next else { return Some(std::mem::take(&mut self.map)) };
            if self.fetch.is_pending() {
                return None;
            }

            if !self.paid {
                let cost = self.cost(next, &ctx.scrubs.config);
                if self.request.holds_writes {
                    ctx.budget.charge(cost, ctx.mono);
                } else if !ctx.take_budget(Job::Scrub, cost) {
                    return None;
                }
                self.paid = true;
            }

            let store = &*ctx.store;
            let config = &ctx.scrubs.config;
            let oid = &self.object.oid;
            let piece = attempt(store, &mut self.fetch, || read(store, coll, oid, next, config))?;
            self.next = self.next.take().and_then(|done| self.absorb(done, piece));

            let is_data = matches!(self.next, Some(Next::Data { .. }));
            self.fetch = if is_data { Fetch::uncached(coll) } else { Fetch::new(coll) };
            self.paid = false;
        }

        ctx.scrubs.wake_at(self.pgid, ctx.mono);
        None
    }

    fn cost(&self, next: &Next, config: &ScrubConfig) -> u64 {
        match next {
            Next::Data { offset, .. } => stride(config).min(self.object.size - offset),
            Next::Omap { after: Some(_), .. } => config.keys.saturating_mul(PAIR_BYTES).min(STRIDE_MAX),
            _ => UNIT_BYTES,
        }
    }

    /// Takes in a piece, and says what follows it.
    fn absorb(&mut self, done: Next, piece: Result<Piece, StoreError>) -> Option<Next> {
        match (done, piece) {
            (Next::List { from }, Ok(Piece::Names(page))) => {
                let more = page.get(LIST_PAGE - 1).filter(|last| **last < self.request.end).cloned();
                let wanted = |oid: &HObject| {
                    *oid != from && is_user_object(self.pgid, oid) && self.request.covers(&oid.head())
                };
                self.unread.extend(page.into_iter().filter(wanted));
                more.map(|from| Next::List { from }).or_else(|| self.next_object())
            }
            (Next::List { .. }, _) => {
                self.map.failed = true;
                None
            }
            (_, Err(StoreError::NoObject(_))) => self.next_object(),
            (Next::Metadata, Ok(Piece::Metadata(size, attrs))) => {
                (self.object.size, self.object.attrs) = (size, attrs.into_iter().collect());
                self.parity = self.request.parity_seed.map(Digest::new);
                if self.request.deep { Some(self.data_from(0, 0)) } else { self.finish_object() }
            }
            (Next::Metadata, _) => {
                self.object.stat_error = true;
                self.finish_object()
            }
            (Next::Data { offset, crc }, Ok(Piece::Data(data))) if !data.is_empty() => {
                self.parity.iter_mut().for_each(|digest| digest.add(offset, &data));
                Some(self.data_from(offset + data.len() as u64, crc32c::crc32c_append(crc, &data)))
            }
            (Next::Omap { crc, .. }, Ok(Piece::Omap(header, pairs))) => {
                let mut crc = crc32c::crc32c_append(crc, &header);
                for (key, value) in &pairs {
                    crc = crc_of_blob(crc_of_blob(crc, key), value);
                    self.object.omap_keys += 1;
                    self.object.omap_bytes += value.len() as u64;
                }

                if let Some((key, _)) = pairs.last() {
                    return Some(Next::Omap { after: Some(key.clone()), crc });
                }
                self.object.omap_digest = Some(!crc);
                self.finish_object()
            }
            (Next::Data { .. } | Next::Omap { .. }, _) => {
                self.object.read_error = true;
                self.finish_object()
            }
        }
    }

    fn data_from(&mut self, offset: u64, crc: u32) -> Next {
        if offset < self.object.size {
            return Next::Data { offset, crc };
        }

        // Stock's digests lack the final inversion.
        self.object.data_digest = Some(!crc);
        self.object.parity_digest = self.parity.take().map(Digest::finish);
        Next::Omap { after: None, crc: 0 }
    }

    fn finish_object(&mut self) -> Option<Next> {
        self.map.objects.push(std::mem::take(&mut self.object));
        self.next_object()
    }

    fn next_object(&mut self) -> Option<Next> {
        self.object = ScrubObject { oid: self.unread.pop_front()?, ..ScrubObject::default() };
        Some(Next::Metadata)
    }
}

fn stride(config: &ScrubConfig) -> u64 {
    config.stride.clamp(UNIT_BYTES, STRIDE_MAX).next_multiple_of(UNIT_BYTES)
}

fn read(
    store: &dyn ObjectStore,
    coll: CollId,
    oid: &HObject,
    next: &Next,
    config: &ScrubConfig,
) -> Result<Piece, StoreError> {
    Ok(match next {
        Next::List { from } => Piece::Names(store.list(coll, from, LIST_PAGE)?),
        Next::Metadata => Piece::Metadata(store.stat(coll, oid)?.size, store.getattrs(coll, oid)?),
        Next::Data { offset, .. } => Piece::Data(store.read(coll, oid, *offset, stride(config))?),
        Next::Omap { after, .. } => {
            let header = if after.is_none() { store.omap_header(coll, oid)? } else { Bytes::new() };
            Piece::Omap(header, store.omap_list(coll, oid, after.as_deref(), config.keys.max(1) as usize)?)
        }
    })
}
