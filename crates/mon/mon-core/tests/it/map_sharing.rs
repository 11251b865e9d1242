//! New maps reach OSDs that are not subscribed, as stock's are most of the time, and clients that asked once.

use messages::mon::SubItem;
use messages::{MMonSubscribe, MOsdMap};
use mon_core::testing::World;
use mon_core::{Role, SessionId};

#[test]
fn each_new_epoch_goes_to_one_of_the_osds_that_wait_for_nothing() {
    let mut w = World::new(0);
    let sessions: Vec<SessionId> = (0..3).map(|o| w.boot(o)).collect();
    for id in &sessions {
        w.take::<MOsdMap>(*id);
    }

    let (ret, text, _) = w.command(Role::Mon, r#"{"prefix":"osd down","ids":["2"]}"#);
    assert_eq!(ret, 0, "{text}");

    let newest = w.core.osdmap().epoch;
    let received: Vec<MOsdMap> = sessions.iter().flat_map(|id| w.take::<MOsdMap>(*id)).collect();
    assert_eq!(received.len(), 1);
    assert!(received[0].incremental_maps.contains_key(&newest));
}

#[test]
fn a_client_that_asked_for_one_map_is_told_of_what_follows_soon() {
    let mut w = World::new(3);
    let client = w.open(Role::Mon, "client.admin", 9000, "allow *");
    let next = u64::from(w.core.osdmap().epoch.0) + 1;

    // As the Objecter does when a session with an OSD breaks.
    let what = [("osdmap".to_owned(), SubItem { start: next, flags: 1 })].into();
    w.send(client, &MMonSubscribe { what, ..MMonSubscribe::default() });

    let received = |w: &mut World, osd: u32| {
        let (ret, text, _) = w.command(Role::Mon, &format!(r#"{{"prefix":"osd down","ids":["{osd}"]}}"#));
        assert_eq!(ret, 0, "{text}");
        let maps = w.take::<MOsdMap>(client);
        maps.iter().flat_map(|m| m.incremental_maps.keys().map(|e| u64::from(e.0))).collect::<Vec<_>>()
    };
    assert_eq!(received(&mut w, 0), [next]);
    assert_eq!(received(&mut w, 1), [next + 1], "the first map leads to osd.1, which is gone as well");
    w.advance(20);
    assert_eq!(received(&mut w, 2), [0; 0], "by now it has asked again, if it waits for anything");
}

#[test]
fn an_osd_that_lags_far_gets_its_maps_over_several_ticks() {
    let mut w = World::new(1);
    let set = r#"{"prefix":"config set","who":"mon","name":"osd_map_message_max","value":"2"}"#;
    assert_eq!(w.command(Role::Mon, set).0, 0);
    let make_two_epochs = |w: &mut World| {
        w.command(Role::Mon, r#"{"prefix":"osd set","key":"noout"}"#);
        w.command(Role::Mon, r#"{"prefix":"osd unset","key":"noout"}"#);
    };
    for _ in 0..400 {
        make_two_epochs(&mut w);
    }

    let id = w.open(Role::Mon, "osd.0", 7000, "allow *");
    let received = |w: &mut World| {
        let maps = w.take::<MOsdMap>(id);
        maps.iter().flat_map(|m| m.incremental_maps.keys().map(|e| e.0)).collect::<Vec<_>>()
    };
    w.subscribe(id, "osdmap", 2);
    make_two_epochs(&mut w);
    let mut epochs = received(&mut w);
    assert_eq!(epochs.len(), 640);

    w.advance(1);
    w.advance(1);
    make_two_epochs(&mut w);
    epochs.extend(received(&mut w));
    assert_eq!(epochs, Vec::from_iter(2..=w.core.osdmap().epoch.0));
}
