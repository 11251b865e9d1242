//! [`log_in`]: a password is right if the directory lets its user bind with it.
//!
//! The name that somebody has typed goes only into an escaped filter. The DN of the bind is the server's own.

use crate::entry::Entry;
use crate::mapping::User;
use crate::server::{Error, SUCCESS, Scope, Search, Server, bind_as_reader};
use crate::settings::{Enabled, Nesting, Settings};
use crate::syntax::{equals, normalized};
use std::collections::BTreeSet;

/// Asks a search for no attributes.
const NO_ATTRIBUTES: &str = "1.1";
/// The groups that one login walks through. Active Directory lets nobody log in who has more than 1,015.
const GROUPS_MAX: usize = 1024;

/// The enabled user that has this name, unless another entry has that name or the same id.
async fn find_user(
    server: &mut impl Server,
    settings: &Settings,
    name: &str,
) -> Result<Option<(Entry, User)>, Error> {
    let now = server.now();
    let users = &settings.users;
    let named = server.search(&settings.user_search(&equals(&users.name, name.as_bytes()))).await?;
    let Ok([entry]) = <[Entry; 1]>::try_from(named) else { return Ok(None) };
    let Some(user) = settings.user(&entry, now).ok().filter(|user| user.enabled) else { return Ok(None) };

    let id = users.id_value(&entry).unwrap_or_default();
    let others = server.search(&settings.user_search(&equals(&users.id, &id))).await?;
    if others
        .iter()
        .any(|other| other.dn != entry.dn && settings.user(other, now).is_ok_and(|o| o.id == user.id))
    {
        return Ok(None);
    }

    if let Enabled::MemberOf { group, members } = &settings.enabled {
        let filter = equals(&members.attribute, members.value_for(&entry, users).as_bytes());
        let attributes = vec![NO_ATTRIBUTES.to_owned()];
        if server
            .search(&Search { base: group.clone(), scope: Scope::Base, filter, attributes })
            .await?
            .is_empty()
        {
            return Ok(None);
        }
    }

    Ok(Some((entry, user)))
}

/// The filter for groups that have any of these members.
fn has_any(settings: &Settings, members: &[String]) -> String {
    let filters = members.iter().map(|member| equals(&settings.members.attribute, member.as_bytes()));
    format!("(|{})", String::from_iter(filters))
}

/// A member, and all groups that it is in. Each level of nesting takes one search.
///
/// Active Directory's matching rule (`member:1.2.840.113556.1.4.1941:`) gives the same in one search. But
/// Samba then visits every member of every group, and a login times out beside a group of thousands.
async fn with_ancestors(
    server: &mut impl Server,
    settings: &Settings,
    member: String,
) -> Result<Vec<String>, Error> {
    let mut seen = BTreeSet::from([normalized(&member)]);
    let mut all = vec![member];
    let mut asked = 0;
    while asked < all.len() {
        let filter = has_any(settings, &all[asked..]);
        let search = settings.link_search(&filter, NO_ATTRIBUTES.to_owned());
        asked = all.len();

        let parents = settings.find_groups(server, &search).await?;
        all.extend(parents.into_iter().map(|group| group.dn).filter(|dn| seen.insert(normalized(dn))));
        if all.len() > GROUPS_MAX {
            return Err(Error::TooMany { what: "groups of one user", limit: GROUPS_MAX });
        }
    }

    Ok(all)
}

async fn groups_of(
    server: &mut impl Server,
    settings: &Settings,
    user: &Entry,
) -> Result<BTreeSet<String>, Error> {
    let members = &settings.members;
    let member = members.value_for(user, &settings.users);
    let filter = match settings.nesting {
        Nesting::None => equals(&members.attribute, member.as_bytes()),
        Nesting::Tree | Nesting::ActiveDirectory => {
            has_any(settings, &with_ancestors(server, settings, member).await?)
        }
    };

    let groups = settings.find_groups(server, &settings.group_search(&filter)).await?;
    Ok(groups.iter().filter_map(|entry| Some(settings.group(entry).ok()?.id)).collect())
}

/// The user as the directory has it now. `None` for a wrong name or password, and for a disabled account.
pub async fn log_in(
    server: &mut impl Server,
    settings: &Settings,
    name: &str,
    password: &str,
) -> Result<Option<User>, Error> {
    // A bind without a password is anonymous, and succeeds (RFC 4513, 5.1.2). A server may end one at a NUL.
    if name.is_empty() || password.is_empty() || password.contains('\0') {
        return Ok(None);
    }

    bind_as_reader(server, settings).await?;
    let Some((entry, user)) = find_user(server, settings, name).await? else { return Ok(None) };

    let status = server.bind(&entry.dn, password).await?;
    if status.refuses_account() {
        return Ok(None);
    }
    if status.code != SUCCESS {
        return Err(Error::Bind { dn: entry.dn, status });
    }

    bind_as_reader(server, settings).await?;
    Ok(Some(User { groups: groups_of(server, settings, &entry).await?, ..user }))
}
