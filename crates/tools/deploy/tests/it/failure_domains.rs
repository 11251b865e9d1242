//! Which pools may keep several copies on one host.

use deploy::host::cluster::osd_domain_pools;
use serde_json::json;

#[test]
fn a_pool_counts_if_its_rule_chooses_several_single_osds() {
    let classes = |size: u32, root: &str, choices: &[(&str, u32)]| {
        let mut steps = vec![json!({"op": "take", "item_name": root})];
        steps.extend(
            choices.iter().map(|(kind, num)| json!({"op": "choose_firstn", "type": kind, "num": num})),
        );

        let rules = json!([{"rule_id": 0, "steps": []}, {"rule_id": 5, "steps": steps}]);
        let map = json!({"pools": [{"pool_name": "p", "size": size, "crush_rule": 5}]});
        osd_domain_pools(&map, &rules).into_iter().map(|pool| pool.device_class).collect::<Vec<_>>()
    };

    assert_eq!(classes(3, "default", &[("osd", 0)]), [None]);
    assert_eq!(classes(6, "default~hdd", &[("host", 3), ("osd", 2)]), [Some("hdd".to_owned())]);
    assert_eq!(classes(3, "default", &[("host", 0), ("osd", 1)]), []);
    assert_eq!(classes(1, "default", &[("osd", 0)]), []);
}
