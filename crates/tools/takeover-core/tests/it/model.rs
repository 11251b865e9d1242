//! A model of a cluster under a takeover. The command is killed between any two changes, and the operator
//! tries all commands in any order. Clients write whenever the takeover lets them.
//!
//! The model's steps demand what the real ones need, so a wrong order of steps or a missing undo fails here.

use rng::Rng;
use std::collections::BTreeSet;
use takeover_core::names::{self, Handover};
use takeover_core::{Goal, OutOfOrder, Progress, Step};

const NAME: &str = "data";

#[derive(Clone, Debug, PartialEq)]
struct Pool {
    name: String,
    writes: BTreeSet<u32>,
}

/// Where an image, its group, or a file system is.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Location {
    Old,
    Between,
    New,
}

#[derive(Clone, Debug, PartialEq)]
struct World {
    is_claimed: bool,
    has_twins: bool,
    has_new_osds: bool,
    has_old_osds: bool,
    has_old_mdss: bool,
    has_old_monitors: bool,
    old: Option<Pool>,
    new: Option<Pool>,
    image: Location,
    is_image_copied: bool,
    group: Location,
    file_system: Location,
    has_limits: bool,
    acknowledged: BTreeSet<u32>,
}

struct Killed;

struct Model {
    world: World,
    stored: Progress,
    /// The changes that the command makes before it is killed.
    fuel: u64,
}

impl Model {
    fn new() -> Model {
        let world = World {
            is_claimed: false,
            has_twins: false,
            has_new_osds: false,
            has_old_osds: true,
            has_old_mdss: true,
            has_old_monitors: true,
            old: Some(Pool { name: NAME.into(), writes: BTreeSet::new() }),
            new: None,
            image: Location::Old,
            is_image_copied: false,
            group: Location::Old,
            file_system: Location::Old,
            has_limits: false,
            acknowledged: BTreeSet::new(),
        };
        Model { world, stored: Progress::default(), fuel: 0 }
    }

    fn change(&mut self) -> Result<&mut World, Killed> {
        self.fuel = self.fuel.checked_sub(1).ok_or(Killed)?;
        Ok(&mut self.world)
    }

    fn store(&mut self, progress: &Progress) -> Result<(), Killed> {
        self.change()?;
        self.stored = serde_json::from_str(&serde_json::to_string(progress).unwrap()).unwrap();
        Ok(())
    }

    /// True if the command has reached its goal.
    fn command(&mut self, goal: Goal, fuel: u64) -> Result<bool, OutOfOrder> {
        self.fuel = fuel;
        let progress = self.stored.toward(goal)?;
        Ok(self.take_all(progress, goal).is_ok())
    }

    fn take_all(&mut self, mut progress: Progress, goal: Goal) -> Result<(), Killed> {
        while let Some(step) = progress.next(goal) {
            progress.begin(step);
            self.store(&progress)?;
            self.take(step)?;
            progress.end(step);
            self.store(&progress)?;
            if !progress.must_clients_stay_stopped() {
                self.client_writes();
            }
        }
        self.store(&progress)
    }

