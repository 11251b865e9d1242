//! State bits, weights and flags of single OSDs in an OSDMap.

use std::sync::Arc;
use types::OsdId;
use types::osdmap::{OsdMap, flag, state};

/// No CRUSH tree is deeper.
const DEPTH_MAX: usize = 64;

/// Sets a bit of an OSD's state.
pub(crate) fn set_state(m: &mut OsdMap, osd: OsdId, bits: u32, on: bool) {
    if let Some(s) = usize::try_from(osd.0).ok().and_then(|i| Arc::make_mut(&mut m.osd_state).get_mut(i)) {
        if on { *s |= bits } else { *s &= !bits }
    }
}

/// Sets an OSD's weight.
pub(crate) fn set_weight(m: &mut OsdMap, osd: OsdId, weight: u32) {
    if let Some(w) = usize::try_from(osd.0).ok().and_then(|i| Arc::make_mut(&mut m.osd_weight).get_mut(i)) {
        *w = weight;
    }
}

/// The flags (`noup`, `nodown`, `noin`, `noout`) that hold for an OSD: its own, those of the CRUSH nodes
/// above it, those of its class.
pub(crate) fn flags_of(m: &OsdMap, osd: OsdId) -> u32 {
    let mut flags = m.state_of(osd) & (state::NOUP | state::NODOWN | state::NOIN | state::NOOUT);
    if !m.crush_node_flags.is_empty() {
        // Checked maps have no loops; the bound is for a map under edit.
        let above = std::iter::successors(Some(osd.0), |id| m.crush.parent(*id));
        for id in above.take(DEPTH_MAX) {
            flags |= m.crush_node_flags.get(&id).copied().unwrap_or(0);
        }
    }

    if !m.device_class_flags.is_empty()
        && let Some(class) = m.crush.class_map.get(&osd.0)
    {
        flags |= m.device_class_flags.get(class).copied().unwrap_or(0);
    }

    flags
}

/// Names of the map's flags in stock's order of printing, which is not that of the bits.
pub(crate) fn flag_names(flags: u32) -> String {
    let mut bits: Vec<u32> = (0..32).map(|b| 1u32 << b).filter(|b| flags & b != 0).collect();
    let position = |b: &u32| match *b {
        flag::NOREBALANCE => flag::NOBACKFILL * 2 - 1,
        flag::NOSNAPTRIM => flag::NOTIERAGENT * 2 - 1,
        b => b,
    };
    bits.sort_by_key(position);
    bits.into_iter().map(flag::names).collect::<Vec<_>>().join(",")
}
