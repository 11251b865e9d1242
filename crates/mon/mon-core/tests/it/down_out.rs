//! Which OSDs that are down become out, and when: not those of a bucket as large as
//! `mon_osd_down_out_subtree_limit` that is down as a whole.

use mon_core::testing::World;
use mon_core::{MonEffect, MonEvent, Role};
use types::OsdId;

const NONE: [i32; 0] = [];

fn ok(w: &mut World, json: &str) {
    let (ret, text, _) = w.command(Role::Mon, json);
    assert_eq!(ret, 0, "{json}: {text}");
}

fn set(w: &mut World, name: &str, value: &str) {
    ok(w, &format!(r#"{{"prefix":"config set","who":"mon","name":"{name}","value":"{value}"}}"#));
}

fn down(w: &mut World, osds: &[i32]) {
    for o in osds {
        ok(w, &format!(r#"{{"prefix":"osd down","ids":["{o}"]}}"#));
    }
}

fn out(w: &World) -> Vec<i32> {
    let m = w.core.osdmap();
    m.osds().filter(|o| !m.is_in(*o)).map(|OsdId(o)| o).collect()
}

/// Eight OSDs, each on a host of its own; 0 to 3 stand in rack r0, the others in r1.
fn world() -> World {
    let mut w = World::new(8);
    set(&mut w, "mon_osd_down_out_interval", "60");
    set(&mut w, "mon_osd_min_in_ratio", "0.1");

    for r in 0..2 {
        let rack = format!(
            r#"{{"prefix":"osd crush add-bucket","name":"r{r}","type":"rack","args":["root=default"]}}"#
        );
        ok(&mut w, &rack);
        for h in r * 4..r * 4 + 4 {
            ok(&mut w, &format!(r#"{{"prefix":"osd crush move","name":"h{h}","args":["rack=r{r}"]}}"#));
        }
    }

    w
}

#[test]
fn osds_become_out_unless_their_whole_rack_is_down() {
    let mut w = world();
    down(&mut w, &[0, 4, 5, 6, 7]);
    w.advance(59);
    assert_eq!(out(&w), NONE);
    w.advance(2);
    assert_eq!(out(&w), [0], "rack r1 is down as a whole: somebody pulled a plug");

    // One of them comes back: the others have as long again.
    w.boot(4);
    w.advance(59);
    assert_eq!(out(&w), [0]);
    w.advance(62);
    assert_eq!(out(&w), [0, 5, 6, 7]);
}

#[test]
fn the_limit_is_a_kind_of_bucket_and_nothing_larger_goes_out_either() {
    let mut w = world();
    set(&mut w, "mon_osd_down_out_subtree_limit", "host");
    down(&mut w, &[0, 1]);
    w.advance(120);
    assert_eq!(out(&w), NONE, "each is all of its host");

    set(&mut w, "mon_osd_down_out_subtree_limit", "root");
    w.advance(120);
    assert_eq!(out(&w), [0, 1]);

    // Without a limit, and with one that no map knows, all go.
    for limit in ["", "no-such-type"] {
        let mut w = world();
        set(&mut w, "mon_osd_down_out_subtree_limit", limit);
        down(&mut w, &[4, 5, 6, 7]);
        w.advance(61);
        assert_eq!(out(&w), [4, 5, 6, 7], "{limit:?}");
    }
}

#[test]
fn an_osd_that_is_marked_in_while_it_is_down_has_the_whole_interval_again() {
    let mut w = world();
    down(&mut w, &[0]);
    w.advance(61);
    assert_eq!(out(&w), [0]);

    ok(&mut w, r#"{"prefix":"osd in","ids":["0"]}"#);
    w.advance(1);
    assert_eq!(out(&w), NONE);
    w.advance(61);
    assert_eq!(out(&w), [0]);
}

#[test]
fn a_new_osd_that_never_boots_becomes_out() {
    let mut w = world();
    ok(&mut w, r#"{"prefix":"osd create"}"#);
    w.advance(1);
    w.advance(61);
    assert_eq!(out(&w), [8]);
}

#[test]
fn the_ratio_of_osds_that_are_in_counts_before_one_goes_out() {
    let mut w = World::new(6);
    set(&mut w, "mon_osd_down_out_interval", "60");
    down(&mut w, &[0, 1, 2]);
    w.advance(61);
    assert_eq!(out(&w), [0, 1]);
}

#[test]
fn a_monitor_that_is_busy_at_each_tick_still_marks_osds_out() {
    let mut w = world();
    down(&mut w, &[0]);
    w.env.advance(61);

    let command = serde_json::json!({"prefix": "osd set", "key": "noscrub"});
    let effects = w.core.handle(w.now(), MonEvent::LocalCommand { token: 1, command: command.to_string() });
    w.event(MonEvent::Tick);
    for effect in effects {
        if let MonEffect::Propose(proposal) = effect {
            w.event(MonEvent::Committed(proposal));
        }
    }

    assert_eq!(out(&w), [0]);
}
