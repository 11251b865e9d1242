//! An operator's files: the forms in which they come, and the reasons for a refusal.

use crate::{DAY, now};
use tls::{authority, pem};
use tls_core::Identity;

fn issued() -> (Identity, Identity) {
    let ca = authority::create(now()).unwrap().api;
    (authority::issue(&ca, &["cloud.example".into(), "2001:db8::1".into()], now()).unwrap(), ca)
}

#[test]
fn files_are_read_as_people_save_them() {
    let (good, ca) = issued();
    let dir = tempfile::tempdir().unwrap();
    let leaf = good.chain.strip_suffix(&ca.chain).unwrap();
    let all = format!("{}{}", good.chain, good.key);
    let forms: [Vec<u8>; 8] = [
        format!("\u{feff}{}", all.replace('\n', "\r\n").trim_end()).into(),
        all.replace('\n', "\r").into(),
        format!("\u{feff}{all}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        all.replace('\n', " \n\n\t\u{a0}").into(),
        format!("Bag Attributes\n  friendlyName: Zürich\n{all}").into(),
        format!("{}{}{}", leaf.trim_end(), ca.chain.trim_end(), good.key).into(),
        format!("{}{}{leaf}", good.key, ca.chain).into(),
        format!("{leaf}{all}").into(),
    ];

    for (n, form) in forms.iter().enumerate() {
        let path = dir.path().join("all.pem");
        std::fs::write(&path, form).unwrap();
        let checked = pem::check(&pem::read(&path, None).unwrap(), now());
        let checked = checked.unwrap_or_else(|e| panic!("form {n}: {e:#}"));
        assert!(checked.identity == good, "form {n}");
        assert_eq!(checked.validity.names, ["cloud.example", "2001:db8::1"]);
    }
}

#[test]
fn a_refusal_names_its_cause() {
    let (good, ca) = issued();
    let (other, other_ca) = issued();
    let refusal = |chain: &str, key: &str, at: i64| {
        format!("{:#}", pem::check(&Identity { chain: chain.into(), key: key.into() }, at).unwrap_err())
    };

    let no_der = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    for (message, cause) in [
        (refusal(&good.chain, &other.key, now()), "does not belong"),
        (refusal(&good.chain, &good.key, now() + 31 * DAY), "\"loligo server\" expired on 2"),
        (refusal(&good.chain, &good.key, now() - 2 * DAY), "not valid before"),
        (refusal(&good.key, &good.chain, now()), "no block BEGIN CERTIFICATE"),
        (refusal(&good.chain, &good.chain, now()), "no block BEGIN PRIVATE KEY"),
        (refusal(&good.chain[..200], &good.key, now()), "cut short"),
        (refusal(&good.chain, &good.key[..100], now()), "cut short"),
        (refusal(no_der, &good.key, now()), "certificate 1 is damaged"),
        (refusal(&good.chain, &no_der.replace("CERTIFICATE", "PRIVATE KEY"), now()), "none of these"),
        (refusal(&good.chain, &good.key.replace("PRIVATE", "ENCRYPTED PRIVATE"), now()), "passphrase"),
        (refusal(&(good.chain.clone() + &other_ca.chain), &good.key, now()), "no part of"),
        (refusal(&ca.chain, &ca.key, now()), "no subjectAltName"),
    ] {
        assert!(message.contains(cause), "{message:?} does not say {cause:?}");
    }

    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(1 << 30).unwrap();
    assert!(pem::read(file.path(), None).unwrap_err().to_string().contains("more than"));
}
