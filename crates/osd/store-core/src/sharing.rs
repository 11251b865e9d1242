//! Shares a unit between objects, and frees it with its last owner.

use crate::keys;
use crate::refs::{Extents, REGION_UNITS};
use crate::state::State;
use objstore::StoreError;
use std::rc::Rc;

impl State {
    fn region(&mut self, region: u64) -> Result<Rc<Extents>, StoreError> {
        if let Some((extents, _)) = self.refs.regions.get(&region) {
            return Ok(extents.clone());
        }
        if let Some((_, extents)) = self.refs.last.as_ref().filter(|(last, _)| *last == region) {
            return Ok(extents.clone());
        }

        let value = if self.refs.in_tree { self.index_get(&keys::region(region))? } else { None };
        let extents: Rc<Extents> = Rc::new(value.map(|v| self.decode(&v)).transpose()?.unwrap_or_default());
        self.refs.last = Some((region, extents.clone()));
        Ok(extents)
    }

    /// Owners of a unit beyond the first.
    pub fn sharers(&mut self, unit: u64) -> Result<u32, StoreError> {
        if self.shared_units == 0 {
            return Ok(0);
        }
        Ok(self.region(unit / REGION_UNITS)?.sharers(unit))
    }

    fn set_sharers(&mut self, unit: u64, sharers: u32) -> Result<(), StoreError> {
        let region = unit / REGION_UNITS;
        if self.refs.regions.get(&region).is_none_or(|(_, changed)| *changed != self.cur) {
            let extents = self.region(region)?;
            self.grew(1, 128 + 8 * extents.len() as u64);
            self.refs.regions.insert(region, (extents, self.cur));
            self.refs.last = None;
        }

        let extents = Rc::make_mut(&mut self.refs.regions.get_mut(&region).expect("just put there").0);
        let before = extents.len();
        extents.set(unit, sharers);

        let added = extents.len().saturating_sub(before) as u64;
        self.grew(0, 8 * added);
        if !self.refs.in_tree && self.checkpoint.is_none() && self.refs.regions[&region].0.is_empty() {
            self.refs.regions.remove(&region);
        }

        Ok(())
    }

    /// One more owner.
    pub fn share(&mut self, unit: u64) -> Result<(), StoreError> {
        let sharers = self.sharers(unit)?;
        self.shared_units += 1;
        self.set_sharers(unit, sharers + 1)
    }

    /// One owner less; the last one frees the unit. True when there is another.
    pub fn unshare(&mut self, unit: u64) -> Result<bool, StoreError> {
        let Some(sharers) = self.sharers(unit)?.checked_sub(1) else {
            self.space.free(unit);
            return Ok(false);
        };
        self.shared_units -= 1;
        self.set_sharers(unit, sharers).map(|()| true)
    }
}
