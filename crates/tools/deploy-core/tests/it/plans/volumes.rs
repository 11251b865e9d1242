//! OSDs on logical volumes and multipath devices.

use super::*;

fn with_volumes() -> World {
    let mut world = running();
    for name in ["data", "journal", "other"] {
        let volume = blank(&format!("/dev/vg/{name}"));
        host(&mut world, "a").paths.push(PathInfo {
            kind: PathKind::Volume,
            drive: Some("/dev/sdx".into()),
            ..volume
        });
    }
    world
}

fn prepare(world: &World, disks: &str) -> String {
    plan(world, |p| p.prepare("a", &disks.parse().unwrap(), None))
}

#[test]
fn a_volume_takes_one_part_of_one_osd() {
    let world = with_volumes();
    assert_eq!(prepare(&world, "vg/data:vg/journal"), "a: prepare an OSD on /dev/vg/data:/dev/vg/journal; ");
    assert_eq!(plan(&world, |p| p.zap("a", "/dev/vg/data")), "a: wipe /dev/vg/data; ");

    let file = |items: &str| SPEC.replacen("'sdb'", &format!("'sdb', {items}"), 1);
    let shared_journal = file("'vg/data:vg/journal', 'vg/other:vg/journal'");
    has_in_order(&apply(&world, &shared_journal), &["refused", "two OSDs"]);
    has_in_order(
        &apply(&world, &file("{ data = 'vg/data', osds_per_device = 2 }")),
        &["refused", "no whole disk"],
    );
}

#[test]
fn a_volume_waits_until_the_upgrade_cannot_be_rolled_back() {
    for (level, is_refused) in [(4, true), (5, false)] {
        let mut world = with_volumes();
        world
            .hosts
            .values_mut()
            .flatten()
            .flat_map(|h| &mut h.cluster)
            .for_each(|c| c.format_level = Some(level));

        assert_eq!(prepare(&world, "sdc:vg/journal").contains("deploy finalize"), is_refused);
        assert!(!prepare(&world, "sdc").contains("refused"));
    }
}

#[test]
fn another_mapped_device_is_refused_with_a_way_out() {
    let mut world = running();
    host(&mut world, "a").paths[1] =
        PathInfo { kind: PathKind::Other, real: "/dev/dm-0".into(), ..blank("/dev/sdc") };
    has_in_order(&prepare(&world, "sdc"), &["refused", "not by LVM or multipath", "name that folder"]);
}
