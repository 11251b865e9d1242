//! `POST /v3/ec2tokens`: a service exchanges a request that is signed with EC2 keys for the signer's token.
//!
//! A signed request is no secret, so it must not become a login for whoever has seen it (CVE-2025-65073):
//! - Only services and administrators may ask. Heat before 2025.2 asks without a token, so anybody may ask
//!   about the keys of Heat's stack users, who have no rights in our services.
//! - A signature for an object store is none here, and a signed time must be near.
//! - The token cannot be exchanged for another, and identity itself does not take it (CVE-2026-80182).

use crate::ec2::{self, OBJECT_STORES, hmac};
use crate::user_credentials::{ec2_id, ec2_keys};
use crate::{policy, tokens};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_api::Success;
use cloud_api::identity::TokenResponse;
use cloud_api::identity::credentials::{CheckEc2Signature, Ec2Request};
use cloud_state::rights::{self, Target};
use cloud_state::{Ctx, Halt, State};
use hmac::Hmac;
use http_core::{Fault, Method, time};
use levels::CloudLevel;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha1::Sha1;
use sha2::Sha256;
use sigv4::{CanonicalRequest, SigningKey, VERSION_4};
use std::time::Duration;
use subtle::ConstantTimeEq;
use types::Utime;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The times that a signature covers.
#[derive(Default)]
struct Validity {
    signed_at: Option<Utime>,
    expires: Option<Utime>,
}

impl Validity {
    /// A signature without a time holds for ever: Heat's URLs for alarms have none.
    fn holds(&self, now: Utime, ttl: Duration) -> bool {
        self.signed_at.is_none_or(|at| now <= at + ttl && at <= now + ttl)
            && self.expires.is_none_or(|end| now <= end)
    }
}

fn param<'r>(request: &'r Ec2Request, name: &str) -> Option<&'r str> {
    request.params.get(name).map(String::as_str)
}

fn header<'r>(request: &'r Ec2Request, name: &str) -> Option<&'r str> {
    let (_, value) = request.headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    Some(value.trim())
}

fn canonical_query(request: &Ec2Request) -> String {
    let pairs = request.params.iter().filter(|(key, _)| *key != "X-Amz-Signature").map(|(key, value)| {
        format!("{}={}", utf8_percent_encode(key, RESERVED), utf8_percent_encode(value, RESERVED))
    });
    pairs.collect::<Vec<_>>().join("&")
}

/// The right signatures of a request of the versions 0 to 2.
fn query_signatures(request: &Ec2Request, version: &str, secret: &str) -> Option<Vec<String>> {
    let sha1 = |text: &str| STANDARD.encode(hmac::<Hmac<Sha1>>(secret.as_bytes(), text));

    // S3's version 2 is an HMAC-SHA1 too, of lines that begin with a method. The conditions of the versions
    // 0 and 1 keep such a text from being cut into parameters.
    match version {
        "0" => {
            let action =
                param(request, "Action").filter(|action| action.chars().all(char::is_alphanumeric))?;
            Some(vec![sha1(&format!("{action}{}", param(request, "Timestamp")?))])
        }
        "1" if request.params.contains_key("AWSAccessKeyId") => {
            let mut params = Vec::from_iter(&request.params);
            params.sort_by_key(|(key, _)| key.to_lowercase());
            Some(vec![sha1(
                &params.into_iter().flat_map(|(key, value)| [key.as_str(), value]).collect::<String>(),
            )])
        }
        "2" => {
            let Ec2Request { verb, host, path, .. } = request;
            let query = canonical_query(request);
            let sign = |host: &str| {
                STANDARD.encode(hmac::<Hmac<Sha256>>(
                    secret.as_bytes(),
                    &format!("{verb}\n{host}\n{path}\n{query}"),
                ))
            };

            // Some clients sign the host without its port.
            let without_port = host.rsplit_once(':').map_or(host.as_str(), |(name, _)| name);
            Some(vec![sign(host), sign(without_port)])
        }
        _ => None,
    }
}

/// `None` if a time cannot be read.
fn query_validity(request: &Ec2Request) -> Option<Validity> {
    let read = |name: &str| param(request, name).map_or(Some(None), |text| time::parse(text).map(Some));
    Some(Validity { signed_at: read("Timestamp")?, expires: read("Expires")? })
}