    fn take(&mut self, step: Step) -> Result<(), Killed> {
        let before = self.world.clone();
        match step {
            Step::Claim => self.change()?.is_claimed = true,
            Step::AddBuckets => self.change()?.has_twins = true,
            Step::AddOsds => self.change()?.has_new_osds = true,
            Step::CreatePools => {
                let empty = Pool { name: names::of_successor(NAME), writes: BTreeSet::new() };
                self.change()?.new.get_or_insert(empty);
            }
            Step::FirstCopy => self.change()?.new.as_mut().unwrap().writes = before.old.unwrap().writes,
            Step::PrepareImages => self.carry(|world| &mut world.image, Location::New)?,
            Step::MoveGroups => self.carry(|world| &mut world.group, Location::New)?,
            Step::CopyParents => assert_eq!(before.image, Location::New),
            Step::SwitchFileSystems => self.carry(|world| &mut world.file_system, Location::New)?,
            Step::SwitchPools => self.hand_over(false)?,
            Step::CopyImages => {
                assert!(!before.has_limits, "a quota would hold up the copy");
                self.change()?.is_image_copied = true;
            }
            Step::SetLimits => self.change()?.has_limits = true,
            Step::CommitImages => assert!(before.is_image_copied),
            Step::RemoveOldPools => self.change()?.old = None,
            Step::ReplaceMdss => self.change()?.has_old_mdss = false,
            Step::RetireOsds => self.change()?.has_old_osds = false,
            Step::ReplaceMonitors => self.change()?.has_old_monitors = false,
            Step::Finalize => {
                assert!(!before.has_old_osds && !before.has_old_monitors && !before.has_old_mdss);
                self.change()?.is_claimed = false;
            }
            Step::ReturnGroups => self.carry(|world| &mut world.group, Location::Old)?,
            Step::ReturnImages => {
                self.change()?.is_image_copied = false;
                self.carry(|world| &mut world.image, Location::Old)?;
            }
            Step::ReturnFileSystems => self.carry(|world| &mut world.file_system, Location::Old)?,
            Step::ReturnPools => self.hand_over(true)?,
            Step::RemoveNewPools => {
                self.change()?.has_limits = false;
                self.change()?.new = None;
            }
            Step::RemoveOsds => self.change()?.has_new_osds = false,
            Step::RemoveBuckets => self.change()?.has_twins = false,
            Step::Release => self.change()?.is_claimed = false,
        }

        self.check();
        Ok(())
    }

    fn carry(&mut self, what: fn(&mut World) -> &mut Location, to: Location) -> Result<(), Killed> {
        if *what(&mut self.world) != to {
            *what(self.change()?) = Location::Between;
            *what(self.change()?) = to;
        }
        Ok(())
    }

    fn hand_over(&mut self, is_back: bool) -> Result<(), Killed> {
        fn sides(world: &mut World, is_back: bool) -> (&mut Pool, &mut Pool) {
            let old = world.old.as_mut().unwrap();
            let new = world.new.as_mut().unwrap();
            if is_back { (new, old) } else { (old, new) }
        }

        let (giver, taker) = sides(&mut self.world, is_back);
        let next = names::next(NAME, &giver.name, &taker.name);
        if next == Handover::CopyAndGiveUp {
            sides(self.change()?, is_back).1.writes.clear();
            let (giver, taker) = sides(self.change()?, is_back);
            taker.writes = giver.writes.clone();

            let spare_name = if is_back { names::of_successor } else { names::of_retired };
            sides(self.change()?, is_back).0.name = spare_name(NAME);
        }
        if next != Handover::Done {
            sides(self.change()?, is_back).1.name = NAME.into();
        }
        Ok(())
    }

    /// A client finds all its data under the pool's name, and adds to it.
    fn client_writes(&mut self) {
        let world = &mut self.world;
        let is_new = world.new.as_ref().is_some_and(|pool| pool.name == NAME);
        let location = if is_new { Location::New } else { Location::Old };
        assert_eq!([world.image, world.group, world.file_system], [location; 3]);

        let pool = if is_new { &mut world.new } else { &mut world.old };
        let pool = pool.as_mut().unwrap();
        assert_eq!(pool.name, NAME);
        assert_eq!(pool.writes, world.acknowledged);

        let write = world.acknowledged.len() as u32;
        pool.writes.insert(write);
        world.acknowledged.insert(write);
    }

    /// What holds after any change.
    fn check(&self) {
        let world = &self.world;
        assert!(world.old.iter().chain(&world.new).any(|pool| pool.writes == world.acknowledged));
        assert!(world.old.is_none() || world.has_old_osds);
        assert!(world.new.is_none() || world.has_new_osds);
        assert!(!world.has_new_osds || world.has_twins);

        for location in [world.image, world.group, world.file_system] {
            assert!(location == Location::New || world.old.is_some());
            assert!(location == Location::Old || world.new.is_some());
        }
        if self.stored.has_way_back() {
            assert!(world.old.is_some() && world.has_old_mdss && world.has_old_monitors);
        }
    }

    fn between_commands(&mut self) {
        self.check();
        if !self.stored.must_clients_stay_stopped() {
            self.client_writes();
        }
    }

