//! Single sign-on by OpenID Connect: the routes, and the checks of the provider's tokens.

use crate::federated_users::{self, OPENID, texts};
use crate::leavers;
use crate::login::{Proven, issue};
use cloud_api::identity::TokenResponse;
use cloud_api::identity::logins::{BeginSignOn, FinishSignOn, SignOnProvider, SignOnRequest};
use cloud_api::{Created, Success};
use cloud_state::identity::{Provider, Question, Scope};
use cloud_state::{Ctx, Halt, Password, State, Work, WorkResult};
use http_core::Fault;
use serde_json::Value;

/// The page that the provider sends browsers back to.
const CALLBACK: &str = "/dashboard/sso/callback";

fn provider<'c>(ctx: &'c Ctx<'_>) -> Result<&'c Provider, Fault> {
    let provider = ctx.local.options.openid.as_ref();
    provider.ok_or_else(|| Fault::not_found("The cloud has no single sign-on: cloud.conf has no [openid]."))
}

fn query_provider(ctx: &Ctx<'_>, question: Question) -> Result<Value, Halt> {
    let provider = provider(ctx)?;
    let mut refusal = "The identity provider refuses the login.".to_owned();
    if matches!(question, Question::Introspect(_)) {
        refusal += &format!(
            " The access token must be active, and its audience must include {}.",
            provider.client_id
        );
    }

    let WorkResult::OpenId(answer) = ctx.work(Work::OpenId(provider.clone().into(), question))? else {
        unreachable!("a result fits its work")
    };
    let answer = answer.map_err(|why| Fault::new(502, format!("The identity provider fails: {why}.")))?;
    Ok(answer.ok_or_else(|| Fault::new(401, refusal))?)
}

/// True for an ID token that the provider has made for this login of ours.
pub fn is_id_token(provider: &Provider, token: &Value, nonce: &str, now: u32) -> bool {
    token["iss"] == provider.issuer
        && texts(&token["aud"]).any(|client| client == provider.client_id)
        && token.get("azp").is_none_or(|client| *client == provider.client_id)
        && token["exp"].as_f64() > Some(now.into())
        && token["nonce"] == nonce
}

/// True for an access token that is meant for this cloud. Another service must not pass its users' on.
pub fn is_access_token(provider: &Provider, token: &Value) -> bool {
    let mut clients = texts(&token["aud"]).chain(texts(&token["client_id"]));
    clients.any(|client| client == provider.client_id || provider.other_clients.iter().any(|c| c == client))
}

fn log_in(ctx: &Ctx<'_>, state: &mut State, answer: &Value) -> Result<Created<TokenResponse>, Halt> {
    let user = federated_users::follow(provider(ctx)?, &mut state.identity, answer)?;
    leavers::renew(state, &user, ctx.now);

    let (token, text) = issue(ctx, state, Proven::by(user, OPENID), Scope::None, None)?;
    Ok(Created::new(TokenResponse { token }).with("x-subject-token", text))
}

/// `GET /v3/auth/OS-FEDERATION/openid`.
pub fn show(ctx: &Ctx<'_>, _: &State) -> Result<Success<SignOnProvider>, Halt> {
    Ok(Success::new(SignOnProvider { name: provider(ctx)?.name.clone() }))
}

/// `POST /v3/auth/OS-FEDERATION/openid/requests`.
pub fn begin(ctx: &Ctx<'_>, _: &State, body: BeginSignOn) -> Result<Success<SignOnRequest>, Halt> {
    let provider = provider(ctx)?;
    let metadata = query_provider(ctx, Question::Discover)?;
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
pub fn finish(ctx: &Ctx<'_>, state: &mut State, body: FinishSignOn) -> Result<Created<TokenResponse>, Halt> {
    let code = Password::new(&body.code);
    let verifier = Password::new(&body.code_verifier);
    let redirect_uri = format!("{}{CALLBACK}", ctx.request.host);
    let answer = query_provider(ctx, Question::Redeem { code, verifier, redirect_uri })?;
    if !is_id_token(provider(ctx)?, &answer["token"], &body.nonce, ctx.now.sec) {
        return Err(Fault::new(401, "The identity provider's token is not for this login.").into());
    }

    log_in(ctx, state, &answer)
}

/// `POST /v3/OS-FEDERATION/identity_providers/{idp_id}/protocols/{protocol_id}/auth`, with an access token.
pub fn by_access_token(ctx: &Ctx<'_>, state: &mut State) -> Result<Created<TokenResponse>, Halt> {
    let provider = provider(ctx)?;
    if ctx.param("idp_id") != provider.name || ctx.param("protocol_id") != OPENID {
        let message = format!("The identity provider is {}, and its protocol is {OPENID}.", provider.name);
        return Err(Fault::not_found(message).into());
    }

    let header = ctx.request.header("authorization").and_then(|header| header.split_once(' '));
    let (_, token) =
        header.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).ok_or_else(Fault::unauthorized)?;
    let answer = query_provider(ctx, Question::Introspect(Password::new(token.trim())))?;
    if !is_access_token(provider, &answer["token"]) {
        return Err(Fault::new(401, "The access token was issued to another client.").into());
    }

    log_in(ctx, state, &answer)
}
