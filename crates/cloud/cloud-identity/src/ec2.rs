//! EC2 keys, and the check of S3 signatures by which an object store uses them.

use crate::lists::{link, only_page};
use crate::user_credentials::{self, EC2, check_access, ec2_id, ec2_keys};
use crate::{tokens, users};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE, URL_SAFE_NO_PAD};
use cloud_api::identity::TokenResponse;
use cloud_api::identity::credentials::{CheckS3Signature, CreateEc2Key, Ec2Key, Ec2KeyResponse, Ec2Keys};
use cloud_api::{Created, Json, NoContent, Success};
use cloud_state::identity::{
    BY_SIGNATURE, Caller, Scope, Tables, Token, UserCredential, UserCredentialsBy, micros,
};
use cloud_state::{Ctx, Halt, State};
use hmac::digest::{KeyInit, Output};
use hmac::{Hmac, Mac};
use http_core::Fault;
use serde_json::json;
use sha1::Sha1;
use sigv4::{SigningKey, VERSION_4};
use subtle::ConstantTimeEq;

/// The services that an object store answers for, as a scope of version 4 names them.
pub(crate) const OBJECT_STORES: [&str; 4] = ["s3", "iam", "sts", "sns"];

/// The id of the trust, or the like, that limits a key. Keystone keeps it in the blob.
fn delegation(credential: &UserCredential, key: &str) -> Option<String> {
    let blob: Json = serde_json::from_str(&credential.blob).ok()?;
    match &blob[key] {
        Json::Null => None,
        Json::String(id) => Some(id.clone()).filter(|id| !id.is_empty()),
        other => Some(other.to_string()),
    }
}

/// The caller that a key signs for, with a new token. A key of a trust or of an application credential has
/// only their roles, and ends with them.
pub(crate) fn signer(ctx: &Ctx<'_>, all: &Tables, key: &UserCredential) -> Option<Caller> {
    let project = key.project.as_ref()?;
    let mut token = Token {
        user: key.user.clone(),
        scope: Scope::Project(project.clone()),
        methods: vec![BY_SIGNATURE.into()],
        issued: micros(ctx.now),
        expires: micros(ctx.now) + ctx.local.options.expiration * 1_000_000,
        audit: vec![URL_SAFE_NO_PAD.encode(&ctx.random()[..16])],
        credential: delegation(key, "app_cred_id"),
        trust: delegation(key, "trust_id"),
        session_end: None,
    };

    // A key's user writes its blob, so the delegation that it names may be somebody else's.
    if let Some(id) = &token.trust {
        let trust = all.trusts.get(id)?;
        let user = if trust.impersonation { &trust.trustor } else { &trust.trustee };
        if *user != key.user || trust.project != key.project || trust.remaining_uses.is_some() {
            return None;
        }
        token.expires = trust.expires.map_or(token.expires, |end| end.as_micros().min(token.expires));
    }

    // An object store would not look at access rules.
    if let Some(id) = &token.credential {
        let credential = all.credentials.get(id)?;
        if credential.user != key.user || credential.project != *project || credential.access_rules.is_some()
        {
            return None;
        }
        token.expires = credential.expires.map_or(token.expires, |end| end.min(token.expires));
    }

    let is_of_oauth = delegation(key, "access_token_id").is_some();
    all.caller(&token, ctx.now).filter(|_| !is_of_oauth)
}

fn view(ctx: &Ctx<'_>, credential: &UserCredential) -> Option<Ec2Key> {
    let (access, secret) = ec2_keys(credential)?;
    let user_id = credential.user.clone();
    let links = link(ctx, &format!("/v3/users/{user_id}/credentials/OS-EC2/{access}"));
    let trust_id = delegation(credential, "trust_id");
    Some(Ec2Key { user_id, tenant_id: credential.project.clone()?, access, secret, trust_id, links })
}

/// The keys of the user in the path.
fn find(ctx: &Ctx<'_>, state: &State, access: &str) -> Result<Ec2KeyResponse, Fault> {
    let found = user_credentials::find(ctx, &state.identity, &ec2_id(access))?;
    let key = view(ctx, found).filter(|key| key.user_id == ctx.param("user_id"));
    Ok(Ec2KeyResponse { credential: key.ok_or_else(|| Fault::not_found("EC2 access key not found."))? })
}

