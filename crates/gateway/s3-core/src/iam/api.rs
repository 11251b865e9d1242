//! The entry of the calls of IAM, STS and SNS: which one a request names, and the form of its answer.

use super::actions::{self, ACTIONS};
use super::issuers::Issuers;
use super::query::{self, Parameters};
use super::sts;
use crate::call::Call;
use crate::error::{Code, Error, Result};
use crate::notify::sns;
use crate::request::Request;
use crate::response::Response;
use serde_json::json;
use std::rc::Rc;

const IAM_NAMESPACE: &str = "https://iam.amazonaws.com/doc/2010-05-08/";
const STS_NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";

/// All calls of IAM and STS.
pub fn action_names() -> impl Iterator<Item = &'static str> {
    ACTIONS.iter().map(|action| action.name).chain(sts::ACTIONS)
}

/// The call of any of the three services that has this name.
pub fn find_action(name: &str) -> Option<&'static str> {
    action_names().chain(sns::ACTIONS).find(|known| *known == name)
}

fn wants_json(request: &Request) -> bool {
    request.header("accept") == Some("application/json")
}

/// Gives the sender an account number at its first call.
async fn open_account(call: &mut Call) -> Result<()> {
    let Some(user) = &call.who.user else {
        return Err(Error::new(Code::MissingAuthenticationToken, "The call needs a signature."));
    };
    if user.account.is_none() {
        call.who.user = Some(Rc::new(call.store.open_account(&user.id).await?));
    }
    Ok(())
}

/// Runs a call that [`find_action`] knows.
pub async fn serve(
    call: &mut Call,
    parameters: &Parameters,
    issuers: Issuers<'_>,
    id: &str,
) -> Result<Response> {
    let name = parameters.need("Action")?;
    if name != sts::WEB_IDENTITY {
        open_account(call).await?;
    }

    let (namespace, result) = match ACTIONS.iter().find(|action| action.name == name) {
        Some(action) => (IAM_NAMESPACE, actions::run(call, action, parameters).await?),
        None if sns::ACTIONS.contains(&name) => (sns::NAMESPACE, sns::run(call, name, parameters).await?),
        None => (STS_NAMESPACE, sts::run(call, name, parameters, issuers).await?),
    };
    let content = json!({format!("{name}Result"): result, "ResponseMetadata": {"RequestId": id}});
    Ok(query::respond(200, &format!("{name}Response"), namespace, &content, wants_json(&call.head)))
}

pub fn refusal(code: Code, message: &str, request: &Request, id: &str) -> Response {
    let name = match code {
        Code::MalformedPolicy => "MalformedPolicyDocument",
        Code::InvalidAccessKeyId | Code::InvalidToken => "InvalidClientTokenId",
        Code::SlowDown => "Throttling",
        other => other.name(),
    };
    let side = if code.status() < 500 { "Sender" } else { "Receiver" };

    let content = json!({"Error": {"Type": side, "Code": name, "Message": message}, "RequestId": id});
    query::respond(code.status(), "ErrorResponse", IAM_NAMESPACE, &content, wants_json(request))
}
