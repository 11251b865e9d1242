//! Single sign-on by OpenID Connect. A first login makes a user without a password. The provider's subject is
//! that user's identity: a name never links to an account.

use crate::login::{Proven, issue};
use cloud_api::identity::logins::{BeginSignOn, FinishSignOn, IssuedToken, SignOnProvider, SignOnRequest};
use cloud_api::{Created, Success};
use cloud_state::identity::{
    Extra, GroupsBy, Membership, PasswordState, ProjectsBy, Provider, Question, Scope, Tables, User, UsersBy,
};
use cloud_state::{Ctx, Done, Halt, Password, State, Work};
use http_core::Fault;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// The protocol, and the method in tokens.
pub const OPENID: &str = "openid";
/// The page that the provider sends browsers back to.
const CALLBACK: &str = "/dashboard/sso/callback";

fn provider<'c>(ctx: &'c Ctx<'_>) -> Result<&'c Provider, Fault> {
    let provider = ctx.here.options.openid.as_ref();
    provider.ok_or_else(|| Fault::not_found("The cloud has no single sign-on: cloud.conf has no [openid]."))
}

fn ask(ctx: &Ctx<'_>, question: Question) -> Result<Value, Halt> {
    let Done::OpenId(answer) = ctx.work(Work::OpenId(provider(ctx)?.clone().into(), question))? else {
        unreachable!("a result fits its work")
    };
    let answer = answer.map_err(|why| Fault::new(502, format!("The identity provider fails: {why}.")))?;
    Ok(answer.ok_or_else(|| Fault::new(401, "The identity provider refuses the login."))?)
}

/// A claim's one text, or its several.
fn texts(claim: &Value) -> impl Iterator<Item = &str> {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice).iter().filter_map(Value::as_str)
}

/// True for an ID token that the provider has made for this login of ours.
fn is_id_token(provider: &Provider, token: &Value, nonce: &str, now: u32) -> bool {
    token["iss"] == provider.issuer
        && texts(&token["aud"]).any(|client| client == provider.client_id)
        && token.get("azp").is_none_or(|client| *client == provider.client_id)
        && token["exp"].as_f64() > Some(now.into())
        && token["nonce"] == nonce
}

/// True for an access token that is meant for this cloud. Another service must not pass its users' on.
fn is_access_token(provider: &Provider, token: &Value) -> bool {
    let mut clients = texts(&token["aud"]).chain(texts(&token["client_id"]));
    clients.any(|client| client == provider.client_id || provider.other_clients.iter().any(|c| c == client))
}

/// Makes or updates the user of the provider's answer, and gives its id.
fn follow_user(provider: &Provider, all: &mut Tables, answer: &Value) -> Result<String, Fault> {
    let (token, user) = (&answer["token"], &answer["user"]);
    let subject =
        user["sub"].as_str().filter(|sub| !sub.is_empty() && token.get("sub").is_none_or(|s| s == sub));
    let subject = subject.ok_or_else(Fault::unauthorized)?;
    let claim = |name: &str| user.get(name).unwrap_or(&token[name]);
    let name = claim(&provider.user_claim).as_str().filter(|name| (1..=255).contains(&name.chars().count()));
    let name = name.ok_or_else(|| {
        Fault::new(
            401,
            format!("The identity provider gives no claim {}, the user's name.", provider.user_claim),
        )
    })?;
    let domain = all.projects.by(ProjectsBy::Name(None, &provider.domain)).next().map(|d| d.id.clone());
    let domain = domain.ok_or_else(|| Fault::conflict(format!("There is no domain {}.", provider.domain)))?;
    let id = format!("{:x}", Sha256::digest(json!([provider.issuer, subject]).to_string()));
    let known = all.users.get(&id).cloned();
    let domain = known.as_ref().map_or(domain, |user| user.domain.clone());
    if all.users.by(UsersBy::Name(&domain, name)).any(|other| other.id != id) {
        return Err(Fault::conflict(format!(
            "Another user is called {name}. Ask an administrator to rename it."
        )));
    }
    if let Some(groups_claim) = &provider.groups_claim {
        let named = texts(claim(groups_claim)).flat_map(|name| all.groups.by(GroupsBy::Name(&domain, name)));
        let wanted: BTreeSet<String> = named.map(|group| group.id.clone()).collect();
        if wanted.is_empty() && known.is_none() {
            return Err(Fault::new(401, "You are in no group that this cloud knows."));
        }
        let had: BTreeSet<String> =
            all.members.starting(&format!("{id}/")).map(|m| m.group.clone()).collect();
        for group in had.difference(&wanted) {
            all.members.remove(&format!("{id}/{group}"));
        }
        for group in wanted.difference(&had) {
            all.members.put(Membership { user: id.clone(), group: group.clone() });
        }
    }
    match known {
        Some(known) if known.name == name => {}
        Some(known) => all.users.put(User { name: name.into(), ..known }),
        None => {
            let federated = json!([{"idp_id": provider.name, "protocols": [{"protocol_id": OPENID, "unique_id": subject}]}]);
            all.users.put(User {
                id: id.clone(),
                name: name.into(),
                domain,
                enabled: true,
                default_project: None,
                password: None,
                password_state: PasswordState::default(),
                options: Extra::new(),
                extra: Extra::from_iter([("federated".to_owned(), federated)]),
                tokens_from: 0,
            });
        }
    }
    Ok(id)
}

