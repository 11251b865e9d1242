//! [`Layout`]: an image's bytes as pieces of its objects.
//!
//! Bytes go in units to `count` objects in turn. When each of them is full, the next `count` objects follow.
//! By default the unit is a whole object, and so each object has a range of the image.

use types::Errno;

/// Orders that a new image may have.
pub(crate) const ORDERS: std::ops::RangeInclusive<u8> = 12..=25;

/// How an image's bytes are striped over its objects. Invariant: `unit` divides the object's size, and
/// nothing is 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    order: u8,
    unit: u64,
    count: u64,
}

/// A piece of one object, and its offset in the requested range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The object's number.
    pub object: u64,
    /// Offset in the object.
    pub offset: u64,
    /// The piece's length in bytes.
    pub length: u64,
    /// Offset in the range.
    pub at: u64,
}

impl Layout {
    /// Objects of `1 << order` bytes. `unit` and `count` are both 0 for the default.
    pub fn new(order: u8, unit: u64, count: u64) -> Result<Layout, Errno> {
        // Stock allows 4 KiB to 32 MiB; older images may have more.
        if !(12..=40).contains(&order) {
            return Err(Errno::EDOM);
        }
        if (unit == 0) != (count == 0) {
            return Err(Errno::EINVAL);
        }

        let size = 1u64 << order;
        let (unit, count) = if unit == 0 { (size, 1) } else { (unit, count) };
        if unit > size || !size.is_multiple_of(unit) || count > u64::from(u32::MAX) {
            return Err(Errno::EINVAL);
        }

        Ok(Layout { order, unit, count })
    }

    /// log2 of the objects' size.
    pub fn order(&self) -> u8 {
        self.order
    }

    /// Bytes of an object.
    pub fn object_size(&self) -> u64 {
        1 << self.order
    }

    /// Unit and count, as images keep them.
    pub fn stripe(&self) -> (u64, u64) {
        (self.unit, self.count)
    }

    /// True when each object has a range of the image.
    pub fn is_simple(&self) -> bool {
        self.count == 1
    }

    /// Objects of an image of this size.
    pub fn objects(&self, size: u64) -> u64 {
        let period = self.object_size() * self.count;
        let whole = size / period;
        let rest = size % period;
        // In the last period, the first units make as many objects.
        whole * self.count + if rest == 0 { 0 } else { rest.div_ceil(self.unit).min(self.count) }
    }

    /// The pieces of a range, in its order. Those that lie behind each other in one object are one.
    pub fn pieces(&self, offset: u64, length: u64) -> Vec<Extent> {
        self.extents(offset, length).collect()
    }

    /// The same one by one: a range may have billions.
    pub fn extents(self, offset: u64, length: u64) -> impl Iterator<Item = Extent> {
        let mut at = 0;
        std::iter::from_fn(move || {
            let piece = (at < length).then(|| Extent { at, ..self.first_piece(offset + at, length - at) })?;
            at += piece.length;
            Some(piece)
        })
    }

    /// The piece of a range that lies in one object; none when it lies in several, or is empty.
    pub fn piece(&self, offset: u64, length: u64) -> Option<Extent> {
        let piece = self.first_piece(offset, length);
        (length > 0 && piece.length == length).then_some(piece)
    }

    /// The piece that a range begins with.
    fn first_piece(&self, offset: u64, length: u64) -> Extent {
        let size = self.object_size();
        // (With one column, an object's units lie behind each other.)
        let width = if self.is_simple() { size } else { self.unit };
        let unit = offset / width;
        let inside = offset % width;

        let stripe = unit / self.count;
        let column = unit % self.count;
        let per_object = size / width;
        Extent {
            object: stripe / per_object * self.count + column,
            offset: stripe % per_object * width + inside,
            length: (width - inside).min(length),
            at: 0,
        }
    }

    /// The ranges of the image that a piece of an object is: image offset, offset in the piece, length.
    pub fn ranges(&self, object: u64, offset: u64, length: u64) -> Vec<(u64, u64, u64)> {
        let per_object = self.object_size() / self.unit;
        let set = object / self.count;
        let column = object % self.count;
        let mut ranges = Vec::<(u64, u64, u64)>::new();
        let mut at = 0;
        while at < length {
            let unit = (offset + at) / self.unit;
            let inside = (offset + at) % self.unit;
            let n = (self.unit - inside).min(length - at);
            let in_image = ((set * per_object + unit) * self.count + column) * self.unit + inside;
            match ranges.last_mut() {
                Some((from, _, len)) if *from + *len == in_image => *len += n,
                _ => ranges.push((in_image, at, n)),
            }
            at += n;
        }

        ranges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_has_one_location_and_the_inverse_mapping_leads_to_it() {
        for (unit, count) in [(0, 0), (4096, 1), (4096, 3), (16384, 5), (65536, 4)] {
            let l = Layout::new(16, unit, count).unwrap();
            let from = 50_000;
            let length = 1_000_000;
            let mut at = 0;
            for p in l.pieces(from, length) {
                assert_eq!(p.at, at);
                at += p.length;
                assert!(p.offset + p.length <= l.object_size() && p.object < l.objects(from + length));
                let mut count = 0;
                for (image, inside, n) in l.ranges(p.object, p.offset, p.length) {
                    assert_eq!((image, inside), (from + p.at + count, count));
                    count += n;
                }
                assert_eq!(count, p.length);
            }

            assert_eq!(at, length);
            assert_eq!(l.piece(from, length), None);
            assert_eq!(l.piece(from, 100), l.pieces(from, 100).first().copied());
        }
    }

    #[test]
    fn objects_are_counted_as_stock_does_and_impossible_layouts_refused() {
        let l = Layout::new(22, 0, 0).unwrap();
        assert_eq!((l.objects(0), l.objects(1), l.objects(1 << 22), l.objects((1 << 22) + 1)), (0, 1, 1, 2));

        let l = Layout::new(22, 1 << 16, 4).unwrap();
        assert_eq!(
            (l.objects(1), l.objects(3 << 16), l.objects(16 << 20), l.objects((16 << 20) + 1)),
            (1, 3, 4, 5)
        );
        assert_eq!(Layout::new(11, 0, 0), Err(Errno::EDOM));
        assert_eq!(Layout::new(22, 5000, 4), Err(Errno::EINVAL));
        assert_eq!(Layout::new(22, 1 << 23, 4), Err(Errno::EINVAL));
    }
}
