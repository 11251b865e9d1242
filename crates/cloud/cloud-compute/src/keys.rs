//! Key pairs: public keys by which users get into their servers. A private key is made only if its user sent
//! no public one, and is told once.

use crate::{input, query, quotas};
use aws_lc_rs::digest;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_state::compute::KeyPair;
use cloud_state::{Ctx, Reply, State, When};
use http_core::{Answer, Fault, Fields};
use md5::{Digest, Md5};
use serde_json::{Value, json};

fn colons(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect::<Vec<_>>().join(":")
}

/// The fingerprint of a public key, as Nova writes it: MD5 for SSH, SHA-1 for certificates.
fn fingerprint(kind: &str, public: &str) -> Option<String> {
    if kind == "x509" {
        let (_, rest) = public.split_once("-----BEGIN CERTIFICATE-----")?;
        let (body, _) = rest.split_once("-----END CERTIFICATE-----")?;
        let der = STANDARD.decode(body.split_whitespace().collect::<String>()).ok()?;
        return Some(colons(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, &der).as_ref()));
    }
    let mut words = public.split_whitespace();
    let (name, key) = (words.next()?, STANDARD.decode(words.next()?).ok()?);
    // (The key says its own kind, behind a length of four bytes.)
    let len = u32::from_be_bytes(key.get(..4)?.try_into().ok()?) as usize;
    (key.get(4..)?.get(..len)? == name.as_bytes()).then(|| colons(&Md5::digest(&key)))
}

/// Bytes behind their length.
fn field(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend(u32::try_from(bytes.len()).unwrap_or(0).to_be_bytes());
    out.extend(bytes);
}

/// A new pair: the public key, and the private one in OpenSSH's own form.
fn generate(seed: &[u8; 32]) -> Option<(String, String)> {
    const KIND: &[u8] = b"ssh-ed25519";
    const COMMENT: &str = "Generated-by-Nova";
    let pair = Ed25519KeyPair::from_seed_unchecked(seed).ok()?;
    let public = pair.public_key().as_ref();
    let mut blob = Vec::new();
    field(&mut blob, KIND);
    field(&mut blob, public);
    // (Two equal numbers show that a passphrase was right. There is none.)
    let mut inner = vec![0; 8];
    field(&mut inner, KIND);
    field(&mut inner, public);
    field(&mut inner, &[&seed[..], public].concat());
    field(&mut inner, COMMENT.as_bytes());
    inner.extend((1..=8u8).take((8 - inner.len() % 8) % 8));
    let mut all = b"openssh-key-v1\0".to_vec();
    field(&mut all, b"none");
    field(&mut all, b"none");
    field(&mut all, b"");
    all.extend(1u32.to_be_bytes());
    field(&mut all, &blob);
    field(&mut all, &inner);
    let text = STANDARD.encode(all);
    let lines: Vec<&str> = (0..text.len()).step_by(70).map(|n| &text[n..text.len().min(n + 70)]).collect();
    let private = format!(
        "-----BEGIN OPENSSH PRIVATE KEY-----\n{}\n-----END OPENSSH PRIVATE KEY-----\n",
        lines.join("\n")
    );
    Some((format!("ssh-ed25519 {} {COMMENT}", STANDARD.encode(blob)), private))
}

/// Whose keys the request is about. Administrators may name somebody.
fn owner(ctx: &Ctx<'_>, named: Option<String>) -> Result<String, Fault> {
    let own = &ctx.caller().token.user;
    match named.filter(|_| ctx.is_from(10)) {
        Some(user) if user != *own && !ctx.caller().has("admin") => {
            Err(Fault::forbidden("Policy doesn't allow os_compute_api:os-keypairs to be performed."))
        }
        Some(user) => Ok(user),
        None => Ok(own.clone()),
    }
}

fn json(ctx: &Ctx<'_>, k: &KeyPair) -> Value {
    let mut all = json!({"name": k.name, "public_key": k.public, "fingerprint": k.fingerprint});
    if ctx.is_from(2) {
        all["type"] = k.kind.as_str().into();
    }
    all
}

/// `GET /os-keypairs`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let user = owner(ctx, ctx.request.query("user_id"))?;
    let all: Vec<&KeyPair> = state.compute.keys.starting(&format!("{user}/")).collect();
    query::only_keys(ctx, 75, &["user_id", "limit", "marker"])?;
    let cut = query::paging(ctx, 35)?.cut(all, |k| &k.name).ok_or_else(|| query::unknown_marker(ctx))?;
    let all: Value = cut.items.iter().map(|k| json!({"keypair": json(ctx, k)})).collect();
    let mut body = json!({"keypairs": all});
    query::link_next(ctx, &mut body, "keypairs_links", &cut, |k| &k.name);
    Ok(Answer::json(200, &body))
}

