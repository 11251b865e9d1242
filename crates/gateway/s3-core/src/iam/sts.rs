//! STS: who gets a session, and for how long.

use super::account::{Account, Kind, account_in, expiry, managed_document};
use super::actions::check_identity_policy;
use super::actor::{Verdict, WebIdentity};
use super::credentials::{Source, Token, new_secret, session_arn};
use super::issuers::Issuers;
use super::jwt::{Jwt, bad_token};
use super::query::{Parameters, invalid};
use crate::call::Call;
use crate::clock;
use crate::error::{Code, Error, Result};
use crate::policy::{CLAIMS, Policy, PolicyKind, PolicyRequest};
use s3_store::iam::{Directory, Entity};
use serde_json::{Value, json};
use std::rc::Rc;

pub const WEB_IDENTITY: &str = "AssumeRoleWithWebIdentity";
pub const ACTIONS: [&str; 4] = ["AssumeRole", WEB_IDENTITY, "GetSessionToken", "GetCallerIdentity"];

const SECONDS_MIN: u64 = 900;
const HOUR: u64 = 3600;
/// Without blanks, and with the ARNs of managed policies. The token must fit the 8 KiB of a proxy's header.
const POLICY_BYTES_MAX: usize = 4096;
/// A session keeps no longer claim, for the same reason. OpenID Connect allows a subject so many.
const CLAIM_BYTES_MAX: usize = 255;

pub async fn run(
    call: &mut Call,
    action: &str,
    parameters: &Parameters,
    issuers: Issuers<'_>,
) -> Result<Value> {
    let result = match action {
        WEB_IDENTITY => assume_with_web_identity(call, parameters, issuers).await?,
        "AssumeRole" if parameters.get("RoleArn").is_some_and(|arn| !is_placeholder(arn)) => {
            assume_role(call, parameters).await?
        }
        // As with MinIO, no role means the sender's own rights. Such a session goes by its sender's name.
        "AssumeRole" => {
            parameters.get("RoleSessionName");
            own_session(call, action, parameters, HOUR).await?
        }
        "GetSessionToken" => own_session(call, action, parameters, 12 * HOUR).await?,
        _ => caller_identity(call),
    };

    if let Some(document) = result.get("Credentials").and_then(|_| parameters.get("Policy")) {
        Policy::check_level(document, &call.store).await?;
    }

    parameters.check_all_used()?;
    call.issued_key = result["Credentials"]["AccessKeyId"].as_str().map(str::to_owned);
    Ok(result)
}

/// The aws CLI insists on a role, so MinIO's users give it `arn:xxx:xxx:xxx:xxxx`.
fn is_placeholder(arn: &str) -> bool {
    arn.starts_with("arn:xxx:")
}

fn caller_identity(call: &Call) -> Value {
    let account = call.who.account().unwrap_or_default();
    match call.who.actor.as_ref().filter(|actor| actor.policies.is_some()) {
        Some(actor) => json!({"UserId": actor.id, "Account": account, "Arn": actor.arn}),
        None => {
            let id = call.who.member.as_deref().unwrap_or(account);
            json!({"UserId": id, "Account": account, "Arn": format!("arn:aws:iam::{account}:root")})
        }
    }
}

/// The credentials of a session. It ends at `until`, or with the key or token that has asked for it.
fn issue(
    call: &Call,
    parameters: &Parameters,
    of: &Directory,
    source: Source,
    web_identity: Option<WebIdentity>,
    until: u64,
) -> Result<Value> {
    let mut policy = None;
    if let Some(document) = parameters.get("Policy") {
        check_identity_policy(document)?;
        let parsed: Value = serde_json::from_str(document).map_err(|e| invalid(e.to_string()))?;
        policy = Some(parsed.to_string());
    }

    let policy_arns = parameters.list("PolicyArns", ".arn");
    if policy.iter().chain(&policy_arns).map(String::len).sum::<usize>() > POLICY_BYTES_MAX {
        let message = format!("A session's policies may have {POLICY_BYTES_MAX} bytes.");
        return Err(Error::new(Code::PackedPolicyTooLarge, message));
    }
    for arn in &policy_arns {
        managed_document(of, arn)?;
    }

    let io = &*call.store.io;
    let senders_end = call.who.actor.as_ref().and_then(|actor| actor.expires);
    let membership = call.who.membership.as_deref().cloned();
    let proofs_end = membership.as_ref().and_then(|membership| membership.expires);
    let expires = [senders_end, proofs_end].into_iter().flatten().fold(until, u64::min) / 1000 * 1000;
    let token = Token {
        secret: new_secret(io),
        source,
        issued: call.store.now(),
        expires,
        policy,
        policy_arns,
        web_identity,
        membership,
    };
    let (access, sealed) = token.seal(io, &call.master, &of.account);

    Ok(json!({"Credentials": {
        "AccessKeyId": access,
        "SecretAccessKey": token.secret,
        "SessionToken": sealed,
        "Expiration": clock::iso(expires).replace(".000", ""),
    }}))
}

