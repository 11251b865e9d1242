//! Domains with an LDAP directory, as requests meet them: their logins, and the writes that they refuse.

use cloud_state::identity::{Group, Tables, User};
use cloud_state::{Ctx, DirectoryLogin, DirectoryVerdict, Halt, Password, Work, WorkResult};
use http_core::Fault;
use ldap_core::DEFAULT_DOMAIN;

/// As Keystone words it.
pub fn read_only() -> Fault {
    Fault::forbidden("LDAP does not support write operations.")
}

/// Refuses a new user or group in a directory's domain. `Default` has the cloud's own users in any case.
pub fn check_new(all: &Tables, domain: &str) -> Result<(), Fault> {
    if domain != DEFAULT_DOMAIN && all.directories.get(domain).is_some() { Err(read_only()) } else { Ok(()) }
}

pub fn check_local_user(all: &Tables, user: &User) -> Result<(), Fault> {
    all.mirror_of_user(user).map_or(Ok(()), |_| Err(read_only()))
}

pub fn check_local_group(all: &Tables, group: &Group) -> Result<(), Fault> {
    all.mirror_of_group(group).map_or(Ok(()), |_| Err(read_only()))
}

/// Refuses a change of what the directory says about a user. Options, such as a second factor, are ours.
pub fn check_update(all: &Tables, new: &User) -> Result<(), Fault> {
    let is_same = |old: &User| {
        old.name == new.name
            && old.enabled == new.enabled
            && old.default_project == new.default_project
            && old.extra == new.extra
    };
    if all.users.get(&new.id).is_some_and(is_same) { Ok(()) } else { check_local_user(all, new) }
}

/// The enabled user that the domain's directory knows by this name and password.
pub fn log_in<'t>(
    ctx: &Ctx<'_>,
    all: &'t Tables,
    domain: &str,
    name: &str,
    password: &Password,
) -> Result<Option<&'t User>, Halt> {
    let is_open = all.active_project(domain).is_some()
        && all.directories.get(domain).is_some_and(|directory| !directory.is_leaving);
    if !is_open {
        return Ok(None);
    }

    let login =
        DirectoryLogin { domain: domain.to_owned(), name: name.to_owned(), password: password.clone() };
    let WorkResult::Ldap(verdict) = ctx.work(Work::Ldap(login))? else {
        unreachable!("a result fits its work")
    };
    match verdict {
        DirectoryVerdict::Accepted(id) => {
            // An entry that has a local user's id is not that user.
            Ok(all
                .active_user(&id)
                .filter(|user| user.domain == domain && all.mirror_of_user(user).is_some()))
        }
        DirectoryVerdict::Refused => Ok(None),
        DirectoryVerdict::Unavailable => {
            Err(Fault::busy("The directory of this domain does not answer. Try again later.").into())
        }
    }
}

/// Whether this is the password of a directory's user. `None` for a local user.
pub fn is_right(ctx: &Ctx<'_>, all: &Tables, user: &User, password: &Password) -> Result<Option<bool>, Halt> {
    if all.mirror_of_user(user).is_none() {
        return Ok(None);
    }

    let found = log_in(ctx, all, &user.domain, &user.name, password)?;
    Ok(Some(found.is_some_and(|found| found.id == user.id)))
}
