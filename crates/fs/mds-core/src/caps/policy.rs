//! Which caps go together, and which a client gets. These pure functions take the place of stock's lock
//! tables.

use fs_types::{Caps, Layout};

/// The bits that every holder gets while nobody changes the fields that they cover.
pub(crate) const SHARED: Caps =
    Caps::PIN.union(Caps::AUTH_SHARED).union(Caps::LINK_SHARED).union(Caps::XATTR_SHARED);
/// Wanting one of these bits makes a client a user of the file's data.
pub(crate) const DATA: Caps = Caps::ANY_FILE_WR.union(Caps::FILE_RD).union(Caps::FILE_CACHE);

/// A writer's range grows by at most so many objects, which bounds the probe after its death.
const RANGE_STEP_OBJECTS: u64 = 1024;

/// What no other client may hold while one holds `held`. The relation is symmetric.
pub(crate) fn conflicts(held: Caps) -> Caps {
    const CACHED: Caps = Caps::FILE_SHARED.union(Caps::FILE_CACHE);
    const PRIVATE: Caps = Caps::FILE_EXCL.union(Caps::FILE_BUFFER);
    const RULES: [(Caps, Caps); 5] = [
        (Caps::AUTH_EXCL, Caps::AUTH),
        (Caps::LINK_EXCL, Caps::LINK),
        (Caps::XATTR_EXCL, Caps::XATTR),
        (PRIVATE, Caps::FILE),
        (Caps::FILE_WR, CACHED),
    ];

    let both_ways = |(a, b): (Caps, Caps)| b.when(held.intersects(a)) | a.when(held.intersects(b));
    RULES.into_iter().map(both_ways).fold(Caps::NONE, Caps::union)
}

/// What a client gets of a regular file beside [`SHARED`], from what it wants and what all others want.
///
/// - A *loner* writes while nobody else uses the file. It caches, buffers and changes attributes by itself.
/// - Without a writer, everybody caches.
/// - Otherwise, all who use the file read and write at the OSDs.
pub(crate) fn entitlement(own: Caps, others: Caps) -> Caps {
    let writes = own.intersects(Caps::ANY_FILE_WR);
    let lazy = own & Caps::FILE_LAZYIO;
    if writes && !others.intersects(DATA) {
        Caps::ANY_FILE_RD | Caps::ANY_FILE_WR | Caps::AUTH_EXCL | Caps::XATTR_EXCL | lazy
    } else if !writes && !others.intersects(Caps::ANY_FILE_WR) {
        Caps::ANY_FILE_RD | lazy
    } else {
        (Caps::FILE_RD | lazy).when(own.intersects(DATA)) | Caps::FILE_WR.when(writes)
    }
}

/// The bits that must be back before a request may go on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Claim {
    /// From the client that sent it.
    pub own: Caps,
    /// From all others.
    pub others: Caps,
}

impl Claim {
    /// A name of a directory changes. Its author learns that from the reply.
    pub const NAMES: Claim = Claim { own: Caps::NONE, others: Caps::FILE };
    /// A snapshot is read: whatever clients changed before it must be flushed.
    pub const SNAPSHOT: Claim = Claim { own: Caps::ANY_WR, others: Caps::ANY_WR };

    /// All buffered data must be on the OSDs.
    pub const WRITEBACK: Claim = Claim { own: Caps::FILE_BUFFER, others: Caps::FILE_BUFFER };

    /// The fields that the shared bits of `mask` cover must be current. A client merges its own changes into
    /// the reply. A writer keeps `Fb`, since it reports its size without a writeback.
    pub fn read(mask: Caps) -> Claim {
        let exclusive = Caps((mask & Caps::ANY_SHARED).0 << 1);
        Claim { own: Caps::NONE, others: exclusive | Caps::FILE_WR.when(mask.contains(Caps::FILE_SHARED)) }
    }

    /// These fields change. The author, too, must give up its exclusive bits, or it would ignore the new
    /// values; and its I/O must not cross a truncation.
    pub fn write(mask: Caps) -> Claim {
        let parts = [Caps::AUTH, Caps::LINK, Caps::XATTR, Caps::FILE];
        let others = parts.into_iter().filter(|part| mask.intersects(*part)).fold(Caps::NONE, Caps::union);
        Claim { own: others - Caps::ANY_SHARED - Caps::FILE_CACHE - Caps::FILE_BUFFER, others }
    }

    /// Both claims at once.
    pub fn union(self, other: Claim) -> Claim {
        Claim { own: self.own | other.own, others: self.others | other.others }
    }

    /// What a client must not hold.
    pub fn forbids(self, is_requester: bool) -> Caps {
        if is_requester { self.own } else { self.others }
    }
}

/// How far a client may write a file that has reached `size`: twice as far, in whole periods of its layout.
pub(crate) fn max_size(layout: &Layout, size: u64, max_file_size: u64) -> u64 {
    let step = size.saturating_add(2).min(RANGE_STEP_OBJECTS * u64::from(layout.object_size));
    let end = size.min(max_file_size).saturating_add(step);
    end.checked_next_multiple_of(layout.period()).unwrap_or(end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use fs_types::client::OpenFlags;

    fn modes() -> Vec<Caps> {
        let flags = [OpenFlags::NONE, OpenFlags::WRONLY, OpenFlags::RDWR];
        let open =
            flags.into_iter().flat_map(|flags| [flags, flags | OpenFlags::LAZY]).map(OpenFlags::wanted);
        open.chain([Caps::NONE, Caps::FILE_CACHE, Caps::FILE_BUFFER]).collect()
    }

    #[test]
    fn entitlements_never_conflict_and_allow_the_wanted_io() {
        for a in modes() {
            for b in modes() {
                for c in modes() {
                    let of_a = entitlement(a, b | c);
                    let of_b = entitlement(b, a | c);
                    assert_eq!(conflicts(of_a) & of_b, Caps::NONE, "{a} and {b} beside {c}");
                    assert!(of_a.contains(a & (Caps::FILE_RD | Caps::FILE_WR)), "{a} beside {b} and {c}");
                    // A client that writes past its cache would read stale data from it.
                    let bypasses = of_a.contains(Caps::FILE_WR) && !of_a.contains(Caps::FILE_BUFFER);
                    assert!(!(bypasses && of_a.contains(Caps::FILE_CACHE)));
                }
            }
        }
    }

    #[test]
    fn a_range_doubles_up_to_a_step_and_never_overflows() {
        let layout = Layout::in_pool(types::PoolId(1));
        assert_eq!(max_size(&layout, 0, 1 << 40), 4 << 20);
        assert_eq!(max_size(&layout, 4 << 20, 1 << 40), 12 << 20);
        assert_eq!(max_size(&layout, 100 << 30, 1 << 40), 104 << 30);
        assert_eq!(max_size(&layout, u64::MAX, 1 << 40), 1028 << 30);
        assert_eq!(max_size(&layout, u64::MAX, u64::MAX), u64::MAX);
    }
}
