//! [`Jwt`]: an OIDC issuer's signed token. [`KeySet`]: that issuer's public keys.
//!
//! Only RSA and ECDSA count, and only with the issuer's keys. Keys and URLs in a token's header are not read.

use crate::error::{Code, Error, Result};
use aws_lc_rs::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::Value;

/// The issuer's clock may be so far ahead.
const SKEW_SECONDS: f64 = 60.0;
const KEYS_MAX: usize = 100;

pub fn bad_token(why: &str) -> Error {
    Error::new(Code::InvalidIdentityToken, format!("The web identity token {why}."))
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

/// A JSON Web Key, with the names of RFC 7517.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Key {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    n: String,
    e: String,
    x: String,
    y: String,
}

impl Key {
    fn verify(&self, token: &Jwt<'_>) -> Option<()> {
        let message = token.signed.as_bytes();
        let rsa = |algorithm| {
            // Some issuers write a sign byte.
            let n = Vec::from_iter(decode(&self.n)?.into_iter().skip_while(|byte| *byte == 0));
            RsaPublicKeyComponents { n, e: decode(&self.e)? }
                .verify(algorithm, message, &token.signature)
                .ok()
        };
        let ecdsa = |algorithm: &'static signature::EcdsaVerificationAlgorithm| {
            let uncompressed_point = [vec![4], decode(&self.x)?, decode(&self.y)?].concat();
            UnparsedPublicKey::new(algorithm, uncompressed_point).verify(message, &token.signature).ok()
        };

        match (self.kty.as_str(), token.header.alg.as_str()) {
            (_, used) if self.alg.as_ref().is_some_and(|own| own != used) => None,
            ("RSA", "RS256") => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            ("RSA", "RS384") => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            ("RSA", "RS512") => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            ("EC", "ES256") => ecdsa(&signature::ECDSA_P256_SHA256_FIXED),
            ("EC", "ES384") => ecdsa(&signature::ECDSA_P384_SHA384_FIXED),
            _ => None,
        }
    }
}

/// A JSON Web Key Set.
#[derive(Deserialize)]
pub struct KeySet {
    keys: Vec<Key>,
}

impl KeySet {
    /// Keeps the keys that can sign a token, and fails without one.
    pub fn parse(text: &str) -> Result<KeySet> {
        let mut set: KeySet = serde_json::from_str(text)
            .map_err(|e| Error::invalid(format!("It is no JSON Web Key Set: {e}.")))?;
        set.keys
            .retain(|key| ["RSA", "EC"].contains(&key.kty.as_str()) && key.usage.as_deref() != Some("enc"));

        if !(1..=KEYS_MAX).contains(&set.keys.len()) {
            return Err(Error::invalid(format!(
                "A key set needs 1 to {KEYS_MAX} signing keys of RSA or EC."
            )));
        }
        Ok(set)
    }

    pub(crate) fn has_signed(&self, token: &Jwt<'_>) -> bool {
        let wanted = &token.header.kid;
        let mut keys =
            self.keys.iter().filter(|key| wanted.is_none() || key.kid.is_none() || key.kid == *wanted);
        keys.any(|key| key.verify(token).is_some())
    }
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that a reader must understand.
    crit: Option<Value>,
}

/// Its claims prove nothing before [`KeySet::has_signed`].
pub struct Jwt<'a> {
    header: Header,
    claims: Value,
    signed: &'a str,
    signature: Vec<u8>,
}

impl Jwt<'_> {
    pub fn parse(text: &str) -> Option<Jwt<'_>> {
        // SDKs send a token's file as it is, with its last newline.
        let (signed, signature) = text.trim().rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;

        let header: Header = serde_json::from_slice(&decode(header)?).ok()?;
        if header.crit.is_some() {
            return None;
        }
        let claims = serde_json::from_slice(&decode(claims)?).ok()?;
        Some(Jwt { header, claims, signed, signature: decode(signature)? })
    }

    pub fn text(&self, claim: &str) -> Result<&str> {
        self.claims[claim].as_str().ok_or_else(|| bad_token(&format!("lacks the claim {claim}")))
    }

    /// The values of a claim, which may be a list. As in all condition keys, its name's case does not count.
    pub fn values(&self, claim: &str) -> Vec<String> {
        let in_any_case = || {
            let mut all = self.claims.as_object()?.iter();
            all.find(|(name, _)| name.eq_ignore_ascii_case(claim)).map(|(_, value)| value)
        };
        let Some(value) = self.claims.get(claim).or_else(in_any_case) else { return Vec::new() };

        let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        items.iter().map(|item| item.as_str().map_or_else(|| item.to_string(), str::to_owned)).collect()
    }

    pub fn check_time(&self, now: u64) -> Result<()> {
        let seconds = now as f64 / 1000.0;
        if self.claims["exp"].as_f64().ok_or_else(|| bad_token("lacks the claim exp"))? <= seconds {
            return Err(Error::new(Code::ExpiredTokenException, "The web identity token has expired."));
        }
        if self.claims["nbf"].as_f64().is_some_and(|start| start > seconds + SKEW_SECONDS) {
            return Err(bad_token("is not valid yet"));
        }
        Ok(())
    }
}
