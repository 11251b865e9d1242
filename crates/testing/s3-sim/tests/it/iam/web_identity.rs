//! Tokens of an OIDC issuer, whose keys the rig's transport serves.

use super::key::{Key, allow, code, trust, with_objects};
use crate::rig::{ISSUER_FETCHES, ISSUER_KEYS, Rig, element};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use s3_store::iam::IssuerKeys;
use s3_store::records::Config;
use s3_store::registry::{Update, key};
use serde_json::{Value, json};

pub const ISSUER: &str = "https://issuer.invalid";

pub fn allow_issuer(rig: &Rig, is_allowed: bool) {
    let change = async move |update: &mut Update<'_>| {
        let keys = IssuerKeys::Fetched { url: format!("{ISSUER}/keys"), ca: None };
        let issuers = is_allowed.then(|| (ISSUER.to_owned(), keys)).into_iter().collect();
        let config: Config = update.get(key::CONFIG).await?.unwrap();
        update.put(key::CONFIG, &Config { issuers, ..config });
        Ok::<_, s3_store::Error>(())
    };
    let registry = rig.store.registry.clone();
    rig.world.block_on(async move { registry.update(change).await }).unwrap();
}

struct Signer(EcdsaKeyPair);

impl Signer {
    /// From now on the issuer has only this key.
    fn published() -> Signer {
        let pair = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
        let key = json!({"kty": "EC", "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y)});
        ISSUER_KEYS.set(json!({"keys": [key]}).to_string());
        Signer(pair)
    }

    fn token(&self, algorithm: &str, changes: &Value) -> String {
        let mut claims = json!({"iss": ISSUER, "sub": "pod", "aud": ["other", "s3"], "exp": u32::MAX});
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());

        let signed = [json!({"alg": algorithm}), claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

/// With the ARN of a role that trusts the subject `pod`.
fn with_role() -> (Rig, String) {
    let rig = with_objects();
    let alice = Key::of(&rig, "alice");
    let provider = [("Url", ISSUER), ("ClientIDList.member.1", "s3")];
    assert_eq!(code(&alice.call("CreateOpenIDConnectProvider", &provider)), "ValidationError");

    allow_issuer(&rig, true);
    let provider = element(&alice.ok("CreateOpenIDConnectProvider", &provider), "OpenIDConnectProviderArn");
    let trusted = json!({
        "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": {"Federated": provider},
        "Condition": {"StringEquals": {"issuer.invalid:sub": "pod"}},
    });
    let mut all_with_keys = trust("*");
    all_with_keys["Action"] = "sts:*".into();

    let role = alice.new_role("pods", json!([trusted, all_with_keys]), allow("s3:GetObject", "*"));
    ISSUER_FETCHES.set(0);
    (rig, role)
}

fn assume(rig: &Rig, role: &str, token: &str) -> String {
    let parameters = [("RoleArn", role), ("RoleSessionName", "pod"), ("WebIdentityToken", token)];
    code(&Key::of(rig, "").call("AssumeRoleWithWebIdentity", &parameters))
}

#[test]
fn only_a_valid_token_of_the_trusted_subject_gets_a_session() {
    let (rig, role) = with_role();
    let stranger = Signer::published();
    let signer = Signer::published();

    for (changes, expected) in [
        (json!({}), ""),
        (json!({"sub": "another"}), "AccessDenied"),
        (json!({"aud": "other"}), "InvalidIdentityToken"),
        (json!({"iss": "https://other.invalid"}), "InvalidIdentityToken"),
        (json!({"exp": 1}), "ExpiredTokenException"),
        (json!({"exp": null}), "InvalidIdentityToken"),
        (json!({"nbf": u32::MAX}), "InvalidIdentityToken"),
    ] {
        assert_eq!(assume(&rig, &role, &signer.token("ES256", &changes)), expected, "{changes}");
    }
    for (by, algorithm) in [(&stranger, "ES256"), (&signer, "none"), (&signer, "HS256")] {
        assert_eq!(assume(&rig, &role, &by.token(algorithm, &json!({}))), "InvalidIdentityToken");
    }
    assert_eq!(ISSUER_FETCHES.get(), 1);
}

#[test]
fn keys_follow_the_issuer_while_the_operator_allows_it() {
    let (rig, role) = with_role();
    let old = Signer::published().token("ES256", &json!({}));
    assert_eq!(assume(&rig, &role, &old), "");

    let new = Signer::published().token("ES256", &json!({}));
    rig.wait(11);
    assert_eq!([&new, &old].map(|token| assume(&rig, &role, token)), ["", "InvalidIdentityToken"]);

    ISSUER_KEYS.take();
    rig.wait(301);
    assert_eq!(assume(&rig, &role, &new), "IDPCommunicationError");

    allow_issuer(&rig, false);
    rig.wait(301);
    assert_eq!(assume(&rig, &role, &new), "InvalidIdentityToken");
    assert_eq!(ISSUER_FETCHES.get(), 3);
}
