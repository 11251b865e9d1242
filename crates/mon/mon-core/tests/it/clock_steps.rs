//! Setting the clock neither fails healthy OSDs nor spares failed ones.

use mon_core::testing::World;
use mon_core::{MonEvent, Role};
use types::OsdId;

const STEP: u32 = 3 * 3600;

fn world_with_osd_0_down() -> World {
    let mut w = World::new(8);
    assert_eq!(w.command(Role::Mon, r#"{"prefix":"osd down","ids":["0"]}"#).0, 0);
    w
}

#[test]
fn a_step_ahead_marks_no_osd_down_or_out() {
    let mut w = world_with_osd_0_down();
    w.env.advance(STEP);
    w.event(MonEvent::ClockStepped);
    w.advance(1);
    assert_eq!((w.core.osdmap().num_up(), w.core.osdmap().num_in()), (7, 8));
}

#[test]
fn after_a_step_back_a_down_osd_is_marked_out_in_the_usual_time() {
    let mut w = world_with_osd_0_down();
    w.env.set_back(STEP);
    w.event(MonEvent::ClockStepped);
    w.advance(601);
    assert!(w.core.osdmap().is_out(OsdId(0)));
}
