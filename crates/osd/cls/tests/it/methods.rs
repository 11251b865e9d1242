//! The table of methods against what a stock OSD registers (golden/methods.txt): names, and whether they read
//! and write, which decides on the caps that a call needs and on its order among writes.

use std::collections::{BTreeMap, BTreeSet};

#[test]
fn methods_are_stocks() {
    let mut stock: BTreeMap<&str, u32> = include_str!("../golden/methods.txt")
        .lines()
        .filter(|l| !l.starts_with('#'))
        .map(|l| l.split_once(' ').expect("name and flags"))
        .map(|(name, flags)| (name, flags.parse::<u32>().expect("a number") & 3))
        .collect();

    let class_of = |name: &str| name.split('.').next().expect("one part at least").to_owned();
    let classes: BTreeSet<String> = stock.keys().map(|n| class_of(n)).collect();
    for absent in cls::ABSENT {
        assert!(classes.contains(*absent) && cls::class(absent.as_bytes()).is_err(), "{absent}");
    }

    stock.retain(|name, _| !cls::ABSENT.contains(&class_of(name).as_str()));
    let mut ours = BTreeMap::new();
    for class in cls::classes().iter().filter(|class| class.name != cls::s3::CLASS.name) {
        for m in class.methods {
            ours.insert(format!("{}.{}", class.name, m.name), u32::from(m.reads) | u32::from(m.writes) << 1);
        }
    }

    let stock: BTreeMap<String, u32> = stock.into_iter().map(|(n, f)| (n.to_owned(), f)).collect();
    let differ = |a: &BTreeMap<String, u32>, b: &BTreeMap<String, u32>| {
        a.iter().filter(|(n, f)| b.get(*n) != Some(f)).map(|(n, f)| format!("{n} {f}")).collect::<Vec<_>>()
    };
    assert_eq!(differ(&stock, &ours), Vec::<String>::new(), "stock's that we have not");
    let own = ["rbd.object_map_get_seal 1", "rbd.object_map_seal 3"];
    assert_eq!(differ(&ours, &stock), own, "ours that stock has not");
}
