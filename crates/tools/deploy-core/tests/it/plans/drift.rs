//! The cluster's copy of `cluster.toml`, and the changes that were made beside it.

use super::{SPEC, apply, has_in_order, host, plan, running};
use deploy_core::facts::{Package, State};
use deploy_core::{Daemon, World, files};

fn applied(text: &str) -> World {
    let mut world = running();
    for cluster in world.hosts.values_mut().flatten().flat_map(|host| &mut host.cluster) {
        cluster.applied_file = Some(text.to_owned());
    }
    world
}

fn undone(world: &World, spec: &str) -> Vec<String> {
    let plan = apply(world, spec);
    assert!(!plan.starts_with("refused"), "{plan}");
    plan.lines().filter_map(|line| Some(line.split_once(" after the last apply")?.0.to_owned())).collect()
}

#[test]
fn a_file_is_kept_when_all_else_is_done_and_comes_back_into_a_folder_without_one() {
    has_in_order(&apply(&running(), SPEC), &["run the steward", "keep a copy of the file"]);

    // Parts of the file wait for the upgrade then.
    let mut older = running();
    host(&mut older, "b").package = Package::Other;
    assert!(!apply(&older, SPEC).contains("keep a copy"));

    let mut world = applied(SPEC);
    assert!(!apply(&world, SPEC).contains("keep a copy"));
    assert!(plan(&world, |p| p.pull_conf(&["b"])).contains("WriteSpec(\"hosts.a"));

    world.files.insert(files::SPEC.into());
    assert!(!plan(&world, |p| p.pull_conf(&["b"])).contains("WriteSpec"));
}

#[test]
fn apply_names_what_it_undoes_and_not_what_the_file_changes() {
    let without_disk = SPEC.replacen("osds = ['sdb']", "osds = []", 1);
    assert_eq!(undone(&applied(&without_disk), &without_disk), ["osd.0 was made on /dev/sdb"]);
    assert_eq!(undone(&applied(&without_disk), SPEC), [""; 0]);
    assert_eq!(undone(&applied(SPEC), &without_disk), [""; 0]);

    let two_disks = SPEC.replacen("['sdb']", "['sdb', 'sdc']", 1);
    assert_eq!(undone(&applied(&two_disks), &two_disks), ["an OSD on /dev/sdc was removed"]);
    assert_eq!(undone(&applied(SPEC), &two_disks), [""; 0]);

    let mut world = applied(SPEC);
    host(&mut world, "b").daemons.push((Daemon::Mds("b".into()), State::Running));
    assert_eq!(undone(&world, SPEC), ["its mds was made"]);

    let (two_hosts, _) = SPEC.rsplit_once('\n').unwrap();
    assert_eq!(undone(&applied(two_hosts), two_hosts), ["it has joined the cluster"]);
}

#[test]
fn apply_names_a_schedule_that_only_the_last_file_had() {
    let schedule =
        "schedules.offsite = { job = 'snapshot', when = 'hourly', select = ['pool:data'], keep.last = 1 }";
    let newer = format!("{schedule}\n{SPEC}");
    let world = applied(&newer);

    assert!(apply(&world, SPEC).contains("the file of the last apply had [schedules.offsite]"));
    assert!(!apply(&world, &newer).contains("the file of the last apply"));
}