async fn own_session(
    call: &Call,
    action: &str,
    parameters: &Parameters,
    default_seconds: u64,
) -> Result<Value> {
    let who = &call.who;
    if who.actor.as_ref().is_some_and(|actor| actor.session.is_some()) {
        return Err(Error::denied("A session can only assume a role."));
    }
    if call.verdict_in_account("sts", action, "*") == Verdict::Denied {
        return Err(Error::denied(format!("Access denied to sts:{action}.")));
    }

    let mut seconds =
        parameters.number("DurationSeconds", SECONDS_MIN..=36 * HOUR)?.unwrap_or(default_seconds);
    let source = match who.member.clone() {
        Some(id) => {
            seconds = seconds.min(HOUR);
            Source::Member { id, is_read_only: who.is_read_only }
        }
        None => Source::Key(who.signature.as_ref().map(|signed| signed.access.clone()).unwrap_or_default()),
    };

    let account = Account::load(&call.store, who.account().unwrap_or_default()).await?;
    let account = account.ok_or(s3_store::Error::NoSuchUser)?;
    issue(call, parameters, &account.directory, source, None, call.store.now() + seconds * 1000)
}

/// The role that a call asks for.
struct Assumption<'a> {
    arn: &'a str,
    session: &'a str,
    account: Rc<Account>,
    role: Entity,
    trust: Policy,
}

/// The same whether the role exists or not.
fn not_trusted(arn: &str) -> Error {
    Error::denied(format!("The sender may not assume {arn}, or there is no such role."))
}