/// The right signature of a request of version 4, which is in its header `Authorization` or in its query.
fn version_4(request: &Ec2Request, secret: &str) -> Option<(String, Validity)> {
    let authorization = header(request, "Authorization").and_then(|text| text.strip_prefix(VERSION_4));
    let field = |name: &str| match authorization {
        Some(fields) => {
            fields.split(',').find_map(|field| field.trim().strip_prefix(name)?.strip_prefix('='))
        }
        None => param(request, &format!("X-Amz-{name}")),
    };

    let date = header(request, "X-Amz-Date").or(param(request, "X-Amz-Date"))?;
    let (_, scope) = field("Credential")?.split_once('/')?;
    let (day, _) = scope.split_once('/')?;
    if !date.starts_with(day) || OBJECT_STORES.contains(&ec2::service_of(scope)?) {
        return None;
    }

    let names = field("SignedHeaders")?;
    let lines = names.split(';').map(|name| Some(format!("{name}:{}\n", header(request, name)?)));
    let headers: String = lines.collect::<Option<_>>()?;

    // The parameters of a POST are its body, which its hash covers.
    let verb = request.verb.to_uppercase();
    let query = if verb == "POST" { String::new() } else { canonical_query(request) };
    let canonical = CanonicalRequest {
        method: &verb,
        path: &request.path,
        query: &query,
        headers: &headers,
        signed_headers: names,
        payload_hash: &request.body_hash,
    };
    let text = canonical.string_to_sign(date, scope);

    let signed_at = time::parse(date)?;
    let mut validity = Validity { signed_at: Some(signed_at), ..Validity::default() };
    if let Some(seconds) = param(request, "X-Amz-Expires") {
        validity.expires = Some(Utime::from_secs(signed_at.sec.saturating_add(seconds.parse().ok()?)));
    }

    Some((SigningKey::derive(secret, scope).sign(&text), validity))
}

/// The times of a request whose signature is right.
fn verify(request: &Ec2Request, secret: &str) -> Option<Validity> {
    let (signatures, validity) = match param(request, "SignatureVersion") {
        Some(version @ ("0" | "1" | "2")) => {
            (query_signatures(request, version, secret)?, query_validity(request)?)
        }
        _ => version_4(request, secret).map(|(signature, validity)| (vec![signature], validity))?,
    };

    let is_right = |signature: &String| bool::from(signature.as_bytes().ct_eq(request.signature.as_bytes()));
    signatures.iter().any(is_right).then_some(validity)
}

/// True for a service or an administrator, and false for a request without a token. All others are refused.
fn is_from_service(ctx: &Ctx<'_>, state: &State) -> Result<bool, Fault> {
    if ctx.request.header("x-auth-token").is_none_or(str::is_empty) {
        return Ok(false);
    }

    let caller = tokens::authenticate(ctx, state)?;
    if !caller.may_call(state, crate::SERVICE.kind, Method::Post, "/v3/ec2tokens") {
        return Err(Fault::unauthorized());
    }
    let rule = policy::EC2TOKENS_VALIDATE;
    if !rule.admits(&caller, &Target::default()) {
        return Err((rule.refusal)(rule.name));
    }

    Ok(true)
}

/// `POST /v3/ec2tokens`.
pub fn create(ctx: &Ctx<'_>, state: &State, body: CheckEc2Signature) -> Result<Success<TokenResponse>, Halt> {
    let all = &state.identity;
    let is_service = is_from_service(ctx, state)?;
    let request = body.credentials.or(body.credential).or(body.ec2_credentials);
    let request = request.ok_or_else(Fault::unauthorized)?;

    // Heat chooses its own error by these messages. A stranger learns nothing about a key.
    let refusal = |status: u16, message: &str| match is_service {
        true => Fault::new(status, message),
        false => Fault::unauthorized(),
    };
    let credential = all.user_credentials.get(&ec2_id(&request.access));
    let Some((credential, (_, secret))) = credential.and_then(|found| Some((found, ec2_keys(found)?))) else {
        return Err(refusal(404, "EC2 access key not found.").into());
    };
    if request.signature.is_empty() {
        return Err(refusal(401, "EC2 signature not supplied.").into());
    }

    let validity = verify(&request, &secret).ok_or_else(|| refusal(401, "Invalid EC2 signature."))?;
    let signer =
        ec2::signer(ctx, all, credential).filter(|signer| is_service || rights::is_stack_user(signer));
    let signer = signer.ok_or_else(Fault::unauthorized)?;
    if !validity.holds(ctx.now, ctx.local.options.auth_ttl) {
        return Err(Fault::new(401, "Credential is expired").into());
    }

    // A member of an earlier release would exchange this token for any other of its user's.
    state.check_level(CloudLevel::V4, "logins by an EC2 signature")?;

    let iv = ctx.random()[..16].try_into().unwrap_or_default();
    let text = signer.token.seal(&all.keys, iv);
    let token = tokens::view(ctx, state, &signer, true);
    Ok(Success::new(TokenResponse { token }).with("x-subject-token", text))
}
