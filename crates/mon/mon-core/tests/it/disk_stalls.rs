//! OSDs that report a stall of their own disk.

use messages::MOsdFailure;
use messages::stall::{DiskStall, Operation};
use mon_core::Role;
use mon_core::testing::World;
use std::time::Duration;
use types::{AddrVec, Epoch, OsdId};

const STALL: DiskStall =
    DiskStall { is_journal: true, operation: Operation::Write, waited: Duration::from_secs(15) };

fn cluster() -> World {
    let mut w = World::new(0);
    for osd in 0..3 {
        w.boot(osd);
    }
    w
}

/// The report that the disk of `osd` answers.
fn recovered(w: &World, osd: i32) -> MOsdFailure {
    let map = w.core.osdmap();
    let target_osd = OsdId(osd);
    let target_addrs = map.addrs(target_osd).cloned().unwrap();
    MOsdFailure { fsid: map.fsid, target_osd, target_addrs, ..MOsdFailure::default() }
}

/// Over a new session, as the watchdog of `osd` does.
fn send(w: &mut World, osd: i32, report: &MOsdFailure) {
    let session = w.open(Role::Mon, &format!("osd.{osd}"), 9000, "allow profile osd");
    w.send(session, report);
}

fn stall(w: &mut World, osd: i32) {
    let report = recovered(w, osd).with_stall(STALL);
    send(w, osd, &report);
}

fn up(w: &World) -> [bool; 3] {
    [0, 1, 2].map(|osd| w.core.osdmap().is_up(OsdId(osd)))
}

fn health(w: &mut World) -> String {
    let (_, _, data) = w.command(Role::Mon, r#"{"prefix":"health","detail":"detail"}"#);
    String::from_utf8_lossy(&data).into_owned()
}

#[test]
fn a_stalled_osd_is_down_at_once_and_named_until_its_disk_answers() {
    let mut w = cluster();
    stall(&mut w, 1);
    assert_eq!(up(&w), [true, false, true]);
    assert_eq!(w.core.osdmap().xinfo(OsdId(1)).unwrap().dead_epoch, Epoch(0), "its leases still hold");

    let text = health(&mut w);
    assert!(text.contains("[WRN] OSD_DISK_STALLED: 1 OSD has a disk that does not answer\n"), "{text}");
    assert!(text.contains("osd.1: a write of its journal has not ended for 15 s; it is down\n"), "{text}");

    let report = recovered(&w, 1);
    send(&mut w, 1, &report);
    assert!(!health(&mut w).contains("OSD_DISK_STALLED"));
}

#[test]
fn a_stall_that_is_not_reported_again_is_forgotten() {
    let mut w = cluster();
    stall(&mut w, 1);
    w.advance(29);
    assert!(health(&mut w).contains("OSD_DISK_STALLED"));
    w.advance(2);
    assert!(!health(&mut w).contains("OSD_DISK_STALLED"));
}

#[test]
fn nodown_keeps_a_stalled_osd_up_and_health_says_so() {
    let mut w = cluster();
    assert_eq!(w.command(Role::Mon, r#"{"prefix":"osd set","key":"nodown"}"#).0, 0);
    stall(&mut w, 1);
    assert_eq!(up(&w), [true; 3]);
    assert!(health(&mut w).contains("for 15 s; it is up, since nodown"));
    assert_eq!(w.command(Role::Mon, r#"{"prefix":"osd unset","key":"nodown"}"#).0, 0);
    stall(&mut w, 1);
    assert_eq!(up(&w), [true, false, true]);
}

#[test]
fn when_all_disks_stall_the_least_share_of_osds_stays_up() {
    let mut w = cluster();
    (0..3).for_each(|osd| stall(&mut w, osd));
    assert_eq!(up(&w), [false, false, true]);
    assert!(health(&mut w).contains("3 OSDs have disks that do not answer"));
}

#[test]
fn neither_another_osd_nor_an_earlier_process_can_report_a_stall() {
    let mut w = cluster();
    let report = recovered(&w, 1).with_stall(STALL);
    send(&mut w, 0, &report);
    send(&mut w, 1, &MOsdFailure { target_addrs: AddrVec::default(), ..report });
    assert_eq!(up(&w), [true; 3]);
    assert!(!health(&mut w).contains("OSD_DISK_STALLED"));
}
