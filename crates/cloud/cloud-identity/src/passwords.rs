//! Passwords in requests: whether one is right, and the hash of a new one.

use cloud_state::{Ctx, Done, Halt, Here, Options, Password, Work};

/// A hash that no password has; it costs as much to compare as a user's.
pub fn nobodys(options: &Options) -> String {
    format!("$2b${:02}${}", options.password_hash_rounds, "u".repeat(53))
}

/// Whether a password is the right one for `who`, whose hash this is. Without a hash, and for a user who is
/// locked out, it is wrong, and takes as long to be so: nobody learns which users there are.
pub fn is_right(ctx: &Ctx<'_>, who: &str, hash: Option<&str>, password: &Password) -> Result<bool, Halt> {
    let Here { logins, options, .. } = ctx.here;
    // (Compared already: then what it was compared with counts, even if this was one wrong password too
    // many.)
    let compared = ctx.done.iter().find_map(|(work, done)| match work {
        Work::Check { who: w, password: p, hash } if w == who && p == password => Some((hash, done)),
        _ => None,
    });
    if let Some((compared, done)) = compared {
        return Ok(*done == Done::Check(true) && hash == Some(compared));
    }
    let hash = hash.filter(|_| !logins.is_locked(options, ctx.now, who));
    if let Some(hash) = hash
        && logins.is_known(who, password, hash)
    {
        return Ok(true);
    }
    let hash = hash.map_or_else(|| nobodys(options), str::to_owned);
    Err(Halt::Work(Work::Check { who: who.to_owned(), password: password.clone(), hash }))
}

/// The hash of a new password.
pub fn hashed(ctx: &Ctx<'_>, password: &str) -> Result<String, Halt> {
    let mut salt = [0; 16];
    salt.copy_from_slice(&ctx.random()[..16]);
    let rounds = ctx.here.options.password_hash_rounds;
    match ctx.work(Work::Hash { password: Password::new(password), rounds, salt })? {
        Done::Hash(hash) => Ok(hash),
        _ => unreachable!("the program hashes what it is told to"),
    }
}
