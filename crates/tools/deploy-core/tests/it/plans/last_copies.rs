//! What `disk zap`, `purgedata` and `forgetkeys` delete only with a flag.

use super::*;
use deploy_core::marks;
use deploy_core::path_info::UnknownContent;

const FLAG: &str = "--yes-i-really-mean-it";
const WIPES: &str = "a: wipe /dev/sdc; ";

fn without_quorum(mut world: World) -> World {
    world.hosts.values_mut().flatten().for_each(|host| host.cluster = None);
    world
}

fn purged(mut world: World, names: &[&str]) -> World {
    for name in names {
        host(&mut world, name).package = Package::Missing;
        host(&mut world, name).cluster = None;
    }
    world
}

fn meant(world: World) -> World {
    World { may_wipe_last_copies: true, ..world }
}

/// The disk sdc of the host a has a part of the OSD with this uuid, and no record names it.
fn with_stray(uuid: &str) -> World {
    let mut world = running();
    let sdc = &mut host(&mut world, "a").paths[1];
    sdc.uuids.insert(uuid.into());
    sdc.has_osd_marks = true;
    world
}

fn zap(world: &World) -> String {
    plan(world, |p| p.zap("a", "/dev/sdc"))
}

#[test]
fn a_part_of_a_mapped_osd_is_checked_before_anything_is_wiped() {
    let both = plan(&with_stray("b"), |p| p.zap("a", "/dev/sdd").and_then(|()| p.zap("a", "/dev/sdc")));
    has_in_order(&both, &["check that osd.1 has no last copy", "wipe /dev/sdd", "wipe /dev/sdc"]);

    assert_eq!(zap(&with_stray("removed")), WIPES);
    assert_eq!(zap(&meant(with_stray("b"))), WIPES);
}

/// A world with a stray disk of an OSD that its host has never had.
fn with_unknown(uuid: &str) -> World {
    let mut world = with_stray(uuid);
    let content =
        UnknownContent { path: "/dev/sdc1".into(), kind: "xfs".into(), uuids: [uuid.into()].into() };
    host(&mut world, "a").paths[1].unknown.push(content);
    world
}

#[test]
fn foreign_content_is_wiped_only_with_the_flag() {
    let refusal = ["refused", "/dev/sdc1 has content that is not known as this cluster's: xfs", FLAG];
    let foreign = || with_unknown("of another cluster");
    has_in_order(&zap(&foreign()), &refusal);
    has_in_order(&zap(&purged(foreign(), &["a", "b", "c"])), &refusal);
    has_in_order(&plan(&foreign(), |p| p.zap_for("a", &"sdc".parse().unwrap())), &refusal);
    assert_eq!(zap(&meant(foreign())), WIPES);

    let mut world = foreign();
    host(&mut world, "a").paths[1].kind = PathKind::Partition;
    has_in_order(&plan(&world, |p| p.replace_osd(0, "a", &"sdd:sdc".parse().unwrap(), true)), &refusal);

    has_in_order(&zap(&with_unknown("b")), &["check that osd.1 has no last copy", "wipe /dev/sdc"]);
}

#[test]
fn without_a_quorum_an_osds_disk_is_wiped_only_if_the_cluster_is_gone() {
    let down = || without_quorum(with_stray("b"));
    has_in_order(&zap(&down()), &["refused", "no monitor can tell", FLAG]);
    assert_eq!(zap(&meant(down())), WIPES);
    assert_eq!(zap(&without_quorum(running())), WIPES);

    let mut gone = purged(down(), &["a", "b", "c"]);
    assert_eq!(zap(&gone), WIPES);

    gone.hosts.insert("b".into(), Err(Failure::new("no route", "")));
    has_in_order(&zap(&gone), &["refused", FLAG]);
}

#[test]
fn outside_the_working_folder_a_host_in_service_keeps_an_osds_disk() {
    let outside = |world| World { conf: None, files: Default::default(), ..world };
    has_in_order(&zap(&outside(with_stray("b"))), &["refused", "working folder", FLAG]);
    assert_eq!(zap(&meant(outside(with_stray("b")))), WIPES);
    assert_eq!(zap(&outside(purged(with_stray("b"), &["a"]))), WIPES);

    let mut other_data = outside(with_stray("b"));
    host(&mut other_data, "a").paths[1].has_osd_marks = false;
    assert_eq!(zap(&other_data), WIPES);
}

#[test]
fn the_last_store_of_a_cluster_in_service_needs_the_flag() {
    let purge = |world: &World, names: &[&str]| plan(world, |p| p.purge_data(names));
    let all = ["a", "b", "c"];
    assert!(!purge(&purged(running(), &["a", "b"]), &["a", "b"]).contains("refused"));
    assert!(!purge(&purged(running(), &all), &all).contains("refused"));

    let mut world = purged(running(), &["a", "b"]);
    host(&mut world, "c").daemons.remove(0);
    assert!(!purge(&world, &["a"]).contains("refused"));
    has_in_order(&purge(&world, &["a", "b"]), &["refused", "last monitor's store", FLAG]);
    assert!(!purge(&meant(world), &["a", "b"]).contains("refused"));

    let mut world = purged(running(), &["a"]);
    host(&mut world, "a").daemons.push((Daemon::Cloud, State::Stopped));
    has_in_order(&purge(&world, &["a"]), &["refused", "last cloud node", FLAG]);

    let mut world = purged(running(), &["a"]);
    host(&mut world, "a").osds[0].journal = Some("/var/lib/ceph/journal".into());
    has_in_order(
        &purge(&world, &["a"]),
        &["b: check that osd.0 has no last copy", "a: delete /var/lib/ceph"],
    );
}

