//! `osd destroy` and `osd purge` check that no PG needs the OSD, at the manager and at the monitor alike.

use messages::mon::{MMonCommand, MMonCommandAck};
use mon_core::testing::{FSID, World};
use mon_core::{MonEffect, MonEvent, Role};
use types::{Errno, OsdId};

#[test]
fn an_osd_whose_data_may_be_needed_goes_only_by_force() {
    for role in [Role::Mon, Role::Mgr] {
        for prefix in ["osd destroy", "osd purge"] {
            let mut w = World::new(3);
            w.command(Role::Mon, r#"{"prefix":"osd pool create","pool":"p","pg_num":8}"#);
            w.command(Role::Mon, r#"{"prefix":"osd down","ids":["1"]}"#);
            let uuid = w.core.osdmap().uuid(OsdId(1));
            let (ret, text, _) = w.command(role, &format!(r#"{{"prefix":"{prefix}","id":1}}"#));
            assert!(ret == -11 && text.contains("cannot draw any conclusions"), "{prefix}: {ret} {text}");
            assert_eq!(w.core.osdmap().uuid(OsdId(1)), uuid);
            let (ret, text, _) = w.command(role, &format!(r#"{{"prefix":"{prefix}","id":1,"force":true}}"#));
            assert!(ret == 0 && text.ends_with("ed osd.1"), "{prefix}: {ret} {text}");
        }
    }
}

/// Else it would be recorded with the epoch of an earlier failure, and have no effect.
#[test]
fn an_osd_is_not_declared_lost_in_the_epoch_that_marks_it_down() {
    let mut w = World::new(3);
    let id = w.open(Role::Mon, "client.admin", 9000, "allow *");
    let command = r#"{"prefix":"osd set","key":"noout"}"#.to_owned();
    let in_flight = w.core.handle(w.now(), MonEvent::LocalCommand { token: 1, command });

    let down = r#"{"prefix":"osd down","ids":["1"]}"#;
    let lost = r#"{"prefix":"osd lost","id":1,"yes_i_really_mean_it":true}"#;
    for json in [down, lost] {
        w.send(id, &MMonCommand::new(FSID, json, Default::default()));
    }

    for effect in in_flight {
        if let MonEffect::Propose(proposal) = effect {
            w.event(MonEvent::Committed(proposal));
        }
    }

    let codes: Vec<i32> = w.take::<MMonCommandAck>(id).iter().map(|ack| ack.r).collect();
    assert!(codes.contains(&Errno::EBUSY.negated()), "{codes:?}");
}
