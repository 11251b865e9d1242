//! The order of a restore in place: no disk is replaced before the staging images of all its disks are whole.

/// What a restore does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Make and fill the staging image of the disk with this number.
    Fill(usize),
    /// Swap all staging images in for their disks.
    Swap,
    /// Remove the staging images that are left.
    Discard,
}

/// How a step has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Done,
    /// It has failed, and each disk is known to be either untouched or swapped to the end.
    Failed,
    /// It has failed, perhaps in the middle of a disk's swap.
    BrokenOff,
}

impl Step {
    /// The beginning of each restore. It has at least one disk.
    pub const FIRST: Step = Step::Fill(0);

    /// The step after this one, in a restore of so many disks.
    pub fn next(self, outcome: Outcome, disks: usize) -> Option<Step> {
        match (self, outcome) {
            (Step::Fill(disk), Outcome::Done) if disk + 1 < disks => Some(Step::Fill(disk + 1)),
            (Step::Fill(_), Outcome::Done) => Some(Step::Swap),
            // A staging image may be its disk already. The next restore ends that swap.
            (Step::Swap, Outcome::BrokenOff) => None,
            (Step::Fill(_) | Step::Swap, _) => Some(Step::Discard),
            (Step::Discard, _) => None,
        }
    }
}