#[test]
fn hosts_that_do_not_answer_may_need_the_last_store() {
    let mut world = purged(running(), &["a"]);
    for name in ["b", "c"] {
        world.hosts.insert(name.into(), Err(Failure::new("no route", "")));
    }

    let purge = |world: &World| plan(world, |p| p.purge_data(&["a"]));
    has_in_order(&purge(&world), &["refused", "last monitor's store", "b does not answer", FLAG]);
    assert!(!purge(&meant(world)).contains("refused"));
}

#[test]
fn the_keys_stay_while_osds_outlive_their_monitors() {
    let forget = |world: &World| plan(world, |p| p.forget_keys());
    assert!(forget(&running()).contains("Delete"));

    let mut world = without_quorum(running());
    world.hosts.values_mut().flatten().for_each(|host| _ = host.daemons.remove(0));
    has_in_order(&forget(&world), &["refused", FLAG]);
    assert!(forget(&meant(world.clone())).contains("Delete"));
    assert!(forget(&purged(world, &["a", "b", "c"])).contains("Delete"));
}

#[test]
fn the_keys_stay_while_only_silent_hosts_may_have_a_copy() {
    let forget = |world: &World| plan(world, |p| p.forget_keys());
    let mut world = running();
    world.hosts.insert("a".into(), Err(Failure::new("no route", "")));
    assert!(forget(&world).contains("Delete"));

    world.hosts.values_mut().for_each(|host| *host = Err(Failure::new("no route", "")));
    has_in_order(&forget(&world), &["refused", "a does not answer", FLAG]);
    assert!(forget(&meant(world)).contains("Delete"));
}

#[test]
fn a_bluestore_label_and_a_wrapped_journal_tell_their_osd() {
    const UUID: &str = "07070707-0707-0707-0707-070707070707";
    let label = format!("bluestore block device\n{UUID}\n");
    assert_eq!(marks::osd_uuid(label.as_bytes()).as_deref(), Some(UUID));
    assert_eq!(marks::osd_uuid(&label.as_bytes()[..40]), None);

    let journal = [&[1; 8192][..], b"ljournal", &[0; 8], &[7; 16]].concat();
    assert_eq!(marks::osd_uuid(&journal).as_deref(), Some(UUID));
    assert_eq!(marks::osd_uuid(&journal[1..]), None);
}

#[test]
fn a_physical_volume_tells_the_osds_of_its_logical_ones() {
    const UUID: &str = "07070707-0707-0707-0707-070707070707";
    let text = format!("\0tags = [\"ceph.osd_id=7\", \"loligo.osd_fsid={UUID}\", \"ceph.osd_fsid=0707");
    assert_eq!(Vec::from_iter(marks::tagged_uuids(text.as_bytes())), [UUID]);
}

#[test]
fn the_volumes_of_cephs_osds_need_an_answer_of_their_own_cluster() {
    let of_ceph = || {
        let mut world = with_stray("removed");
        host(&mut world, "a").paths[1].has_ceph_volumes = true;
        world
    };
    assert_eq!(zap(&of_ceph()), WIPES);

    // The hosts have Ceph's packages, and not ours.
    has_in_order(&zap(&purged(of_ceph(), &["a", "b", "c"])), &["refused", FLAG]);

    let mut foreign = of_ceph();
    host(&mut foreign, "a").conf = Some("[global]\nfsid = other\n".into());
    has_in_order(&zap(&foreign), &["refused", FLAG]);
    assert_eq!(zap(&meant(foreign)), WIPES);
}

#[test]
fn a_replacement_wipes_no_journal_of_another_osd() {
    for (uuid, is_refused) in [("a", false), ("b", true)] {
        let mut world = with_stray(uuid);
        host(&mut world, "a").paths[1].kind = PathKind::Partition;

        let text = plan(&world, |p| p.replace_osd(0, "a", &"sdd:sdc".parse().unwrap(), true));
        assert_eq!(text.contains("holds a part of osd.1"), is_refused, "{text}");
        assert_eq!(text.contains("wipe /dev/sdc"), !is_refused, "{text}");
    }
}

#[test]
fn no_empty_cloud_begins_beside_the_agents_of_a_lost_one() {
    let spec = SPEC.replace("'mon'", "'mon', 'cloud', 'compute'");
    let mut world = running();
    assert!(apply(&world, &spec).contains("a: run the cloud"), "{}", apply(&world, &spec));

    host(&mut world, "b").daemons.push((Daemon::Agent, State::Running));
    has_in_order(&apply(&world, &spec), &["refused", "no host has that cloud's database"]);
}
