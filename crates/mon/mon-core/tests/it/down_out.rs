//! Which OSDs that are down become out, and when: not those of a bucket as large as
//! `mon_osd_down_out_subtree_limit` that is down as a whole.

use mon_core::Role;
use mon_core::testing::World;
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
