//! The second CRUSH hierarchy, from its creation to its end.

use crate::cluster::{self, SSD_RULE};
use crush::CrushMap;
use std::sync::Arc;
use takeover_core::twins;
use types::osdmap::{OsdMap, WEIGHT_IN};

/// Edits the map as the command does, twice, and checks that no pool moves.
fn edit(map: &mut OsdMap, change: impl Fn(&mut CrushMap)) {
    let mut edited = CrushMap::clone(&map.crush);
    change(&mut edited);
    edited.validate().unwrap();
    assert_eq!(twins::moved_pool(map, &edited), None);

    let mut again = edited.clone();
    change(&mut again);
    assert_eq!(again, edited);
    map.crush = Arc::new(edited);
}

fn placements(map: &OsdMap, rule: &str) -> Vec<Vec<i32>> {
    let rule = map.crush.rule_id(rule).unwrap();
    (0..50).map(|x| map.crush.do_rule(rule, x, 3, &[WEIGHT_IN; 12], None)).collect()
}

/// The cluster with the twins, and with the OSDs 6 to 11 in them. From 9 on they are SSDs.
fn with_new_osds() -> OsdMap {
    let mut map = cluster::map();
    cluster::add_pool(&mut map, "fast", "rbd").crush_rule = SSD_RULE;
    edit(&mut map, |crush| twins::add_buckets(crush).unwrap());

    let crush = Arc::make_mut(&mut map.crush);
    for id in 6..12 {
        let location = twins::location(crush, &format!("h{}", id % 3 + 1)).unwrap();
        cluster::add_osd(crush, id, &location, if id < 9 { "hdd" } else { "ssd" });
    }
    map.osd_weight = Arc::new(vec![WEIGHT_IN; 12]);

    for rule in [0, SSD_RULE] {
        edit(&mut map, |crush| assert!(twins::add_rule(crush, rule).is_ok()));
    }
    map
}

#[test]
fn no_rule_leads_to_both_kinds_of_osds() {
    let map = with_new_osds();
    let cases = [
        ("replicated_rule", 0..6),
        ("fast", 3..6),
        ("replicated_rule-loligo", 6..12),
        ("fast-loligo", 9..12),
    ];
    for (rule, osds) in cases {
        for placed in placements(&map, rule) {
            assert_eq!(placed.iter().filter(|osd| osds.contains(*osd)).count(), 3, "{rule}: {placed:?}");
        }
    }

    let names: Vec<_> = map.crush.above(8).into_iter().map(|(_, name)| name).collect();
    assert_eq!(names, ["h3-loligo", "r2-loligo", "default-loligo"]);
}

#[test]
fn a_roll_back_leaves_the_former_map() {
    let mut map = with_new_osds();
    assert!(twins::remove(&mut CrushMap::clone(&map.crush)).is_err());

    (6..12).for_each(|id| Arc::make_mut(&mut map.crush).remove_item(id).unwrap());
    edit(&mut map, |crush| twins::remove(crush).unwrap());
    assert_eq!(map.crush.name_map, cluster::map().crush.name_map);
    assert_eq!(map.crush.rule_name_map, cluster::map().crush.rule_name_map);
}

#[test]
fn the_twins_end_up_with_the_former_names_and_rules() {
    let mut map = with_new_osds();
    let before = placements(&map, "fast-loligo");
    map.pools = Arc::default();
    (0..6).for_each(|id| Arc::make_mut(&mut map.crush).remove_item(id).unwrap());
    Arc::make_mut(&mut map.crush).add_bucket("later", "host").unwrap();
    Arc::make_mut(&mut map.crush).remove_rule("fast").unwrap();

    // A repeated step begins with the first edit again.
    for _ in 0..2 {
        edit(&mut map, |crush| twins::redirect_rules(crush).unwrap());
        edit(&mut map, |crush| twins::replace_originals(crush).unwrap());
    }

    assert_eq!(placements(&map, "fast"), before);
    assert_eq!(map.crush.rule_name_map, cluster::map().crush.rule_name_map);
    assert_eq!(map.crush.above(8), cluster::map().crush.above(2));
    assert_eq!(twins::all(&map.crush), [""; 0]);
    assert!(map.crush.item_id("later").is_some());
}

#[test]
fn an_edit_that_moves_data_is_noticed() {
    let map = cluster::map();
    let mut edited = CrushMap::clone(&map.crush);
    edited.set_item_weight(0, 0x4_0000).unwrap();
    assert_eq!(twins::moved_pool(&map, &edited), Some("vms"));
}
