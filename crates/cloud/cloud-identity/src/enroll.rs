//! Users set up their own second factor.

use crate::factors::{TOTP, credentials, step_of, totp_key};
use crate::passwords::is_right;
use crate::{directory, user_credentials, users};
use cloud_api::NoContent;
use cloud_api::identity::logins::EnrollTotp;
use cloud_state::identity::{MULTI_FACTOR_ENABLED, MULTI_FACTOR_RULES, UserCredential, micros};
use cloud_state::{Ctx, Halt, Password, State};
use http_core::Fault;
use levels::CloudLevel;
use serde_json::json;

/// `PUT /v3/users/{user_id}/totp`: a user asks for a passcode at each login, by this secret alone. Rules that
/// an administrator has set stay. All the user's tokens end.
pub fn totp(ctx: &Ctx<'_>, state: &mut State, body: EnrollTotp) -> Result<NoContent, Halt> {
    user_credentials::check_access(ctx, ctx.param("user_id"))?;
    state.check_level(CloudLevel::V3, "logins with several factors")?;

    let mut user = users::find(&state.identity, ctx.param("user_id"))?.clone();
    let password = Password::new(&body.password);
    let is_right = match directory::is_right(ctx, &state.identity, &user, &password)? {
        Some(is_right) => is_right,
        None => is_right(ctx, &user.id, Some(&user), user.password.as_deref(), &password)?,
    };
    if !is_right {
        return Err(Fault::bad_request("The password is wrong.").into());
    }
    if step_of(ctx, &totp_key(&body.secret)?, &body.passcode).is_none() {
        return Err(Fault::bad_request("The passcode is wrong. Is the device's clock right?").into());
    }

    for id in Vec::from_iter(credentials(state, &user.id).map(|credential| credential.id.clone())) {
        user_credentials::remove(ctx, state, &id)?;
    }

    let id = ctx.new_id();
    let credential_type = TOTP.to_owned();
    let credential =
        UserCredential { id, user: user.id.clone(), project: None, credential_type, blob: body.secret };
    user_credentials::add(ctx, state, credential)?;
    user.options.insert(MULTI_FACTOR_ENABLED.into(), json!(true));

    if user.login_rules().is_empty() {
        user.options.insert(MULTI_FACTOR_RULES.into(), json!([["password", TOTP]]));
    } else if !user.login_rules().iter().flatten().any(|method| method == TOTP) {
        return Err(
            Fault::conflict("An administrator has set rules for your logins, and none has totp.").into()
        );
    }

    user.tokens_from = micros(ctx.now);
    state.identity.users.put(user);
    Ok(NoContent::EMPTY)
}
