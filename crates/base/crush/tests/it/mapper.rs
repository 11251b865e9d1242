//! Rules that find nothing.

use crush::{CrushMap, ITEM_NONE, Rule, Step, op};

/// Found by the fuzzer: each try in an empty bucket was free, so that four thousand million of them took
/// a minute.
#[test]
fn tries_without_end_in_an_empty_bucket_come_to_an_end() {
    let mut m = CrushMap::new_default(1);
    m.tunables.choose_total_tries = u32::MAX;

    let run = |m: &CrushMap, op: u32| {
        let mut m = m.clone();
        let take = Step { op: op::TAKE, arg1: -1, arg2: 0 };
        let steps = vec![take, Step { op, arg1: 0, arg2: 1 }, Step { op: op::EMIT, arg1: 0, arg2: 0 }];
        m.rules = vec![Some(Rule { ruleset: 0, kind: 1, min_size: 1, max_size: 10, steps })];
        m.do_rule(0, 7, 3, &[], None)
    };

    for op in [op::CHOOSE_FIRSTN, op::CHOOSELEAF_FIRSTN, op::CHOOSE_INDEP, op::CHOOSELEAF_INDEP] {
        assert_eq!(run(&m, op), [0i32; 0]);
    }

    // With the usual tries it is just empty, or full of holes.
    m.tunables.choose_total_tries = 50;
    assert_eq!(run(&m, op::CHOOSE_FIRSTN), [0i32; 0]);
    assert_eq!(run(&m, op::CHOOSE_INDEP), [ITEM_NONE; 3]);
}

#[test]
fn a_damaged_msr_rule_places_only_devices_that_are_in() {
    let mut sound = CrushMap::from_bytes(&include_bytes!("../golden/msr.crush")[..].into()).unwrap();
    sound.tunables.msr.collision_tries = 3;
    let steps = sound.rule(3).unwrap().steps.clone();

    for (at, step) in steps.into_iter().enumerate() {
        for value in [i32::MIN, -99, -1, 0, 1, 2, 4, 16, i32::MAX] {
            let op = value as u32;
            for damaged in [Step { op, ..step }, Step { arg1: value, ..step }, Step { arg2: value, ..step }] {
                let mut map = sound.clone();
                map.rules[3].as_mut().unwrap().steps[at] = damaged;

                for size in [0, 1, 7] {
                    let placed = map.do_rule(3, 7, size, &[crush::WEIGHT_ONE; 12], None);
                    assert!(placed.len() <= size);
                    assert!(placed.iter().all(|osd| matches!(*osd, 0..12 | ITEM_NONE)), "{damaged:?}");
                }
            }
        }
    }
}
