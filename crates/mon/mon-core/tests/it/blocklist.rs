//! The blocklist's ranges: stock's words and bytes (recorded from 16.2.15), their end, and who may add them.

use crate::levels::released;
use bytes::Bytes;
use denc::Features;
use mon_core::Role;
use mon_core::rights::Channel;
use mon_core::testing::World;
use serde_json::{Value, json};
use types::features::SUPPORTED;
use types::{AddrType, EntityAddr, OsdMap};

fn range_command(op: &str, range: &str) -> Value {
    json!({"prefix": "osd blocklist", "range": "range", "blocklistop": op, "addr": range})
}

fn run(w: &mut World, command: Value) -> (i32, String) {
    let (code, text, _) = w.command(Role::Mon, &command.to_string());
    (code, text)
}

fn output(w: &mut World, prefix: &str, format: &str) -> String {
    let (_, _, data) = w.command(Role::Mon, &json!({"prefix": prefix, "format": format}).to_string());
    String::from_utf8(data.into()).unwrap()
}

fn covers(w: &World, address: &str) -> bool {
    w.core.osdmap().is_blocklisted(&EntityAddr::new(AddrType::Any, address.parse().unwrap(), 77))
}

#[test]
fn a_range_holds_until_it_is_removed_cleared_or_over() {
    let mut w = World::new(1);
    for range in ["10.1.2.0/24", "10.9.9.9/32", "fd00::/64"] {
        assert_eq!(run(&mut w, range_command("add", range)).0, 0);
    }
    let mut w = w.restarted();
    let addresses = ["10.1.2.255:1", "10.1.3.0:1", "10.9.9.9:0", "10.9.9.8:0", "[fd00::5]:1", "[fd01::5]:1"];
    assert_eq!(addresses.map(|address| covers(&w, address)), [true, false, true, false, true, false]);
    assert!(output(&mut w, "osd dump", "plain").contains("\nrange blocklist cidr:[fd00::]:0/64 expires "));
    assert!(output(&mut w, "osd dump", "json").contains(r#""range_blocklist":{"cidr:10.1.2.0:0/24":""#));
    assert!(
        output(&mut w, "osd blocklist ls", "json").starts_with(r#"[][{"range":"10.1.2.0:0/24","until":""#)
    );

    for text in ["un-blocklisting cidr:10.1.2.0:0/24", "cidr:10.1.2.0:0/24 isn't blocklisted"] {
        assert_eq!(run(&mut w, range_command("rm", "10.1.2.0/24")), (0, text.to_owned()));
    }
    assert!(!covers(&w, "10.1.2.255:1") && covers(&w, "10.9.9.9:0"));
    run(&mut w, json!({"prefix": "osd blocklist clear"}));
    assert!(!covers(&w, "10.9.9.9:0"));

    let mut brief = range_command("add", "10.0.0.0/8");
    brief["expire"] = 20.into();
    run(&mut w, brief);
    for holds in [true, false] {
        (0..15).for_each(|_| w.advance(1));
        assert_eq!(covers(&w, "10.9.9.9:0"), holds);
    }
}

#[test]
fn what_is_no_range_is_refused_in_stocks_words() {
    let mut w = World::new(1);
    let no_range = |addr| format!("You specified a range command, but {addr} does not parse as a CIDR range");
    for (range, text) in [
        ("10.1.2.3", no_range("v2:10.1.2.3:0/0")),
        ("10.1.2.3:5/24", no_range("v2:10.1.2.3:5/24")),
        ("10.1.2.3/33", "Too many bits in range for that protocol!".into()),
        ("fd00::/129", "Too many bits in range for that protocol!".into()),
        ("cidr:10.8.0.0:0/16", "unable to parse address cidr:10.8.0.0:0/16".into()),
    ] {
        assert_eq!(run(&mut w, range_command("add", range)), (-22, text));
    }

    let mut misspelled = range_command("add", "10.1.2.0/24");
    misspelled["range"] = "ran".into();
    assert_eq!(run(&mut w, misspelled), (-22, r#"Did you mean to specify "osd blocklist range"?"#.into()));
    assert!(w.core.osdmap().range_blocklist.is_empty());
}

/// Stock's OSDs check the crc of each map that they make from an incremental, so the order counts, too.
#[test]
fn ranges_are_encoded_as_stock_encodes_them() {
    let recorded = Bytes::from_static(include_bytes!("../golden/osdmap-with-ranges"));
    let stock: OsdMap = denc::from_bytes(&recorded).unwrap();
    assert_eq!(stock.to_bytes(Features(types::features::PACIFIC)), recorded);

    let mut w = World::new(1);
    for range in ["10.1.2.0/24", "9.1.2.0/24", "11.0.0.0/8", "10.1.3.0/24", "10.1.2.3/32", "fd00::/64"] {
        run(&mut w, range_command("add", range));
    }
    assert!(w.core.osdmap().range_blocklist.keys().eq(stock.range_blocklist.keys()));
}

#[test]
fn a_range_waits_for_level_3_and_for_osds_that_enforce_it() {
    let (code, text) = run(&mut released(), range_command("add", "10.1.2.0/24"));
    assert!(code == -95 && text.contains("needs format level 3"), "{text}");

    let mut w = World::new(1);
    let osd = w.open(Role::Mon, "osd.1", 7100, "allow profile osd");
    let mut boot = w.boot_message(1, 7100);
    boot.osd_features = SUPPORTED & !(1 << 34);
    w.send(osd, &boot);
    let refusal = "osd.1 would not enforce a range: upgrade it first";
    assert_eq!(run(&mut w, range_command("add", "10.1.2.0/24")), (-95, refusal.into()));
}

#[test]
fn the_right_to_fence_a_process_does_not_extend_to_ranges() {
    let mut w = World::new(1);
    for (caps, range, code) in [
        ("profile rbd", "0.0.0.0/1", -13),
        ("profile rbd, allow command 'osd blocklist'", "10.1.2.0/24", 0),
        ("allow command 'osd blocklist' with cidr prefix 10.1.", "10.1.3.0/24", 0),
        ("allow command 'osd blocklist' with cidr prefix 10.1.", "10.2.3.0/24", -13),
    ] {
        let mut command = range_command("add", range);
        command["cidr"] = "10.1.0.0/16".into();
        let (found, text, _) =
            w.command_as(Role::Mon, Channel::Service, "client.csi", caps, &command.to_string());
        assert_eq!(found, code, "{caps}: {text}");
    }
}

#[test]
fn an_address_is_removed_by_the_name_that_the_list_shows() {
    let mut w = World::new(1);
    for (op, addr) in [("add", "v1:10.5.5.5:0/77"), ("rm", "10.5.5.5:0/77")] {
        run(&mut w, json!({"prefix": "osd blocklist", "blocklistop": op, "addr": addr}));
        assert_eq!(covers(&w, "10.5.5.5:0"), op == "add");
    }
}

#[test]
fn an_entry_is_prolonged_and_never_shortened() {
    let mut w = World::new(1);
    let mut add = json!({"prefix": "osd blocklist", "blocklistop": "add", "addr": "10.5.5.5:0/77"});
    for seconds in [10, 20, 30, 60, 5] {
        add["expire"] = seconds.into();
        assert_eq!(run(&mut w, add.clone()).0, 0);
        assert_eq!(output(&mut w, "osd blocklist ls", "plain").lines().count(), 1);
    }

    // Ceph's OSDs look only for this form.
    let entry = EntityAddr::new(AddrType::Any, "10.5.5.5:0".parse().unwrap(), 77);
    for second in 0..50 {
        w.advance(1);
        assert!(w.core.osdmap().blocklist.contains_key(&entry), "it has ended after {second} s");
    }

    (0..20).for_each(|_| w.advance(1));
    assert!(w.core.osdmap().blocklist.is_empty());
}

#[test]
fn a_blocklisted_client_removes_only_its_own_entry() {
    let mut w = World::new(1);
    let command = |op, addr| json!({"prefix": "osd blocklist", "blocklistop": op, "addr": addr});
    let as_former_leader = |w: &mut World, addr| {
        let text = command("rm", addr).to_string();
        w.command_as(Role::Mon, Channel::Service, "client.admin", "allow *", &text).0
    };

    let former_leader = "127.0.0.1:9100/1";
    for addr in ["10.0.0.7:0/0", "127.0.0.1:0/0", former_leader] {
        assert_eq!(run(&mut w, command("add", addr)).0, 0);
    }
    assert_eq!(as_former_leader(&mut w, "10.0.0.7:0/0"), -1);
    assert!(covers(&w, "10.0.0.7:0"));

    for addr in [former_leader, "10.0.0.7:0/0", "127.0.0.1:0/0"] {
        assert_eq!(as_former_leader(&mut w, addr), 0, "{addr}");
    }
    assert!(w.core.osdmap().blocklist.is_empty());
}
