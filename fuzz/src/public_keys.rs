//! The target for the public keys and certificates that users import.

use crate::samples::golden;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_compute::public_keys::{check_ssh, check_x509, ssh_bytes, x509_bytes};

/// A type's name, a space, and the bytes of a key. Base64 is applied here: a changed text would rarely get
/// past it.
pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let _ = (check_ssh(&text), check_x509(&text));
    let Some(space) = data.iter().position(|byte| *byte == b' ') else { return };
    let name = String::from_utf8_lossy(&data[..space]);
    let bytes = &data[space + 1..];
    let ssh = |bytes: &[u8]| check_ssh(&format!("{name} {}", STANDARD.encode(bytes)));

    let x509 = |bytes: &[u8]| {
        check_x509(&format!(
            "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----",
            STANDARD.encode(bytes)
        ))
    };
    let Some((_, cut)) = bytes.split_last() else { return };

    // (Whitespace in the name would put another word where the key is.)
    let is_key = !name.contains(char::is_whitespace) && ssh(bytes).is_ok();
    assert!(!(is_key && ssh(cut).is_ok()), "a key passes without its last byte");
    assert!(!(x509(bytes).is_ok() && x509(cut).is_ok()), "a certificate passes without its last byte");
}

/// A key of each type and a certificate, as bytes and as text.
pub fn samples() -> Vec<Vec<u8>> {
    let text = |file| String::from_utf8(golden("cloud/cloud-compute", file).concat()).expect("golden text");
    let keys = text("authorized_keys");
    let certificate = text("certificate.pem");

    let of_key = |key: &str| {
        let name = key.split(' ').next().unwrap_or_default();
        [name.as_bytes(), b" ", &ssh_bytes(key).expect("a golden key")].concat()
    };
    let mut all: Vec<Vec<u8>> = keys.lines().map(of_key).collect();
    all.push([b"x509 ", &x509_bytes(&certificate).expect("a golden certificate")[..]].concat());
    all.extend([keys, certificate].map(String::into_bytes));
    all
}