/// `POST /v3/users/{user_id}/credentials/OS-EC2`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: CreateEc2Key) -> Result<Created<Ec2KeyResponse>, Halt> {
    let access = ctx.new_id();
    let credential = UserCredential {
        id: ec2_id(&access),
        user: ctx.param("user_id").to_owned(),
        project: Some(body.tenant_id),
        credential_type: EC2.into(),
        blob: json!({"access": access, "secret": ctx.new_id(), "trust_id": null}).to_string(),
    };
    user_credentials::add(ctx, state, credential)?;
    Ok(Created::new(find(ctx, state, &access)?))
}

/// `GET /v3/users/{user_id}/credentials/OS-EC2`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Ec2Keys>, Halt> {
    let user = users::find(&state.identity, ctx.param("user_id"))?;
    check_access(ctx, &user.id)?;
    let all = state.identity.user_credentials.by(UserCredentialsBy::User(&user.id));
    Ok(Success::new(Ec2Keys {
        credentials: all.filter_map(|c| view(ctx, c)).collect(),
        links: only_page(ctx.url()),
    }))
}

/// `GET /v3/users/{user_id}/credentials/OS-EC2/{access}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<Ec2KeyResponse>, Halt> {
    Ok(Success::new(find(ctx, state, ctx.param("access"))?))
}

/// `DELETE /v3/users/{user_id}/credentials/OS-EC2/{access}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    find(ctx, state, ctx.param("access"))?;
    user_credentials::remove(ctx, state, &ec2_id(ctx.param("access")))?;
    Ok(NoContent::EMPTY)
}

pub(crate) fn hmac<M: Mac + KeyInit>(key: &[u8], text: &str) -> Output<M> {
    M::new_from_slice(key).expect("any length is a key").chain_update(text).finalize().into_bytes()
}

/// `DATE/REGION/SERVICE/aws4_request`, if the string is a request's of version 4.
pub fn scope_in(text: &str) -> Option<&str> {
    text.strip_prefix(VERSION_4)?.strip_prefix('\n')?.split('\n').nth(1)
}

/// The service in a well-formed scope.
pub(crate) fn service_of(scope: &str) -> Option<&str> {
    let [_, _, service, "aws4_request"] = Vec::from_iter(scope.split('/'))[..] else { return None };
    Some(service)
}

/// S3's signature of a string: version 4 with a scope, and version 2 without.
pub fn signature(secret: &str, text: &str, scope: Option<&str>) -> Option<String> {
    match scope {
        Some(scope) if OBJECT_STORES.contains(&service_of(scope)?) => {
            Some(SigningKey::derive(secret, scope).sign(text))
        }
        Some(_) => None,
        None => Some(STANDARD.encode(hmac::<Hmac<Sha1>>(secret.as_bytes(), text))),
    }
}

/// `POST /v3/s3tokens`: an object store asks who has signed a request. No token is issued.
///
/// With `?signing_key`, a right signature of version 4 also gets its day's key. That checks signed chunks,
/// for which RADOS Gateway must be an administrator and read the secret itself.
///
/// A browser's form signs its policy, which names no scope. `?scope=` gives it.
pub fn check_signature(
    ctx: &Ctx<'_>,
    state: &State,
    body: CheckS3Signature,
) -> Result<Success<TokenResponse>, Halt> {
    let all = &state.identity;
    let signed = body.credentials;
    let given_scope = ctx.request.query("scope");
    let verify = || {
        let credential = all.user_credentials.get(&ec2_id(&signed.access))?;
        let text = STANDARD.decode(&signed.token).or_else(|_| URL_SAFE.decode(&signed.token)).ok()?;
        let secret = ec2_keys(credential)?.1;
        let text = str::from_utf8(&text).ok()?;
        let scope = given_scope.as_deref().or(scope_in(text));
        let expected = signature(&secret, text, scope)?;
        let wants_key = ctx.request.query("signing_key").is_some();
        let key = scope.filter(|_| wants_key).map(|scope| SigningKey::derive(&secret, scope));

        let is_right = expected.as_bytes().ct_eq(signed.signature.as_bytes()).into();
        Some((signer(ctx, all, credential).filter(|_| is_right)?, key))
    };

    // RADOS Gateway tells an unknown key from a wrong signature by the status.
    if all.user_credentials.get(&ec2_id(&signed.access)).is_none() {
        return Err(Fault::not_found("EC2 access key not found.").into());
    }

    let (caller, key) = verify().ok_or_else(Fault::unauthorized)?;
    let mut token = tokens::view(ctx, state, &caller, true);
    token.signing_key = key.map(|key| STANDARD.encode(key.0));
    Ok(Success::new(TokenResponse { token }))
}
