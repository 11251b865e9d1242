//! Passwords in requests: whether one is right, and the rules for a new one.

use cloud_state::identity::{Logins, PasswordState, User, client_of, micros};
use cloud_state::{Ctx, Halt, LocalState, Options, Password, State, Timestamp, Work, WorkResult};
use http_core::Fault;
use levels::CloudLevel;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);

/// A hash that no password has; it costs as much to compare as a user's.
pub fn nobodys(options: &Options) -> String {
    format!("$2b${:02}${}", options.password_hash_rounds, "u".repeat(53))
}

/// Whether a password is the right one for `who`, whose hash this is. Without a hash, and for a user who is
/// locked out, it is wrong, and takes as long to be so: nobody learns which users there are.
pub fn is_right(
    ctx: &Ctx<'_>,
    who: &str,
    user: Option<&User>,
    hash: Option<&str>,
    password: &Password,
) -> Result<bool, Halt> {
    let LocalState { logins, options, .. } = ctx.local;

    // (Compared already: then what it was compared with counts, even if this was one wrong password too
    // many.)
    let compared = ctx.done.iter().find_map(|(work, done)| match work {
        Work::Check { who: key, password: p, hash } if Logins::is_key_of(key, who) && p == password => {
            Some((hash, done))
        }
        _ => None,
    });
    if let Some((compared, done)) = compared {
        return Ok(*done == WorkResult::Check(true) && hash == Some(compared));
    }

    let is_exempt = user.is_some_and(|user| user.has_option("ignore_lockout_failure_attempts"));
    let can_be_locked = !is_exempt && options.passwords.lockout_failure_attempts.is_some();
    let key = logins.key(who, client_of(ctx.request), can_be_locked);

    let lifted = user.and_then(|user| user.password_state.unlocked);
    let hash = hash.filter(|_| is_exempt || !logins.is_locked(&options.passwords, ctx.now, &key, lifted));
    if let Some(hash) = hash
        && logins.is_known(&key, password, hash)
    {
        return Ok(true);
    }

    let hash = hash.map_or_else(|| nobodys(options), str::to_owned);
    Err(Halt::Work(Work::Check { who: key, password: password.clone(), hash }))
}

/// The hash of a new password.
pub fn hashed(ctx: &Ctx<'_>, password: &str) -> Result<String, Halt> {
    let mut salt = [0; 16];
    salt.copy_from_slice(&ctx.random()[..16]);
    let rounds = ctx.local.options.password_hash_rounds;
    match ctx.work(Work::Hash { password: Password::new(password), rounds, salt })? {
        WorkResult::Hash(hash) => Ok(hash),
        _ => unreachable!("the program hashes what it is told to"),
    }
}

/// True if the user must choose a new password before the next login.
pub fn is_expired(ctx: &Ctx<'_>, user: &User) -> bool {
    user.password_expiry().is_some_and(|expires| expires <= ctx.now.into())
}

/// Who sets a password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SetBy {
    User,
    Administrator,
}

/// The rules that bind only a user who changes their own password.
fn check_own_change(ctx: &Ctx<'_>, user: &User, password: &str) -> Result<(), Halt> {
    let rules = &ctx.local.options.passwords;
    if user.has_option("lock_password") {
        return Err(Fault::bad_request("Changing your password is not allowed. Ask an administrator.").into());
    }

    let days = rules.minimum_password_age;
    let is_young = |chosen: Timestamp| Timestamp::from(ctx.now).since(chosen) < DAY * days;
    if user.password_state.chosen.is_some_and(is_young) && !is_expired(ctx, user) {
        let message =
            format!("You cannot change your password yet: it must be used for {days} day(s) first.");
        return Err(Fault::bad_request(message).into());
    }

    let count = rules.unique_last_password_count;
    for hash in user.password.iter().chain(&user.password_state.former).take(count) {
        // Under another name, so that no comparison counts as a failed login.
        let who = format!("history/{}", user.id);
        if ctx.work(Work::Check { who, password: Password::new(password), hash: hash.clone() })?
            == WorkResult::Check(true)
        {
            let message =
                format!("The new password cannot be identical to any of the last {count} passwords.");
            return Err(Fault::bad_request(message).into());
        }
    }

    Ok(())
}

/// Gives a user a new password, if the rules allow it. The user's tokens become void.
pub fn set(ctx: &Ctx<'_>, state: &State, user: &mut User, password: &str, by: SetBy) -> Result<(), Halt> {
    let rules = &ctx.local.options.passwords;
    rules.check_strength(password).map_err(Fault::bad_request)?;
    if by == SetBy::User {
        check_own_change(ctx, user, password)?;
    }

    let is_provisional = by == SetBy::Administrator
        && rules.change_password_upon_first_use
        && !user.has_option("ignore_change_password_upon_first_use");
    let days = if is_provisional { Some(0) } else { rules.password_expires_days };
    let former = user.password.iter().chain(&user.password_state.former);
    user.password_state = PasswordState {
        passcode_step: user.password_state.passcode_step,
        expires: days.map(|days| (ctx.now + DAY * days).into()),
        chosen: (by == SetBy::User && rules.minimum_password_age > 0).then(|| ctx.now.into()),
        former: former.take(rules.unique_last_password_count.saturating_sub(1)).cloned().collect(),
        unlocked: user.password_state.unlocked,
        // A user with a password does not depend on the identity provider.
        authorization: None,
    };

    if !user.password_state.is_empty() {
        state.check_level(CloudLevel::V2, "the rules of [security_compliance]")?;
    }

    if user.password.replace(hashed(ctx, password)?).is_some() {
        user.tokens_from = micros(ctx.now);
    }

    Ok(())
}
