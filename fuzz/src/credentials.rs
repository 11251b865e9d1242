//! Targets for the texts that operators copy between machines: PEM files and agents' join tokens.

use tls_core::{Fingerprint, Identity, token};

/// The time at which the samples are valid.
const NOW: i64 = 1_800_000_000;

/// One file with chain and key. What is accepted is in its final form.
pub fn pem(data: &[u8]) {
    let text = String::from_utf8_lossy(data).into_owned();
    if let Ok(once) = tls::pem::check(&Identity { chain: text.clone(), key: text }, NOW) {
        assert!(tls::pem::check(&once.identity, NOW).is_ok_and(|twice| twice == once));
    }
}

/// A certificate with its key, and with its CA before it. The keys are new in each run.
pub fn pem_samples() -> Vec<Vec<u8>> {
    let ca = tls::authority::create(NOW).expect("a new CA").api;
    let leaf = tls::authority::issue(&ca, &["cloud.example".into()], NOW).expect("a new certificate");
    let alone = leaf.chain + &leaf.key;
    assert!(tls::pem::check(&Identity { chain: alone.clone(), key: alone.clone() }, NOW).is_ok());
    vec![format!("{}{alone}", ca.chain).replace('\n', "\r\n").into(), alone.into()]
}

/// A token with a dot pins a CA or is refused. It never counts as one for plain HTTP.
pub fn join_token(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    match token::pinned(&text) {
        Ok(Some(ca)) => assert_eq!(token::pinned(&token::new("secret", Some(&ca))), Ok(Some(ca))),
        Ok(None) => assert!(!text.contains('.')),
        Err(_) => {}
    }
}

/// With and without a CA.
pub fn join_token_samples() -> Vec<Vec<u8>> {
    [None, Some(&Fingerprint::of(b"ca").into())].map(|ca| token::new("secret", ca).into()).into()
}
