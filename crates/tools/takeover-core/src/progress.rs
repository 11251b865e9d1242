//! [`Progress`]: the steps that are left, and which command may take them.
//!
//! Each step may be repeated after a kill at any point. The shell stores the progress before a step begins
//! and after it has ended.

use serde::{Deserialize, Serialize};
use std::fmt;

/// What one command reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Goal {
    Start,
    Switch,
    Commit,
    RollBack,
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Goal::Start => "start",
            Goal::Switch => "switch",
            Goal::Commit => "commit",
            Goal::RollBack => "roll-back",
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    Claim,
    AddBuckets,
    AddOsds,
    CreatePools,
    FirstCopy,

    PrepareImages,
    MoveGroups,
    CopyParents,
    SwitchFileSystems,
    SwitchPools,
    CopyImages,
    SetLimits,

    CommitImages,
    RemoveOldPools,
    ReplaceMdss,
    RetireOsds,
    ReplaceMonitors,
    Finalize,

    ReturnGroups,
    ReturnImages,
    ReturnFileSystems,
    ReturnPools,
    RemoveNewPools,
    RemoveOsds,
    RemoveBuckets,
    Release,
}

const FORWARD: [Step; 18] = [
    Step::Claim,
    Step::AddBuckets,
    Step::AddOsds,
    Step::CreatePools,
    Step::FirstCopy,
    Step::PrepareImages,
    Step::MoveGroups,
    Step::CopyParents,
    Step::SwitchFileSystems,
    Step::SwitchPools,
    Step::CopyImages,
    Step::SetLimits,
    Step::CommitImages,
    Step::RemoveOldPools,
    Step::ReplaceMdss,
    Step::RetireOsds,
    Step::ReplaceMonitors,
    Step::Finalize,
];

/// Each step of the way back, with the step that it undoes. All data returns before the pools' names do.
const BACKWARD: [(Step, Step); 8] = [
    (Step::ReturnGroups, Step::MoveGroups),
    (Step::ReturnImages, Step::PrepareImages),
    (Step::ReturnFileSystems, Step::SwitchFileSystems),
    (Step::ReturnPools, Step::SwitchPools),
    (Step::RemoveNewPools, Step::CreatePools),
    (Step::RemoveOsds, Step::AddOsds),
    (Step::RemoveBuckets, Step::AddBuckets),
    (Step::Release, Step::Claim),
];

impl Step {
    pub fn goal(self) -> Goal {
        match self {
            step if step < Step::PrepareImages => Goal::Start,
            step if step < Step::CommitImages => Goal::Switch,
            step if step < Step::ReturnGroups => Goal::Commit,
            _ => Goal::RollBack,
        }
    }

    pub fn needs_clients_stopped(self) -> bool {
        (Step::PrepareImages..=Step::SwitchPools).contains(&self)
            || (Step::ReturnGroups..=Step::ReturnPools).contains(&self)
    }

    pub fn opens_images(self) -> bool {
        use Step::{
            CommitImages, CopyImages, CopyParents, MoveGroups, PrepareImages, ReturnGroups, ReturnImages,
        };
        matches!(
            self,
            PrepareImages
                | MoveGroups
                | CopyParents
                | CopyImages
                | CommitImages
                | ReturnGroups
                | ReturnImages
        )
    }

