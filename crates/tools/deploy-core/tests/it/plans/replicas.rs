//! A cluster that begins on a single host, and grows.

use super::*;

const SINGLE: &str = "keep replicas on different disks of the single host";
const SPREAD: &str = "spread the replicas over the hosts";
const ONE: &str = "hosts.a = { roles = ['mon', 'cloud'], osds = ['sdb', 'sdc', 'sdd'] }";

fn bare_with_three_disks() -> World {
    let mut world = bare();
    host(&mut world, "a").paths.extend(["/dev/sdc", "/dev/sdd"].map(blank));
    world
}

fn with_rule(mut world: World) -> World {
    world
        .hosts
        .values_mut()
        .flatten()
        .flat_map(|h| &mut h.cluster)
        .for_each(|c| c.has_single_host_rule = true);
    world
}

#[test]
fn a_single_host_gets_its_rule_before_its_first_pool() {
    let text = apply(&bare_with_three_disks(), &format!("initial.images.tiny = 'tiny.raw'\n{ONE}"));
    has_in_order(&text, &["activate the OSD on /dev/sdd", SINGLE, "make the cloud's pools"]);
    assert!(!text.contains("takes no writes"), "{text}");
}

#[test]
fn replicas_never_come_onto_one_drive_or_off_other_hosts() {
    let divided = ONE.replace("'sdd'", "{ data = 'sdd', osds_per_device = 2 }");
    assert!(!apply(&bare_with_three_disks(), &divided).contains(SINGLE));

    let shrunk = apply(&running(), ONE);
    assert!(shrunk.contains("move all data away"), "{shrunk}");
    assert!(!shrunk.contains(SINGLE), "{shrunk}");
}

#[test]
fn the_rule_goes_when_each_replica_has_a_host() {
    assert!(!apply(&running(), SPEC).contains(SPREAD));
    assert!(apply(&with_rule(running()), SPEC).contains(SPREAD));

    let two = apply(&with_rule(running()), &SPEC.replacen("osds = ['sdb']", "osds = []", 1));
    assert!(!two.contains(SPREAD), "{two}");
    assert!(two.contains("one host can have all replicas of an object until 3 hosts"), "{two}");
}

#[test]
fn a_drive_with_the_journals_of_several_replicas_is_named() {
    const WARNING: &str = "one drive may take all replicas";
    let mut world = bare_with_three_disks();
    host(&mut world, "a").paths.iter_mut().for_each(|path| path.drive = Some(path.path.clone()));
    assert!(!apply(&world, ONE).contains(WARNING));

    let shared = apply(&world, &ONE.replace("'sdb', 'sdc', 'sdd'", "'sdb:sdd', 'sdc:sdd'"));
    has_in_order(&shared, &[SINGLE, WARNING]);
}