fn log_in(ctx: &Ctx<'_>, state: &mut State, answer: &Value) -> Result<Created<IssuedToken>, Halt> {
    let user = follow_user(provider(ctx)?, &mut state.identity, answer)?;
    let (token, text) = issue(ctx, state, Proven::by(user, OPENID), Scope::None, None)?;
    Ok(Created::new(IssuedToken { token }).with("x-subject-token", text))
}

/// `GET /v3/auth/OS-FEDERATION/openid`.
pub fn show(ctx: &Ctx<'_>, _: &State) -> Result<Success<SignOnProvider>, Halt> {
    Ok(Success::new(SignOnProvider { name: provider(ctx)?.name.clone() }))
}

/// `POST /v3/auth/OS-FEDERATION/openid/requests`.
pub fn begin(ctx: &Ctx<'_>, _: &State, body: BeginSignOn) -> Result<Success<SignOnRequest>, Halt> {
    let (provider, metadata) = (provider(ctx)?, ask(ctx, Question::Discover)?);
    let endpoint = metadata["authorization_endpoint"].as_str().unwrap_or_default();
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs([
            ("response_type", "code"),
            ("client_id", &provider.client_id),
            ("redirect_uri", &format!("{}{CALLBACK}", ctx.request.host)),
            ("scope", &provider.scope),
            ("state", &body.state),
            ("nonce", &body.nonce),
            ("code_challenge", &body.code_challenge),
            ("code_challenge_method", "S256"),
        ])
        .finish();
    let url = format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' });
    Ok(Success::new(SignOnRequest { url }))
}

/// `POST /v3/auth/OS-FEDERATION/openid/tokens`.
pub fn finish(ctx: &Ctx<'_>, state: &mut State, body: FinishSignOn) -> Result<Created<IssuedToken>, Halt> {
    let (code, verifier) = (Password::new(&body.code), Password::new(&body.code_verifier));
    let redirect_uri = format!("{}{CALLBACK}", ctx.request.host);
    let answer = ask(ctx, Question::Redeem { code, verifier, redirect_uri })?;
    if !is_id_token(provider(ctx)?, &answer["token"], &body.nonce, ctx.now.sec) {
        return Err(Fault::new(401, "The identity provider's token is not for this login.").into());
    }
    log_in(ctx, state, &answer)
}

/// `POST /v3/OS-FEDERATION/identity_providers/{idp_id}/protocols/{protocol_id}/auth`, with an access token.
pub fn by_access_token(ctx: &Ctx<'_>, state: &mut State) -> Result<Created<IssuedToken>, Halt> {
    let provider = provider(ctx)?;
    if ctx.param("idp_id") != provider.name || ctx.param("protocol_id") != OPENID {
        let says = format!("The identity provider is {}, and its protocol is {OPENID}.", provider.name);
        return Err(Fault::not_found(says).into());
    }
    let header = ctx.request.header("authorization").and_then(|header| header.split_once(' '));
    let (_, token) =
        header.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).ok_or_else(Fault::unauthorized)?;
    let answer = ask(ctx, Question::Introspect(Password::new(token.trim())))?;
    if !is_access_token(provider, &answer["token"]) {
        return Err(Fault::new(401, "The access token was issued to another client.").into());
    }
    log_in(ctx, state, &answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_counts_only_for_its_client_its_login_and_its_time() {
        let provider =
            Provider { issuer: "https://idp".into(), client_id: "us".into(), ..Provider::default() };
        let token = json!({"iss": "https://idp", "aud": ["other", "us"], "exp": 100, "nonce": "n"});
        assert!(is_id_token(&provider, &token, "n", 99) && is_access_token(&provider, &token));
        for claim in ["iss", "aud", "azp", "exp", "nonce"] {
            for value in [json!("other"), json!(99), Value::Null] {
                let mut token = token.clone();
                token[claim] = value;
                assert!(!is_id_token(&provider, &token, "n", 99), "{token}");
            }
        }
        let other = json!({"aud": "other", "client_id": "cli"});
        assert!(!is_access_token(&provider, &other) && !is_access_token(&provider, &json!({})));
        assert!(is_access_token(&Provider { other_clients: vec!["cli".into()], ..provider }, &other));
    }
}
