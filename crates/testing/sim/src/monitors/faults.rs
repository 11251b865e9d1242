//! What goes wrong with three monitors, and what they must achieve all the same.
//!
//! Crashes and cuts pass, and may hit all monitors at once. A fault that lasts hits one at a time: it stays
//! away, or its store goes back, rots or is wiped. Two such faults leave no healthy majority.

use super::state::{MonitorEv, NAMES};
use crate::clock::{MS, SEC};
use crate::event::Ev;
use crate::world::World;

/// How long a monitor may take to notice that a session is dead.
const SILENCE: u64 = 3 * SEC;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Crash,
    AllCrash,
    CutOff,
    LinkBreaks,
    Leaves,
    Returns,
    Copy,
    GoesBack,
    Rots,
    Wiped,
}

/// Each fault with its name in the summary, and its weight.
const FAULTS: [(Fault, &str, usize); 10] = [
    (Fault::Crash, "one of three monitors crashed", 3),
    (Fault::AllCrash, "three monitors crashed", 1),
    (Fault::CutOff, "monitor cut off from the others", 2),
    (Fault::LinkBreaks, "session of monitors broken", 3),
    (Fault::Leaves, "monitor stayed away", 1),
    (Fault::Returns, "monitor returned", 3),
    (Fault::Copy, "monitor's store copied", 5),
    (Fault::GoesBack, "one of three stores went back", 5),
    (Fault::Rots, "monitor's store rotted", 2),
    (Fault::Wiped, "monitor's store wiped", 2),
];

impl World {
    /// To be called between the steps of a cruel run.
    pub(crate) fn maybe_strike_monitors(&mut self) {
        if !self.mon.are_three() || !self.mon.three.rng.chance(400) {
            return;
        }

        let weighted =
            FAULTS.iter().flat_map(|(fault, name, weight)| std::iter::repeat_n((*fault, *name), *weight));
        let (fault, name) = *self.mon.three.rng.pick(&Vec::from_iter(weighted));
        let rank = self.draw_monitor();
        self.trace.line(self.now, || format!("STEP {name}, mon.{}", NAMES[rank]));
        self.trace.mix(self.now, 10, fault as u64, rank as u64);
        if self.strike(fault, rank) {
            *self.stats.faults.entry(name).or_default() += 1;
        }
    }

    /// The leader, as often as the others together.
    fn draw_monitor(&mut self) -> usize {
        let three = &mut self.mon.three;
        let any = three.rng.index(NAMES.len());
        if three.rng.chance(250) { three.leader().unwrap_or(any) } else { any }
    }

    pub(crate) fn crash_some_monitor(&mut self) {
        let rank = self.draw_monitor();
        self.crash_monitor(rank);
    }

    fn crash_monitor_for_a_while(&mut self, rank: usize) {
        self.crash_monitor(rank);
        let longest = *self.mon.three.rng.pick(&[500 * MS, 6 * SEC]);
        let wait = self.mon.three.rng.range(10 * MS, longest);
        self.after(wait, Ev::MonStart);
    }

    /// False if the fault is not possible now.
    fn strike(&mut self, fault: Fault, rank: usize) -> bool {
        let is_whole = self.mon.three.away.is_none() && self.monitors_complaint().is_none();
        let three = &mut self.mon.three;
        if is_whole {
            three.nodes.iter_mut().for_each(|node| node.has_gone_back = false);
        }

        match fault {
            Fault::Crash => self.crash_monitor_for_a_while(rank),
            Fault::AllCrash => (0..NAMES.len()).for_each(|rank| self.crash_monitor_for_a_while(rank)),
            Fault::CutOff => {
                three.nodes[rank].is_cut_off = true;
                let wait = three.rng.range(200 * MS, 10 * SEC);
                self.monitors_after(wait, MonitorEv::Reconnect(rank));
                self.break_links_of(rank, SILENCE);
            }
            Fault::LinkBreaks => {
                let index = three.rng.index(three.links.len());
                let Some(id) = three.links.keys().nth(index).copied() else { return false };
                self.break_link(id, 500 * MS);
            }
            Fault::Returns => {
                if three.stays_away || three.away.take().is_none() {
                    return false;
                }
                self.start_monitors();
            }

            _ if !is_whole => return false,
            Fault::Leaves => {
                three.away = Some(rank);
                self.crash_monitor(rank);
            }
            Fault::Copy => {
                for node in &mut three.nodes {
                    node.copy.get_or_insert_with(|| node.store.clone());
                }
            }
            Fault::GoesBack => return self.take_store_back(rank),
            Fault::Rots => three.nodes[rank].is_damaged = true,
            Fault::Wiped => {
                self.crash_monitor_for_a_while(rank);
                self.replace_store(rank);
            }
        }

        true
    }

    /// The monitor restarts on an old copy of its store, under the same identity.
    ///
    /// Any monitor may crash next. An entry that only one other has would then be on no running monitor, and
    /// no healthy majority would be left for it.
    fn take_store_back(&mut self, rank: usize) -> bool {
        let Some(copy) = self.mon.three.nodes[rank].copy.take() else { return false };
        self.crash_monitor_for_a_while(rank);

        let nodes = &mut self.mon.three.nodes;
        let last = nodes[rank].store.last_index();
        if nodes.iter().any(|node| node.store.last_index() < last) {
            return false;
        }

        nodes[rank].store = copy;
        nodes[rank].has_gone_back = true;
        true
    }

    pub(crate) fn reconnect_monitors(&mut self) {
        self.mon.three.nodes.iter_mut().for_each(|node| node.is_cut_off = false);
    }

    /// Each monitor that is not away must vote and serve, on a sound store. Names one that does not.
    pub(crate) fn monitors_complaint(&self) -> Option<String> {
        let three = &self.mon.three;
        let voters = self.mon.core().map(|leader| leader.quorum().quorum.as_slice()).unwrap_or_default();
        for (rank, node) in three.nodes.iter().enumerate().filter(|(rank, _)| three.away != Some(*rank)) {
            let name = NAMES[rank];
            if node.is_damaged {
                return Some(format!("the store of mon.{name} is not repaired"));
            }

            let serves = !node.is_cut_off && node.core().is_some_and(|core| core.is_serving(self.utime()));
            if !serves || !voters.iter().any(|voter| voter == name) {
                return Some(format!("mon.{name} does not serve"));
            }
        }
        None
    }
}
