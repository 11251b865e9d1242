//! Keys are replaced: at once (`auth rotate`), or by a second one when it is used
//! (`auth get-or-create-pending`).

use cephx::crypto::CryptoKey;
use cephx::keyserver::EntityAuth;
use mon_core::testing::World;
use mon_core::{MonEvent, Role};

fn run(w: &mut World, json: &str) -> (i32, String, serde_json::Value) {
    let (ret, text, data) = w.command(Role::Mon, json);
    (ret, text, serde_json::from_slice(&data).unwrap_or_default())
}

fn entry(w: &mut World) -> serde_json::Value {
    run(w, r#"{"prefix":"auth get","entity":"osd.3","format":"json"}"#).2[0].clone()
}

fn key(v: &serde_json::Value) -> CryptoKey {
    CryptoKey::from_base64(v.as_str().unwrap()).unwrap()
}

/// What a keyring does not speak of must not be taken away by importing it.
#[test]
fn an_import_without_caps_or_keys_changes_nothing() {
    let mut w = World::new(1);
    let was = entry(&mut w);
    let key = was["key"].as_str().unwrap().to_owned();
    let mut import = |text: &str| {
        let (ret, output, _) =
            w.command_with(Role::Mon, r#"{"prefix":"auth import"}"#, text.to_owned().into());
        (ret, output, entry(&mut w))
    };

    let bare = format!("[osd.3]\n\tkey = {key}\n");
    let none = "auth import: no caps supplied".to_owned();
    assert_eq!(import(&bare), (-22, none.clone(), was.clone()));

    // Nor does one that stands beside it and is complete come in alone.
    let both = format!("[osd.2]\nkey = {key}\ncaps mon = \"allow r\"\n{bare}");
    assert_eq!(import(&both), (-22, none, was.clone()));
    assert_eq!(
        import("[osd.3]\ncaps mon = \"allow r\"\n").2,
        was,
        "a principal without a key could not log in"
    );
    assert_eq!(import("hello").0, -22);

    let quoted = format!("{bare}\tcaps mon = \"allow command \\\"osd blocklist\\\"\" ; for us\n");
    let (ret, output, is) = import(&quoted);
    assert_eq!((ret, output.as_str()), (0, "imported keyring"));
    assert_eq!(is["caps"], serde_json::json!({"mon": "allow command \"osd blocklist\""}));
}

#[test]
fn a_rotated_key_is_new_and_keeps_type_and_caps() {
    let mut w = World::new(1);
    let was = entry(&mut w);
    let (ret, text, output) = run(&mut w, r#"{"prefix":"auth rotate","entity":"osd.3","format":"json"}"#);
    assert_eq!(ret, 0, "{text}");

    let is = entry(&mut w);
    assert_eq!((&output[0], &is["caps"]), (&is, &was["caps"]));
    assert_ne!(is["key"], was["key"]);
    assert_eq!(key(&is["key"]).kind(), key(&was["key"]).kind());
    assert_eq!(run(&mut w, r#"{"prefix":"auth rotate","entity":"mon."}"#).0, -22, "theirs is in files");
    assert_eq!(run(&mut w, r#"{"prefix":"auth rotate","entity":"osd.77"}"#).0, -2);
}

#[test]
fn a_pending_key_replaces_the_key_when_that_very_one_was_used() {
    let mut w = World::new(1);
    let was = entry(&mut w);
    let make = r#"{"prefix":"auth get-or-create-pending","entity":"osd.3","format":"json"}"#;
    let first = run(&mut w, make).2[0].clone();
    assert_eq!(first["key"], was["key"]);
    assert_eq!(run(&mut w, make).2[0], first, "there is one already");

    // Caps may change meanwhile.
    run(&mut w, r#"{"prefix":"auth caps","entity":"osd.3","caps":["mon","allow r"]}"#);
    assert_eq!(entry(&mut w)["pending_key"], first["pending_key"]);

    let mut w = w.restarted();
    assert_eq!(entry(&mut w)["pending_key"], first["pending_key"]);
    run(&mut w, r#"{"prefix":"auth clear-pending","entity":"osd.3"}"#);
    let second = run(&mut w, make).2[0].clone();
    assert_ne!(second["pending_key"], first["pending_key"]);

    let used = |k: &serde_json::Value| {
        MonEvent::PendingKeyUsed(("osd.3".to_owned(), EntityAuth::proof_of_use(&key(k))))
    };
    w.event(used(&first["pending_key"]));
    assert_eq!(entry(&mut w)["key"], was["key"], "what was taken back replaces nothing");
    w.event(used(&second["pending_key"]));

    let is = entry(&mut w);
    assert_eq!((&is["key"], is.get("pending_key")), (&second["pending_key"], None));
    assert_eq!(is["caps"]["mon"], "allow r");
    w.event(used(&second["pending_key"]));
    assert_eq!(entry(&mut w), is, "said twice, done once");
}

#[test]
fn a_pending_key_can_be_put_in_force_by_hand() {
    let mut w = World::new(1);
    let commit = r#"{"prefix":"auth commit-pending","entity":"osd.3"}"#;
    assert_eq!(run(&mut w, commit).1, "no pending key");

    let made = run(&mut w, r#"{"prefix":"auth get-or-create-pending","entity":"osd.3","format":"json"}"#).2
        [0]
    .clone();
    assert_eq!(run(&mut w, commit).0, 0);
    assert_eq!(entry(&mut w)["key"], made["pending_key"]);
}

#[test]
fn the_monitors_key_is_neither_exported_nor_removed() {
    let mut w = World::new(0);
    let get = r#"{"prefix":"auth get-key","entity":"mon.","format":"json"}"#;
    let before = run(&mut w, get).2;
    for command in [r#"{"prefix":"auth export"}"#, r#"{"prefix":"auth ls","format":"json"}"#] {
        let text = String::from_utf8(w.command(Role::Mon, command).2.to_vec()).unwrap();
        assert!(
            text.contains("client.admin") && !text.contains(before["key"].as_str().unwrap()),
            "{command}"
        );
    }

    assert_eq!(run(&mut w, r#"{"prefix":"auth export","entity":"mon."}"#).0, -2);
    assert_eq!(run(&mut w, r#"{"prefix":"auth rm","entity":"mon."}"#).1, "entity mon. does not exist");
    assert_eq!(run(&mut w, get).2, before);
}
