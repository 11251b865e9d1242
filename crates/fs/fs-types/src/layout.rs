//! [`Layout`]: how a file's bytes are striped over objects (`file_layout_t`).

use crate::macros::{copied, open};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use types::PoolId;

/// A file's layout, or the one that a directory passes on to new files. The default is [`Layout::NONE`].
///
/// Units go round robin over `stripe_count` objects until those are full; then the next set begins.
/// The arithmetic takes a zero in a damaged layout as 1, and saturates.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Layout {
    /// Bytes that go to one object before the next has its turn.
    pub stripe_unit: u32,
    /// Objects in a set.
    pub stripe_count: u32,
    /// Bytes in a full object.
    pub object_size: u32,
    /// The pool; -1 for none.
    pub pool: PoolId,
    /// The namespace in that pool.
    pub namespace: Bytes,
}

/// A run of a file's bytes inside one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The object's index.
    pub object: u64,
    /// Where the run begins in the object.
    pub offset: u64,
    /// Its length.
    pub len: u64,
}

impl Default for Layout {
    fn default() -> Self {
        Layout::NONE
    }
}

impl Layout {
    /// That of a directory without a layout of its own.
    pub const NONE: Layout =
        Layout { stripe_unit: 0, stripe_count: 0, object_size: 0, pool: PoolId(-1), namespace: Bytes::new() };
    /// Stripe unit and object size are multiples of this.
    pub const MIN_STRIPE_UNIT: u32 = 65536;

    /// Stock's default: objects of 4 MiB, one after the other.
    pub const fn in_pool(pool: PoolId) -> Layout {
        Layout { stripe_unit: 1 << 22, stripe_count: 1, object_size: 1 << 22, pool, namespace: Bytes::new() }
    }

    /// True unless it is [`Layout::NONE`].
    pub fn is_set(&self) -> bool {
        *self != Layout::NONE
    }

    /// True when the three sizes fit together. The pool is not looked at.
    pub fn is_valid(&self) -> bool {
        self.stripe_unit != 0
            && self.stripe_count != 0
            && self.object_size != 0
            && self.stripe_unit.is_multiple_of(Self::MIN_STRIPE_UNIT)
            && self.object_size.is_multiple_of(self.stripe_unit)
    }

    /// Stripe unit, stripe count, and units in an object.
    fn geometry(&self) -> (u64, u64, u64) {
        let unit = self.stripe_unit.max(1);
        (unit.into(), self.stripe_count.max(1).into(), (self.object_size / unit).max(1).into())
    }

    /// Bytes in a full set of objects.
    pub fn period(&self) -> u64 {
        let (unit, count, units) = self.geometry();
        unit * units * count
    }

    /// Where the byte at `offset` lies, and how many follow it in its stripe unit.
    pub fn locate(&self, offset: u64) -> Extent {
        let (unit, count, units) = self.geometry();
        let block = offset / unit;
        let within = offset % unit;
        let stripe = block / count;
        Extent {
            object: stripe / units * count + block % count,
            offset: stripe % units * unit + within,
            len: unit - within,
        }
    }

    /// The offset in the file of a byte in an object.
    pub fn file_offset(&self, object: u64, offset: u64) -> u64 {
        let (unit, count, units) = self.geometry();
        let stripe = (object / count).saturating_mul(units).saturating_add(offset / unit);
        let block = stripe.saturating_mul(count).saturating_add(object % count);
        block.saturating_mul(unit).saturating_add(offset % unit)
    }

    /// Number of objects that a file of this size can have.
    pub fn object_count(&self, size: u64) -> u64 {
        let (unit, count, _) = self.geometry();
        size / self.period() * count + (size % self.period()).div_ceil(unit).min(count)
    }

    /// Bytes of an object that lie below the file offset `size`: where a truncation cuts it.
    pub fn object_len(&self, object: u64, size: u64) -> u64 {
        let (unit, count, units) = self.geometry();
        let set_start = (object / count).saturating_mul(self.period());
        let in_set = size.saturating_sub(set_start).min(self.period());
        let stripes = in_set / (unit * count);
        let rest = in_set % (unit * count);
        (stripes * unit + rest.saturating_sub(object % count * unit).min(unit)).min(unit * units)
    }

    /// Writes the fixed form that messages have (`ceph_file_layout`). It lacks the namespace.
    #[inline]
    pub(crate) fn encode_legacy(&self, e: &mut Encoder) {
        let pool = self.pool.0.max(0) as u32;
        for field in [self.stripe_unit, self.stripe_count, self.object_size, 0, 0, 0, pool] {
            e.u32(field);
        }
    }

    /// Reads the fixed form.
    pub(crate) fn decode_legacy(d: &mut Decoder<'_>) -> Result<Layout, DencError> {
        let stripe_unit = d.u32()?;
        let stripe_count = d.u32()?;
        let object_size = d.u32()?;
        d.skip(12)?;

        Ok(match (stripe_unit, stripe_count, object_size, d.i32()?) {
            (0, 0, 0, 0) => Layout::NONE,
            (.., pool) => {
                Layout { stripe_unit, stripe_count, object_size, pool: PoolId(pool.into()), ..Layout::NONE }
            }
        })
    }
}

impl Encode for Layout {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(2, 2, |e| {
            e.u32(self.stripe_unit);
            e.u32(self.stripe_count);
            e.u32(self.object_size);
            e.put(&self.pool);
            e.put(&self.namespace);
        });
    }
}

impl Decode for Layout {
    const MIN_SIZE: usize = 28;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        // The fixed form begins with the low byte of the stripe unit, which is zero.
        if d.peek_rest().first() == Some(&0) {
            return Layout::decode_legacy(d);
        }

        let (_, mut d) = open(d, "file_layout_t", 2, 2)?;
        Ok(Layout {
            stripe_unit: d.u32()?,
            stripe_count: d.u32()?,
            object_size: d.u32()?,
            pool: d.get()?,
            namespace: copied(&mut d)?,
        })
    }
}