    fn assert_is_as_before(&self) {
        let acknowledged = self.world.acknowledged.clone();
        let old = Some(Pool { name: NAME.into(), writes: acknowledged.clone() });
        assert_eq!(self.world, World { old, acknowledged, ..Model::new().world });
    }

    fn assert_is_loligo(&self) {
        let world = &self.world;
        assert_eq!(world.old, None);
        assert_eq!(world.new, Some(Pool { name: NAME.into(), writes: world.acknowledged.clone() }));
        assert!(world.has_limits);
        assert!(!(world.is_claimed || world.has_old_osds || world.has_old_mdss || world.has_old_monitors));
    }
}

const FORWARD: [Goal; 3] = [Goal::Start, Goal::Switch, Goal::Commit];
/// More changes than any command makes.
const ENOUGH: u64 = 40;

/// A takeover whose command for `goal` was killed after so many changes.
fn killed_in(goal: Goal, fuel: u64) -> Model {
    let mut model = Model::new();
    for earlier in FORWARD.into_iter().filter(|earlier| *earlier < goal) {
        assert_eq!(model.command(earlier, ENOUGH), Ok(true));
    }

    model.command(goal, fuel).unwrap();
    model.between_commands();
    model
}

#[test]
fn a_command_that_is_killed_anywhere_goes_on() {
    for (goal, fuel) in FORWARD.into_iter().flat_map(|goal| (0..ENOUGH).map(move |fuel| (goal, fuel))) {
        let mut model = killed_in(goal, fuel);
        for goal in FORWARD {
            assert_eq!(model.command(goal, ENOUGH), Ok(true));
        }
        model.assert_is_loligo();
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_roll_back_from_anywhere_restores_ceph_also_if_it_is_killed() {
    let mut origins = BTreeSet::new();
    for (goal, fuel) in FORWARD.into_iter().flat_map(|goal| (0..ENOUGH).map(move |fuel| (goal, fuel))) {
        for fuel_back in 0..ENOUGH {
            let mut model = killed_in(goal, fuel);
            let origin = model.stored.interrupted();
            if goal == Goal::Commit && fuel > 0 {
                assert_eq!(model.command(Goal::RollBack, ENOUGH), Err(OutOfOrder::Committed));
                continue;
            }

            model.command(Goal::RollBack, fuel_back).unwrap();
            model.between_commands();
            assert_eq!(model.command(Goal::RollBack, ENOUGH), Ok(true));
            model.assert_is_as_before();
            origins.extend(origin);
        }
    }

    let reversible = Progress::default().left().iter().filter(|step| step.goal() < Goal::Commit).count();
    assert_eq!(origins.len(), reversible);
}

#[test]
#[ignore = "slow: CI runs it"]
fn commands_in_any_order_end_in_loligo_or_in_ceph() {
    let mut ends = [0, 0];
    for seed in 0..2000 {
        let mut rng = Rng::new(seed);
        let mut model = Model::new();
        while !model.stored.left().is_empty() {
            let goal = if rng.one_in(25) { Goal::RollBack } else { *rng.pick(&FORWARD) };
            let before = model.world.clone();
            if model.command(goal, rng.below(12)).is_err() {
                assert_eq!(model.world, before, "seed {seed}");
            }
            model.between_commands();
        }

        match model.stored.has_way_back() {
            true => model.assert_is_as_before(),
            false => model.assert_is_loligo(),
        }
        ends[usize::from(model.stored.has_way_back())] += 1;
    }

    assert!(ends.iter().all(|count| *count > 200), "{ends:?}");
}

#[test]
fn a_command_waits_for_the_one_before_it() {
    let mut model = killed_in(Goal::Switch, 3);
    assert_eq!(model.command(Goal::Commit, ENOUGH), Err(OutOfOrder::Unfinished(Goal::Switch)));

    assert_eq!(model.command(Goal::RollBack, 1), Ok(false));
    for goal in FORWARD {
        assert_eq!(model.command(goal, ENOUGH), Err(OutOfOrder::Unfinished(Goal::RollBack)));
    }
}