fn missing(name: &str, user: &str) -> Fault {
    Fault::not_found(format!("Keypair {name} not found for user {user}"))
}
/// `GET /os-keypairs/{name}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    query::only_keys(ctx, 75, &["user_id"])?;
    let (user, name) = (owner(ctx, ctx.request.query("user_id"))?, ctx.param("name"));
    let found = state.compute.keys.get(&KeyPair::key_of(&user, name));
    let k = found.ok_or_else(|| missing(name, &user))?;
    let mut all = json(ctx, k);
    if let (Value::Object(all), Value::Object(more)) = (
        &mut all,
        json!({
            "user_id": k.user, "created_at": k.created.micros(), "deleted": false, "deleted_at": null,
            "id": k.number, "updated_at": null,
        }),
    ) {
        all.extend(more);
    }
    Ok(Answer::json(200, &json!({"keypair": all})))
}

/// `POST /os-keypairs`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = input::body(ctx.request, "keypair")?;
    let f = Fields(&body);
    let mut known = vec!["name", "public_key"];
    known.extend(ctx.is_from(2).then_some("type"));
    known.extend(ctx.is_from(10).then_some("user_id"));
    input::only(f, &known)?;
    let name = f.need_text("name", 1..=255)?.to_owned();
    let more = if ctx.is_from(92) { "@." } else { "" };
    if !input::is_key(&name, more) || name.trim() != name {
        return Err(
            Fault::bad_request("Keypair data is invalid: Keypair name contains unsafe characters").into()
        );
    }
    let user = owner(ctx, f.text("user_id", 0..=255)?.map(str::to_owned))?;
    let kind = f.text("type", 0..=255)?.unwrap_or("ssh").to_owned();
    if !matches!(kind.as_str(), "ssh" | "x509") {
        return Err(
            Fault::bad_request(format!("Invalid input for field/attribute type. Value: {kind}.")).into()
        );
    }
    if state.compute.keys.get(&KeyPair::key_of(&user, &name)).is_some() {
        return Err(Fault::conflict(format!("Key pair '{name}' already exists.")).into());
    }
    let count = state.compute.keys.starting(&format!("{user}/")).count() as i64;
    let project = ctx.caller().project().unwrap_or_default();
    if quotas::limit(&state.compute, project, &user, "key_pairs").is_some_and(|most| count >= most) {
        return Err(Fault::forbidden("Quota exceeded, too many key pairs.").into());
    }
    let (public, private) = match f.text("public_key", 1..=16_384)? {
        Some(public) => (public.to_owned(), None),
        None if ctx.is_from(92) => {
            return Err(Fault::bad_request("'public_key' is a required property").into());
        }
        None if kind == "x509" => return Err(Fault::absent("certificates that it makes itself").into()),
        None => {
            let made = generate(&ctx.random()).ok_or_else(|| Fault::new(500, "No key could be made."))?;
            (made.0, Some(made.1))
        }
    };
    let Some(fingerprint) = fingerprint(&kind, &public) else {
        return Err(Fault::bad_request("Keypair data is invalid: failed to generate fingerprint").into());
    };
    let number = state.compute.number("keypair");
    let created = When::from(ctx.now);
    let key = KeyPair { user, name, kind, public, fingerprint, number, created };
    let mut all = json(ctx, &key);
    all["user_id"] = key.user.as_str().into();
    if let Some(private) = private {
        all["private_key"] = private.into();
    }
    state.compute.keys.put(key);
    let status = if ctx.is_from(2) { 201 } else { 200 };
    Ok(Answer::json(status, &json!({"keypair": all})))
}
/// `DELETE /os-keypairs/{name}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    query::only_keys(ctx, 75, &["user_id"])?;
    let (user, name) = (owner(ctx, ctx.request.query("user_id"))?, ctx.param("name"));
    if !state.compute.keys.remove(&KeyPair::key_of(&user, name)) {
        return Err(missing(name, &user).into());
    }
    Ok(Answer::empty(if ctx.is_from(2) { 204 } else { 202 }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_are_novas() {
        let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f wk\n";
        assert_eq!(
            fingerprint("ssh", key).as_deref(),
            Some("0f:a2:0a:d7:38:3e:65:45:08:6b:63:84:1c:ff:dc:ba")
        );
        for no in ["", "ssh-rsa", "ssh-rsa !!", "ssh-rsa AAAA", &key.replace("ssh-ed25519", "ssh-rsa")] {
            assert_eq!(fingerprint("ssh", no), None, "{no}");
        }
        assert_eq!(fingerprint("x509", key), None);
    }

    #[test]
    fn a_private_key_has_openssh_s_form() {
        let (public, private) = generate(&[7; 32]).unwrap();
        assert!(fingerprint("ssh", &public).is_some());
        let body: String = private.lines().filter(|l| !l.starts_with('-')).collect();
        let bytes = STANDARD.decode(body).unwrap();
        assert!(bytes.starts_with(b"openssh-key-v1\0") && bytes.windows(32).any(|w| w == [7; 32]));
    }
}
