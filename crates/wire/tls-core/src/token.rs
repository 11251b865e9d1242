//! An agent's join token: its secret, and behind a dot the fingerprint of the CA, if the cloud has TLS.
//!
//! An agent that joined before has no fingerprint. It takes one when the cloud proves that it knows the
//! agent's secret and has this CA.

use crate::{Fingerprint, Pins};
use data_encoding::HEXLOWER;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use subtle::ConstantTimeEq;

/// HMAC-SHA256 of a text behind its length, in hex.
fn mac(key: &str, text: &str) -> String {
    let mac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).expect("any length is a key");
    let mac = mac.chain_update((text.len() as u64).to_le_bytes()).chain_update(text);
    HEXLOWER.encode(&mac.finalize().into_bytes())
}

/// The token of a new secret.
pub fn new(secret: &str, ca: Option<&Pins>) -> String {
    ca.map_or_else(|| secret.to_owned(), |ca| format!("{secret}.{ca}"))
}

/// The CA that a token pins. A token that was cut short is an error, never one without a CA.
pub fn pinned(token: &str) -> Result<Option<Pins>, String> {
    token.split_once('.').map(|(_, ca)| ca.parse()).transpose()
}

/// What the cloud stores of a token.
pub fn hash(token: &str) -> String {
    mac("agent", token)
}

/// Binds a CA to the token of this [`hash`].
pub fn proof(hash: &str, ca: &Fingerprint) -> String {
    mac(hash, &format!("ca {ca}"))
}

/// True if whoever made the proof knows the token's hash, and means this CA.
pub fn is_proven(token: &str, ca: &Fingerprint, given: &str) -> bool {
    proof(&hash(token), ca).as_bytes().ct_eq(given.as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_pins_its_ca_or_none() {
        let ca = Pins(Fingerprint::of(b"ca"), Some(Fingerprint::of(b"next")));
        let token = new("secret", Some(&ca));
        assert_eq!((pinned(&token), pinned(&new("secret", None))), (Ok(Some(ca)), Ok(None)));
        assert!(pinned(&token[..token.len() - 1]).is_err());
    }

    #[test]
    fn the_stored_hash_is_that_of_earlier_releases() {
        assert_eq!(hash("secret"), "8d51b611a430997cbae937f8c5d47ee4fd0f801b27b2678505dfe6d788239081");
    }

    #[test]
    fn a_proof_holds_for_one_token_and_one_ca() {
        let ca = Fingerprint::of(b"ca");
        let other = Fingerprint::of(b"other");
        let given = proof(&hash("secret"), &ca);
        assert!(is_proven("secret", &ca, &given));
        assert!(!is_proven("secret", &other, &given) && !is_proven("another", &ca, &given));
        assert!(!is_proven("secret", &ca, ""));
    }
}
