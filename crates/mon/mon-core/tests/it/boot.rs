//! OSDs that ask to be marked up.

use mon_core::Role;
use mon_core::testing::World;
use types::OsdId;

/// An OSD that was marked down by mistake moves to another cluster address. Its first message, with the old
/// one, was held up on its way.
#[test]
fn the_last_word_of_an_osd_on_its_addresses_counts() {
    let mut w = World::new(0);
    let id = w.open(Role::Mon, "osd.0", 7000, "allow *");
    for port in [7300, 7301] {
        let boot = w.boot_message(0, port);
        w.send(id, &boot);
        let map = w.core.osdmap();
        assert!(map.is_up(OsdId(0)));
        assert_eq!(map.cluster_addrs[0], boot.cluster_addrs);
    }
}

#[test]
fn a_repeated_boot_does_not_revive_an_osd_that_has_gone_down_since() {
    let mut w = World::new(0);
    let id = w.open(Role::Mon, "osd.0", 7000, "allow *");
    let boot = w.boot_message(0, 7300);
    w.send(id, &boot);
    w.command(Role::Mon, r#"{"prefix":"osd down","ids":["0"]}"#);

    w.send(id, &boot);
    assert!(!w.core.osdmap().is_up(OsdId(0)));
}
