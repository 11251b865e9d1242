//! The proposed number of OSDs on a drive, and copies that would share one.

use super::osds::{THREE, disks, divided, with};
use super::*;
use deploy_core::facts::OsdDomainPool;

const FAST: &str = "'nvme0n1', 'nvme1n1'";
const CODE: &str = "erasure_codes.disks = { k = 2, m = 1, failure_domain = 'osd' }\n";
const DANGER: &str = "/dev/sdc could hold several copies";

/// Beside its monitor and its OSD, the host `a` has two blank NVMe drives.
fn fast_host(cpus: u32, memory_gib: u64) -> World {
    let mut world = running();
    let a = host(&mut world, "a");
    a.cpus = cpus;
    a.memory_mib = memory_gib << 10;
    a.paths.extend(["/dev/nvme0n1", "/dev/nvme1n1"].map(blank));
    world
}

fn with_conf(world: World, lines: &str) -> World {
    World { conf: Conf::parse(&format!("{CONF}{lines}\n")).ok(), ..world }
}

fn with_pool(mut world: World, name: &str, class: Option<&str>) -> World {
    let pool = OsdDomainPool { name: name.into(), device_class: class.map(str::to_owned) };
    host(&mut world, "a").cluster.as_mut().unwrap().osd_domain_pools.push(pool);
    world
}

#[track_caller]
fn accepted(world: &World, file: &str) -> String {
    let text = apply(world, file);
    assert!(!text.starts_with("refused"), "{text}");
    text
}

/// The proposed numbers, as one digit for each drive.
#[track_caller]
fn proposed(world: &World, file: &str) -> String {
    accepted(world, file).lines().filter_map(|line| line.strip_prefix("proposed")?.chars().last()).collect()
}

#[test]
fn processors_and_memory_bound_the_proposal() {
    for (cpus, memory_gib, expected) in [
        (256, 1024, "44"),
        (19, 64, "44"),
        (18, 64, "33"),
        (11, 64, "22"),
        (10, 64, ""),
        (64, 28, "22"),
        (64, 27, ""),
    ] {
        assert_eq!(proposed(&fast_host(cpus, memory_gib), &with(FAST)), expected, "{cpus}, {memory_gib}");
    }
    assert_eq!(proposed(&with_conf(fast_host(64, 27), "osd_memory_target = 2G"), &with(FAST)), "44");

    let with_guests = with(FAST).replacen("'mon'", "'mon', 'cloud', 'compute'", 1);
    assert_eq!(proposed(&fast_host(64, 512), &with_guests), "33");
    assert_eq!(proposed(&fast_host(256, 96), &with_guests), "22");
}

#[test]
fn only_large_blank_nvme_drives_get_a_proposal() {
    let mut world = fast_host(64, 512);
    assert!(!accepted(&world, &with(FAST)).contains("share"), "the plan follows the file");
    assert_eq!(proposed(&world, &with("'sdc', { data = 'nvme0n1', osds_per_device = 2 }")), "");

    let paths = &mut host(&mut world, "a").paths;
    paths[0].real = "/dev/nvme9n1".into();
    paths[2].kind = PathKind::Partition;
    paths[3].bytes = 480_000_000_000;
    paths[4].bytes = 240_000_000_000;
    assert_eq!(proposed(&world, SPEC), "", "its OSD exists");
    assert_eq!(proposed(&world, &with(FAST)), "2");
    assert_eq!(proposed(&world, &with("'nvme0n1:sdd'")), "", "a partition takes one journal");
}

#[test]
fn nothing_is_proposed_where_copies_could_share_a_drive() {
    let world = || fast_host(64, 512);
    let file = with(FAST);
    assert_eq!(proposed(&world(), &file.replacen("['sdb']", "[]", 1)), "", "two hosts");
    assert_eq!(proposed(&world(), &format!("{CODE}{file}")), "");
    assert_eq!(proposed(&with_conf(world(), "osd crush chooseleaf type = 0"), &file), "");
    assert_eq!(proposed(&with_pool(world(), "p", None), &file), "");
    assert_eq!(proposed(&with_pool(world(), "p", Some("hdd")), &file), "44");
}

#[test]
fn a_file_may_not_bring_copies_onto_one_drive() {
    let file = with(THREE);
    let by_osd = "osd_crush_chooseleaf_type = 0";
    for (world, code, cause) in [
        (with_conf(running(), by_osd), "", "ceph.conf"),
        (with_pool(running(), "p", Some("ssd")), "", "the pool p"),
        (running(), CODE, "erasure_codes.disks"),
        (with_pool(divided(&[0, 1, 2]), "p", None), CODE, "erasure_codes.disks"),
    ] {
        has_in_order(&apply(&world, &format!("{code}{file}")), &["refused", DANGER, cause]);
    }

    let one_copy = with_conf(running(), &format!("{by_osd}\nosd_pool_default_size = 1"));
    for world in [one_copy, with_pool(running(), "p", Some("hdd"))] {
        assert!(!accepted(&world, &file).contains(DANGER));
    }
}

#[test]
fn partitions_count_as_their_drive() {
    let mut world = with_pool(running(), "p", None);
    for path in ["/dev/sdc1", "/dev/sdc2"] {
        let partition = PathInfo { kind: PathKind::Partition, drive: Some("/dev/sdc".into()), ..blank(path) };
        host(&mut world, "a").paths.push(partition);
    }

    has_in_order(&apply(&world, &with("'sdc1', 'sdc2'")), &["refused", DANGER]);
    assert!(!accepted(&world, &with("'sdc1:sdc2', 'sdd'")).contains(DANGER));
}

#[test]
fn a_drive_that_is_shared_already_stays_with_a_warning() {
    let file = format!("{CODE}{}", with(THREE));
    has_in_order(&accepted(&with_pool(divided(&[0, 2]), "disks.data", None), &file), &["share 2 of", DANGER]);

    let mut world = with_pool(divided(&[0, 1, 2]), "p", Some("fast"));
    assert_eq!(apply(&world, &with(THREE)), IDLE);
    for osd in &mut host(&mut world, "a").cluster.as_mut().unwrap().osds {
        osd.device_class = Some("fast".into());
    }
    has_in_order(&apply(&world, &with(THREE)), &[IDLE, DANGER]);
}

#[test]
fn the_commands_for_single_osds_warn() {
    let world = with_pool(running(), "p", None);
    has_in_order(&plan(&world, |p| p.prepare("a", &disks(THREE), None)), &["share 3 of", DANGER]);
    has_in_order(&plan(&world, |p| p.replace_osd(0, "a", &disks(THREE), false)), &["prepare", DANGER]);
}