    pub fn description(self) -> &'static str {
        match self {
            Step::Claim => "mark the cluster as being taken over",
            Step::AddBuckets => "add a second CRUSH hierarchy",
            Step::AddOsds => "create and start loligo's OSDs",
            Step::CreatePools => "create rules and pools on them",
            Step::FirstCopy => "copy objects and files",
            Step::PrepareImages => "begin each image's live migration",
            Step::MoveGroups => "move the image groups",
            Step::CopyParents => "copy the images that have clones",
            Step::SwitchFileSystems => "copy the last changes of the file systems, and switch them over",
            Step::SwitchPools => "copy the last changes of objects, and swap the pools' names",
            Step::CopyImages => "copy the other images",
            Step::SetLimits => "give the new pools their quotas and protections",
            Step::CommitImages => "commit the images' migrations",
            Step::RemoveOldPools => "delete the old pools",
            Step::ReplaceMdss => "replace the MDSs",
            Step::RetireOsds => "retire Ceph's OSDs",
            Step::ReplaceMonitors => "replace the monitors and managers",
            Step::Finalize => "give buckets and rules their former names, and finalize",
            Step::ReturnGroups => "move the image groups back",
            Step::ReturnImages => "move the images back",
            Step::ReturnFileSystems => "move the file systems back",
            Step::ReturnPools => "copy objects back, and swap the pools' names",
            Step::RemoveNewPools => "delete the new pools",
            Step::RemoveOsds => "remove loligo's OSDs",
            Step::RemoveBuckets => "remove the second CRUSH hierarchy",
            Step::Release => "remove the takeover's mark",
        }
    }
}

/// Why a command cannot run now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutOfOrder {
    /// This command must end first.
    Unfinished(Goal),
    /// The old pools are being emptied, or are gone.
    Committed,
}

impl fmt::Display for OutOfOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OutOfOrder::Unfinished(goal) => write!(f, "`loligo takeover {goal}` has not ended: run it first"),
            OutOfOrder::Committed => {
                f.write_str("there is no way back once `loligo takeover commit` has begun")
            }
        }
    }
}

impl std::error::Error for OutOfOrder {}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The next step comes first.
    left: Vec<Step>,
    /// The last step that has begun.
    begun: Option<Step>,
    is_rolling_back: bool,
}

impl Default for Progress {
    fn default() -> Progress {
        Progress { left: FORWARD.to_vec(), begun: None, is_rolling_back: false }
    }
}

impl Progress {
    pub fn left(&self) -> &[Step] {
        &self.left
    }

    /// The step that began last, unless it has ended.
    pub fn interrupted(&self) -> Option<Step> {
        self.begun.filter(|step| self.left.first() == Some(step))
    }

    pub fn has_begun(&self, goal: Goal) -> bool {
        self.begun.is_some_and(|step| step.goal() >= goal)
    }

    pub fn has_way_back(&self) -> bool {
        self.is_rolling_back || self.begun < Some(Step::CommitImages)
    }

    /// True from the first step that needs the clients stopped until the last one has ended.
    pub fn must_clients_stay_stopped(&self) -> bool {
        let is_next_in_stop = self.left.first().is_some_and(|step| step.needs_clients_stopped());
        is_next_in_stop && (self.is_rolling_back || self.begun >= Some(Step::PrepareImages))
    }

    /// The progress from which a command goes on. That of a roll-back has the steps of the way back.
    pub fn toward(&self, goal: Goal) -> Result<Progress, OutOfOrder> {
        if goal == Goal::RollBack {
            return self.rolling_back();
        }

        match self.left.first().map(|step| step.goal()) {
            Some(pending) if pending < goal || self.is_rolling_back => Err(OutOfOrder::Unfinished(pending)),
            _ => Ok(self.clone()),
        }
    }

    fn rolling_back(&self) -> Result<Progress, OutOfOrder> {
        if self.is_rolling_back {
            return Ok(self.clone());
        }
        if !self.has_way_back() {
            return Err(OutOfOrder::Committed);
        }

        let needed = BACKWARD.iter().filter(|(_, undone)| Some(*undone) <= self.begun);
        Ok(Progress { left: needed.map(|(step, _)| *step).collect(), begun: None, is_rolling_back: true })
    }

    /// The next step of a command; `None` when it has reached its goal.
    pub fn next(&self, goal: Goal) -> Option<Step> {
        self.left.first().copied().filter(|step| step.goal() == goal)
    }

    pub fn begin(&mut self, step: Step) {
        assert_eq!(self.left.first(), Some(&step));
        self.begun = Some(step);
    }

    pub fn end(&mut self, step: Step) {
        assert_eq!(self.interrupted(), Some(step));
        self.left.remove(0);
    }
}
