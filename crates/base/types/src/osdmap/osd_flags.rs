//! The flags that hold for one OSD.

use super::{OsdMap, flag, state};
use crate::OsdId;

/// No CRUSH tree is deeper.
const DEPTH_MAX: usize = 64;

impl OsdMap {
    /// The flags (`noup`, `nodown`, `noin`, `noout`) that hold for an OSD: its own, those of the CRUSH nodes
    /// above it, those of its class.
    pub fn flags_of(&self, osd: OsdId) -> u32 {
        let mut flags = self.state_of(osd) & (state::NOUP | state::NODOWN | state::NOIN | state::NOOUT);
        if !self.crush_node_flags.is_empty() {
            // Checked maps have no loops; the bound is for a map under edit.
            let above = std::iter::successors(Some(osd.0), |id| self.crush.parent(*id));
            for id in above.take(DEPTH_MAX) {
                flags |= self.crush_node_flags.get(&id).copied().unwrap_or(0);
            }
        }

        if !self.device_class_flags.is_empty()
            && let Some(class) = self.crush.class_map.get(&osd.0)
        {
            flags |= self.device_class_flags.get(class).copied().unwrap_or(0);
        }

        flags
    }

    /// True when the cluster's flag, or one of these, forbids to mark the OSD down.
    pub fn is_nodown(&self, osd: OsdId) -> bool {
        self.has_flag(flag::NODOWN) || self.flags_of(osd) & state::NODOWN != 0
    }
}