impl<'a> Assumption<'a> {
    async fn find(call: &Call, parameters: &'a Parameters) -> Result<Assumption<'a>> {
        let arn = parameters.need("RoleArn")?;
        let session = parameters.name("RoleSessionName", 64)?;

        let account = Account::load(&call.store, account_in(arn)).await?.ok_or_else(|| not_trusted(arn))?;
        let role = Kind::Role.with_arn(&account.directory, arn).map_err(|_| not_trusted(arn))?.clone();
        if expiry(&role).is_some_and(|end| end <= call.store.now()) {
            return Err(not_trusted(arn));
        }

        let trust = Policy::parse_as(PolicyKind::Trust, &role.role.trust_policy)?;
        Ok(Assumption { arn, session, account, role, trust })
    }

    fn grant(
        &self,
        call: &Call,
        parameters: &Parameters,
        web_identity: Option<WebIdentity>,
    ) -> Result<Value> {
        let Assumption { role, session, .. } = self;
        let seconds = parameters.number("DurationSeconds", SECONDS_MIN..=role.role.max_session_seconds)?;
        let until = (call.store.now() + seconds.unwrap_or(HOUR) * 1000).min(expiry(role).unwrap_or(u64::MAX));

        let directory = &self.account.directory;
        let source =
            Source::Role { id: role.id.clone(), name: role.name.clone(), session: session.to_string() };
        let mut result = issue(call, parameters, directory, source, web_identity, until)?;
        result["AssumedRoleUser"] = json!({
            "Arn": session_arn(&directory.account, role, session),
            "AssumedRoleId": format!("{}:{session}", role.id),
        });
        Ok(result)
    }
}

async fn assume_role(call: &Call, parameters: &Parameters) -> Result<Value> {
    let wanted = Assumption::find(call, parameters).await?;
    let external_id = parameters.get("ExternalId");
    let is_own = call.who.account() == Some(&wanted.account.directory.account);

    let values = |key: &str| {
        Vec::from_iter(match key {
            "sts:externalid" => external_id.map(str::to_owned),
            "sts:rolesessionname" => Some(wanted.session.to_owned()),
            _ => call.sender_value(key, is_own),
        })
    };
    let request = call.policy_request("sts:AssumeRole", wanted.arn, &values);

    let sender_may = match call.verdict_in_account("sts", "AssumeRole", wanted.arn) {
        Verdict::Allowed => !call.who.is_read_only,
        Verdict::Unmentioned => wanted.trust.allows_by_name(&request),
        Verdict::Denied | Verdict::OutsideSession => false,
    };
    if !sender_may || wanted.trust.allows(&request) != Some(true) {
        return Err(not_trusted(wanted.arn));
    }
    wanted.grant(call, parameters, None)
}

async fn assume_with_web_identity(
    call: &Call,
    parameters: &Parameters,
    issuers: Issuers<'_>,
) -> Result<Value> {
    let token = Jwt::parse(parameters.need("WebIdentityToken")?).ok_or_else(|| bad_token("is no JWT"))?;
    issuers.verify(&call.store, &token).await?;
    let issuer = token.text("iss")?;
    let subject = token.text("sub")?;

    let wanted = Assumption::find(call, parameters).await?;
    let directory = &wanted.account.directory;
    let provider = Kind::Provider.all(directory).find(|entity| entity.provider.url == issuer);
    let provider = provider.ok_or_else(|| not_trusted(wanted.arn))?;

    // A token that was made for another service must not work here. Without client ids, the policy decides.
    let clients = &provider.provider.client_ids;
    let mut audiences = token.values("aud");
    if !clients.is_empty() || !wanted.trust.demands_audience() {
        audiences.retain(|audience| clients.contains(audience));
    }

    // Keycloak's access tokens name their client only in `azp`. RADOS Gateway takes both of these.
    // A condition on `aud` does not, since the token's real audience could replay it here.
    let parties = ["azp", "client_id"].into_iter().flat_map(|claim| token.values(claim));
    let client_ids: Vec<String> =
        audiences.iter().cloned().chain(parties.filter(|party| clients.contains(party))).collect();
    let audience = client_ids.first().ok_or_else(|| bad_token("is for none of the provider's client ids"))?;

    let claim_prefix = format!("{}:", provider.name.to_ascii_lowercase());
    let values = |key: &str| match key.strip_prefix(&claim_prefix) {
        Some("aud") => audiences.clone(),
        // RADOS Gateway's name.
        Some("app_id") => client_ids.clone(),
        Some(claim) => token.values(claim),
        None if key == "sts:rolesessionname" => vec![wanted.session.to_owned()],
        None => Vec::from_iter(call.sender_value(key, false)),
    };
    let provider_arn = Kind::Provider.arn(&directory.account, provider);
    let request = PolicyRequest {
        user: None,
        member: None,
        actor: Some([&provider_arn; 2].map(String::as_str)),
        ..call.policy_request("sts:AssumeRoleWithWebIdentity", wanted.arn, &values)
    };

    // A `*` is everybody with a key, and not everybody whom some issuer knows.
    if !wanted.trust.allows_by_name(&request) {
        return Err(not_trusted(wanted.arn));
    }

    let kept = |claim: &str| {
        let value = if claim == "aud" { audience.as_str() } else { token.text(claim).ok()? };
        (1..=CLAIM_BYTES_MAX).contains(&value.len()).then(|| (claim.to_owned(), value.to_owned()))
    };
    let claims = CLAIMS.into_iter().filter_map(kept).collect();
    let web_identity = WebIdentity { issuer: provider.name.to_ascii_lowercase(), claims };

    let mut result = wanted.grant(call, parameters, Some(web_identity))?;
    result["SubjectFromWebIdentityToken"] = subject.into();
    result["Provider"] = provider_arn.as_str().into();
    result["Audience"] = audience.as_str().into();
    Ok(result)
}
