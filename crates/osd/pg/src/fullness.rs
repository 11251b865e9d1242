//! [`Fullness`]: how full an OSD is, by the three ratios of the map. The levels are those of Ceph's
//! `OSDService::recalc_full_state`.

use objstore::StoreStatfs;

/// How full an OSD is, and so: who may still write to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Fullness {
    /// There is space.
    #[default]
    Free,
    /// The operator is warned.
    Near,
    /// No more backfill.
    Backfill,
    /// No more data of clients, no recovery.
    Full,
}

/// The ratios of an OSDMap: used space over all space.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Ratios {
    /// `nearfull_ratio`.
    pub near: f32,
    /// `backfillfull_ratio`.
    pub backfill: f32,
    /// `full_ratio`.
    pub full: f32,
}

impl Default for Ratios {
    fn default() -> Self {
        Ratios { near: 0.85, backfill: 0.9, full: 0.95 }
    }
}

impl Ratios {
    /// How full a store would be with `more` bytes.
    pub fn level(&self, fs: &StoreStatfs, more: u64) -> Fullness {
        // A map without ratios is one that nobody has set up yet.
        if self.full <= 0.0 || fs.total == 0 {
            return Fullness::Free;
        }
        let used = (fs.total - fs.available.min(fs.total)).saturating_add(more) as f64 / fs.total as f64;

        // Ratios that are out of order count as if each were at least the one before; health says so.
        let backfill = self.backfill.max(self.near);
        let full = self.full.max(backfill);
        match used as f32 {
            u if u > full => Fullness::Full,
            u if u > backfill => Fullness::Backfill,
            u if u > self.near => Fullness::Near,
            _ => Fullness::Free,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_follow_the_ratios_also_when_these_are_out_of_order() {
        let at =
            |percent: u64| StoreStatfs { total: 1000, available: 1000 - 10 * percent, ..Default::default() };
        let r = Ratios::default();
        let levels = [84, 86, 91, 96].map(|p| r.level(&at(p), 0));
        assert_eq!(levels, [Fullness::Free, Fullness::Near, Fullness::Backfill, Fullness::Full]);
        assert_eq!(r.level(&at(84), 100), Fullness::Backfill);

        let odd = Ratios { near: 0.85, backfill: 0.5, full: 0.6 };
        assert_eq!(odd.level(&at(80), 0), Fullness::Free);
        assert_eq!(odd.level(&at(90), 0), Fullness::Full);
        assert_eq!(Ratios { full: 0.0, ..r }.level(&at(99), 0), Fullness::Free);
        assert_eq!(r.level(&StoreStatfs::default(), 0), Fullness::Free);
    }
}
