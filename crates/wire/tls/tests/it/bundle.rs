//! What users store for load balancers, damaged by seeded changes. A panic here would end a cloud node.
//!
//! OpenSSL has made the samples. The archives have no MAC, so that a change reaches the parsers behind it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rng::Rng;
use tls::bundle::convert;
use tls::pem;
use tls_core::Identity;
use tls_core::bundle::Bundle;

const SEEDS: u64 = 250;
/// A time in 2028, at which the samples are valid.
const NOW: i64 = 1_830_297_600;

const PLAIN: &[u8] = include_bytes!("../golden/plain.p12");
const ENCRYPTED: &[u8] = include_bytes!("../golden/encrypted.p12");
const CRL: &[u8] = include_bytes!("../golden/revoked.crl");
const EC: &[u8] = include_bytes!("../golden/ec.der");
const RSA: &[u8] = include_bytes!("../golden/rsa.der");
/// These two certificates, by `openssl crl2pkcs7`.
const CHAIN: &[u8] = include_bytes!("../golden/chain.p7b");

fn block(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

fn damaged(rng: &mut Rng, sample: &[u8]) -> Vec<u8> {
    let mut bytes = sample.to_vec();
    for _ in 0..=rng.below(3) {
        let at = rng.index(bytes.len());
        bytes[at] = match rng.below(3) {
            // Lengths and tags at their edges.
            0 => *rng.pick(&[0, 1, 0x30, 0x7f, 0x80, 0x84, 0xff]),
            1 => bytes[at] ^ (1 << rng.below(8)),
            _ => rng.next_u64() as u8,
        };
    }

    if rng.one_in(10) {
        bytes.truncate(rng.index(bytes.len()));
    }
    bytes
}

/// Each damaged bundle is refused, or gives PEM that converts to itself. Both must happen.
fn try_damaged(sample: &[u8], bundle_of: impl Fn(&[u8]) -> Bundle) {
    let mut accepted = 0;
    for seed in 0..SEEDS {
        let bundle = bundle_of(&damaged(&mut Rng::new(seed), sample));
        let Ok(converted) = convert(&bundle, NOW) else { continue };
        accepted += 1;

        let text = converted.pem.clone();
        let again = match bundle {
            Bundle::Pkcs12(_) | Bundle::Pem(_) => Bundle::Pem(Identity { chain: text.clone(), key: text }),
            Bundle::Authorities(_) => Bundle::Authorities(text.into()),
            Bundle::Revocations(_) => Bundle::Revocations(text.into()),
        };
        assert!(convert(&again, NOW).is_ok_and(|again| again == converted), "seed {seed}");
    }
    assert!((1..SEEDS).contains(&accepted), "{accepted} bundles are accepted");
}

#[test]
fn a_damaged_archive_causes_no_panic() {
    for sample in [PLAIN, ENCRYPTED] {
        try_damaged(sample, |bytes| Bundle::Pkcs12(bytes.to_vec()));
    }
}

#[test]
fn a_damaged_certificate_causes_no_panic() {
    let whole = convert(&Bundle::Pkcs12(PLAIN.to_vec()), NOW).unwrap().pem;
    let with_chain = |chain: String| Bundle::Pem(Identity { chain, key: whole.clone() });
    let leaf = pem::certificates(&whole).unwrap().remove(0);

    try_damaged(&leaf, |der| with_chain(block("CERTIFICATE", der)));
    for sample in [EC, RSA] {
        try_damaged(sample, |der| with_chain(whole.clone() + &block("CERTIFICATE", der)));
    }
    try_damaged(&leaf, |der| Bundle::Authorities(block("CERTIFICATE", der).into()));
}

#[test]
fn a_damaged_crl_causes_no_panic() {
    try_damaged(CRL, |der| Bundle::Revocations(block("X509 CRL", der).into()));
}

#[test]
fn the_certificates_of_a_pkcs7_are_read_and_a_damaged_one_causes_no_panic() {
    let read = pem::certificates(&block("PKCS7", CHAIN)).unwrap();
    assert!(read.len() == 2 && [EC, RSA].iter().all(|der| read.iter().any(|found| found.as_ref() == *der)));

    let whole = convert(&Bundle::Pkcs12(PLAIN.to_vec()), NOW).unwrap().pem;
    try_damaged(CHAIN, |der| {
        Bundle::Pem(Identity { chain: whole.clone() + &block("PKCS7", der), key: whole.clone() })
    });
}
