//! Temporary URLs: one method on one object or prefix, signed with a key of its account or container.

use super::metadata::open_keys;
use super::wire::check_stays_at_path;
use crate::call::Call;
use crate::error::{Code, Error, Result};
use crate::ops::write::META;
use crate::request::{Head, encode, hex};
use crate::response::Response;
use crate::{clock, names};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use core::net::IpAddr;
use ipnet::IpNet;
use s3_store::records::User;
use std::rc::Rc;
use subtle::ConstantTimeEq;

pub const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];

pub fn is_used(head: &Head) -> bool {
    head.parameters.iter().any(|(name, _)| name.starts_with("temp_url_"))
}

/// A signature, and the texts of which any would allow the request.
pub struct Claim {
    algorithm: hmac::Algorithm,
    /// In hex.
    signature: String,
    texts: Vec<String>,
}

/// A signature is in hex, or `DIGEST:BASE64`.
fn parse_signature(text: &str) -> Option<(hmac::Algorithm, String)> {
    let (digest, signature) = match text.split_once(':') {
        Some((digest, base64)) => {
            let url_safe = base64.trim_end_matches('=').replace('+', "-").replace('/', "_");
            (digest, hex(&URL_SAFE_NO_PAD.decode(url_safe).ok()?))
        }
        None => ("", text.to_ascii_lowercase()),
    };

    match (digest, signature.len()) {
        ("" | "sha1", 40) => Some((hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, signature)),
        ("" | "sha256", 64) => Some((hmac::HMAC_SHA256, signature)),
        ("" | "sha512", 128) => Some((hmac::HMAC_SHA512, signature)),
        _ => None,
    }
}

impl Claim {
    /// `None` if the URL is malformed, has expired, or is for other objects or addresses. `container` is
    /// `AUTH_ACCOUNT/NAME`.
    pub fn of(head: &Head, container: &str, key: &str, now: u64) -> Option<Claim> {
        let (algorithm, signature) = parse_signature(head.given("temp_url_sig")?)?;

        let expires = head.given("temp_url_expires")?;
        let expires: u64 = expires.parse().ok().or_else(|| Some(clock::parse_iso(expires)? / 1000))?;
        if expires <= now / 1000 || key.is_empty() {
            return None;
        }

        let mut address_line = String::new();
        if let Some(range) = head.given("temp_url_ip_range") {
            let network =
                range.parse::<IpNet>().or_else(|_| range.parse::<IpAddr>().map(IpNet::from)).ok()?;
            if !network.contains(&head.client.to_canonical()) {
                return None;
            }
            address_line = format!("ip={range}\n");
        }

        let (kind, name) = match head.parameter("temp_url_prefix") {
            Some(prefix) if key.starts_with(prefix) => ("prefix:", prefix),
            Some(_) => return None,
            None => ("", key),
        };

        let allows = |signed: &&str| *signed == head.method || (head.method == "HEAD" && *signed != "DELETE");
        let mut texts = Vec::new();
        for method in METHODS.into_iter().filter(allows) {
            // `swift tempurl` signs only paths that begin with the version. Others sign the whole path.
            for root in ["/swift/v1", "/v1"] {
                texts.push(format!("{address_line}{method}\n{expires}\n{kind}{root}/{container}/{name}"));
            }
        }
        Some(Claim { algorithm, signature, texts })
    }

    fn is_signed_by(&self, key: &str) -> bool {
        let key = hmac::Key::new(self.algorithm, key.as_bytes());
        self.texts.iter().any(|text| {
            let expected = hex(hmac::sign(&key, text.as_bytes()).as_ref());
            expected.as_bytes().ct_eq(self.signature.as_bytes()).into()
        })
    }
}

/// Checks the URL, and gives the user as whom the request acts.
pub async fn verify(call: &mut Call) -> Result<Rc<User>> {
    let refusal = || Error::new(Code::Unauthorized, "The temporary URL is invalid, or has expired.");
    let account = &call.swift.account;
    let container = format!("AUTH_{account}/{}", call.bucket_name);
    let claim = Claim::of(&call.head, &container, &call.key, call.store.now()).ok_or_else(refusal)?;

    let bucket = match names::container(&call.store, account, &call.bucket_name).await {
        Ok(bucket) if bucket.owner == *account => bucket,
        Ok(_) | Err(s3_store::Error::NoSuchBucket) => return Err(refusal()),
        Err(error) => return Err(error.into()),
    };
    let user = call.store.user(account).await?;

    let has_signed = |sealed| open_keys(call, sealed).values().any(|key| claim.is_signed_by(key));
    let is_by_account = has_signed(&user.temp_url_keys);
    if !is_by_account && !has_signed(&bucket.container.temp_url_keys) {
        return Err(refusal());
    }

    check_stays_at_path(&call.head, "A temporary URL")?;
    call.swift.is_confined = !is_by_account;
    Ok(user)
}

/// Names the file for a browser. As in Swift, only metadata that begins with `Public-` is shown.
pub fn as_download(call: &Call, mut response: Response) -> Response {
    let is_shown = |header: &str| header.strip_prefix(META).is_none_or(|name| name.starts_with("public-"));
    response.answer.headers.retain(|(header, _)| is_shown(header));

    let named = |kind: &str, name: &str| {
        let name = encode(name);
        format!("{kind}; filename=\"{}\"; filename*=UTF-8''{name}", name.replace("%20", " "))
    };
    let disposition = match (call.head.parameter("inline"), call.head.given("filename")) {
        (Some(_), Some(name)) => named("inline", name),
        (Some(_), None) => "inline".to_owned(),
        (None, Some(name)) => named("attachment", name),
        (None, None) if response.answer.header("content-disposition").is_some() => return response,
        (None, None) => named("attachment", call.key.rsplit('/').next().unwrap_or_default()),
    };
    response.set("content-disposition", disposition)
}
