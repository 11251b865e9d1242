//! The storage's format level: who holds it back, how it rises, and who is refused afterwards.

use ::levels::{Level, METADATA_KEY, StorageLevel};
use cephx::env::testing::TestEnv;
use messages::{MFormatLevel, MMonCommandAck};
use mon_core::testing::{World, new_disk_at};
use mon_core::{MemberReport, MonEvent, Role, SessionId};
use serde_json::{Value, json};
use types::OsdId;

const NEWEST: u16 = StorageLevel::NEWEST as u16;

/// A cluster as a release left it that knows no levels.
pub(crate) fn released() -> World {
    World::open_disk(new_disk_at(StorageLevel::V1, &TestEnv::new(1)))
}

pub(crate) fn upgrade_monitor(w: &mut World) {
    let metadata = [(METADATA_KEY.to_owned(), NEWEST.to_string())].into();
    w.event(MonEvent::MemberReport(MemberReport { name: "a".into(), metadata, ..MemberReport::default() }));
}

/// Boots a new process of an OSD of ours, of this program or of a release that knows no levels.
fn boot(w: &mut World, osd: i32, is_upgraded: bool) -> SessionId {
    run(w, json!({"prefix": "osd down", "ids": [osd.to_string()]}));
    let newest = NEWEST.to_string();
    let metadata = [("osd_objectstore", "loligo"), (METADATA_KEY, &newest)];
    w.boot_with(osd, &metadata[..1 + usize::from(is_upgraded)])
}

fn run(w: &mut World, command: Value) -> (i32, String) {
    let (code, text, _) = w.command(Role::Mon, &command.to_string());
    (code, text)
}

fn finalize(w: &mut World) -> (i32, String) {
    run(w, json!({"prefix": "format-level finalize"}))
}

fn status(w: &mut World) -> Value {
    let (_, _, data) = w.command(Role::Mon, r#"{"prefix":"format-level status","format":"json"}"#);
    serde_json::from_slice(&data).unwrap()
}

#[test]
fn a_new_cluster_begins_at_the_newest_level() {
    let mut w = World::new(1);
    assert_eq!((w.core.view().mon.level, finalize(&mut w).0), (StorageLevel::NEWEST, 0));
}

#[test]
fn daemons_of_ours_hold_the_level_back_also_when_they_are_down_or_rolled_back() {
    let mut w = released();
    boot(&mut w, 0, true);
    boot(&mut w, 1, false);
    w.boot_with(2, &[("osd_objectstore", "bluestore")]);
    run(&mut w, json!({"prefix": "osd down", "ids": ["1"]}));

    let (code, text) = finalize(&mut w);
    assert!(code == -16 && text.contains("by mon.a, osd.1:"), "{text}");
    upgrade_monitor(&mut w);
    boot(&mut w, 1, true);
    assert_eq!(status(&mut w)["lagging"], json!([]));

    run(&mut w, json!({"prefix": "osd set", "key": "noup"}));
    boot(&mut w, 0, false);
    w.event(MonEvent::Announced { name: "a".into(), reads: 1 });
    assert_eq!(status(&mut w)["lagging"], json!(["mon.a", "osd.0"]));
    assert_eq!(finalize(&mut w).0, -16);
    assert!(!w.disk.contains_key(replica::level::KEY));
}

#[test]
fn a_monitor_whose_news_were_lost_counts_as_what_it_said_when_it_connected() {
    let mut w = released();
    for (reads, lagging) in [(NEWEST, json!([])), (1, json!(["mon.a"]))] {
        w.event(MonEvent::Announced { name: "a".into(), reads });
        assert_eq!(status(&mut w)["lagging"], lagging);
        w.advance(1);
        assert_eq!(w.core.view().mon.metadata.get("a").unwrap()[METADATA_KEY], reads.to_string());
    }
}

#[test]
fn finalizing_tells_the_osds_and_shuts_older_ones_out() {
    let mut w = released();
    upgrade_monitor(&mut w);
    let osd = boot(&mut w, 0, true);
    w.subscribe(osd, MFormatLevel::SUBSCRIPTION, 0);
    assert_eq!(status(&mut w)["in_use"], 1, "it does not rise by itself");
    assert_eq!([finalize(&mut w).0, finalize(&mut w).0], [0, 0]);
    let received: Vec<u16> = w.take::<MFormatLevel>(osd).iter().map(|m| m.level).collect();
    assert_eq!(received, [1, NEWEST]);

    let mut w = w.restarted();
    run(&mut w, json!({"prefix": "osd down", "ids": ["0"]}));
    let old = boot(&mut w, 0, false);
    let refusal = w.take::<MMonCommandAck>(old).remove(0).rs;
    assert!(refusal.starts_with("osd.0 may not boot: format level"), "{refusal}");
    assert!(!w.core.osdmap().is_up(OsdId(0)));
    boot(&mut w, 0, true);
    w.boot_with(1, &[("osd_objectstore", "bluestore")]);
    assert_eq!(w.core.osdmap().num_up(), 2);
}

#[test]
fn an_osd_of_which_nothing_is_known_holds_the_level_back_until_it_is_removed() {
    let mut w = released();
    boot(&mut w, 0, true);
    w.disk.retain(|key, _| !key.starts_with("osd/metadata/"));

    let mut w = w.restarted();
    upgrade_monitor(&mut w);
    assert_eq!(status(&mut w)["lagging"], json!(["osd.0"]));

    run(&mut w, json!({"prefix": "osd down", "ids": ["0"]}));
    run(&mut w, json!({"prefix": "osd destroy", "id": 0, "yes_i_really_mean_it": true}));
    assert_eq!(finalize(&mut w).0, 0);
}
