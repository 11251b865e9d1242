//! The end of the access of users who have left the identity provider.
//!
//! A provider tells nobody that an account is gone. So each login there renews an [`Authorization`], and
//! without one the user's tokens, application credentials, EC2 keys and trusts stop working.

use cloud_state::identity::{Authorization, User, UsersBy, micros};
use cloud_state::{Options, State, Timestamp};
use levels::CloudLevel;
use std::time::Duration;
use types::Utime;

/// `authorization_ttl` in a cloud with strict defaults: 14 days.
const STRICT_TTL_MINUTES: u32 = 14 * 24 * 60;
/// The users that one tick changes.
const USERS_AT_ONCE: usize = 1000;

fn ttl(state: &State, options: &Options) -> Option<Duration> {
    let default = state.identity.has_strict_defaults().then_some(STRICT_TTL_MINUTES);
    let minutes = options.openid.as_ref()?.authorization_ttl.or(default)?;
    (minutes > 0).then(|| Duration::from_secs(60 * u64::from(minutes)))
}

/// The provider has just vouched for this user.
pub(crate) fn renew(state: &mut State, user: &str, now: Utime) {
    if state.level() < CloudLevel::V5 {
        return;
    }

    let Some(mut user) = state.identity.users.get(user).cloned() else { return };
    user.password_state.authorization = Some(Authorization::Since(now.into()));
    state.identity.users.put(user);
}

/// Lets the authorizations lapse that are too old. A user who has none yet gets the whole time from now on.
pub fn housekeeping(state: &mut State, options: &Options, now: Utime) {
    let Some(ttl) = ttl(state, options).filter(|_| state.level() >= CloudLevel::V5) else { return };
    let is_due = |user: &&User| match user.password_state.authorization {
        Some(Authorization::Since(login)) => Timestamp::from(now).since(login) >= ttl,
        _ => true,
    };

    let users = state.identity.users.by(UsersBy::Authorization);
    let due: Vec<User> = users.take_while(is_due).take(USERS_AT_ONCE).cloned().collect();
    for mut user in due {
        if user.password_state.authorization.is_none() {
            user.password_state.authorization = Some(Authorization::Since(now.into()));
        } else {
            user.password_state.authorization = Some(Authorization::Lapsed);
            user.tokens_from = micros(now);
        }
        state.identity.users.put(user);
    }
}
