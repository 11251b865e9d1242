//! [`read_all`]: the whole directory, or an error. Whoever is not in its result loses access, so a part must
//! never pass for the whole.
//!
//! Nested groups are resolved here from each group's direct members. To ask Active Directory's matching rule
//! about each user would take one slow search for each.

use crate::entry::Entry;
use crate::mapping::{Group, User};
use crate::server::{Error, Scope, Search, Server, bind_as_reader};
use crate::settings::{Enabled, Members, Nesting, Settings};
use crate::syntax;
use std::collections::{BTreeMap, BTreeSet};

/// The entries of one search.
pub const ENTRIES_MAX: usize = 100_000;
const MEMBERSHIPS_MAX: usize = 1_000_000;
/// The members that Active Directory is asked for at a time. It sends 1,500 at most.
const RANGE: usize = 1000;
/// In the root entry's `supportedCapabilities`.
const ACTIVE_DIRECTORY_OID: &[u8] = b"1.2.840.113556.1.4.800";

/// The users and groups of a directory, by their ids.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Listing {
    pub users: BTreeMap<String, User>,
    pub groups: BTreeMap<String, Group>,
    /// Why entries were left out.
    pub skipped: Vec<String>,
}

fn entry_search(dn: &str, attribute: String) -> Search {
    let filter = "(objectClass=*)".to_owned();
    Search { base: dn.to_owned(), scope: Scope::Base, filter, attributes: vec![attribute] }
}

fn range_from(attribute: &str, first: usize) -> String {
    format!("{attribute};range={first}-{}", first + RANGE - 1)
}

/// All members of a group, as [`Members::key`] gives them.
async fn members_of(
    server: &mut impl Server,
    group: &mut Entry,
    members: &Members,
) -> Result<Vec<String>, Error> {
    let attribute = &members.attribute;
    let mut values = group.attributes.remove(attribute).unwrap_or_default();
    let incomplete = |group: &Entry| Error::IncompleteGroup(group.dn.clone());

    let mut part = group.take_range(attribute);
    let mut next = 0;
    while let Some((more, end)) = part {
        values.extend(more);
        if end == "*" {
            break;
        }

        let end = end.parse::<usize>().ok().filter(|end| (next..MEMBERSHIPS_MAX).contains(end));
        next = end.ok_or_else(|| incomplete(group))? + 1;
        let found = server.search(&entry_search(&group.dn, range_from(attribute, next))).await?;
        let rest = found.into_iter().next().and_then(|mut entry| entry.take_range(attribute));
        part = Some(rest.ok_or_else(|| incomplete(group))?);
    }

    Ok(values.iter().map(|value| members.key(&String::from_utf8_lossy(value))).collect())
}

/// Who is directly in which groups.
#[derive(Default)]
struct Graph {
    /// The groups' normalized DNs, by member.
    parents: BTreeMap<String, Vec<String>>,
    groups: BTreeSet<String>,
    edges: usize,
}

impl Graph {
    async fn add(
        &mut self,
        server: &mut impl Server,
        group: &mut Entry,
        members: &Members,
    ) -> Result<(), Error> {
        let dn = syntax::normalized(&group.dn);
        if !self.groups.insert(dn.clone()) {
            return Ok(());
        }

        for member in members_of(server, group, members).await? {
            self.parents.entry(member).or_default().push(dn.clone());
            self.edges += 1;
        }
        check_memberships(self.edges)
    }

    /// Each group is visited once, so a cycle ends the walk.
    fn groups_of<'g>(&'g self, member: &'g str, nesting: Nesting) -> BTreeSet<&'g str> {
        let mut found = BTreeSet::new();
        let mut pending = vec![member];
        while let Some(member) = pending.pop() {
            for group in self.parents.get(member).into_iter().flatten() {
                if found.insert(group.as_str()) && nesting != Nesting::None {
                    pending.push(group);
                }
            }
        }

        found
    }
}

fn check_memberships(count: usize) -> Result<(), Error> {
    match count > MEMBERSHIPS_MAX {
        true => Err(Error::TooMany { what: "memberships", limit: MEMBERSHIPS_MAX }),
        false => Ok(()),
    }
}

/// The groups of the domain, and the graph of all groups that lead to them.
async fn read_groups(server: &mut impl Server, settings: &Settings) -> Result<(Vec<Entry>, Graph), Error> {
    let Settings { groups: tree, members, nesting, .. } = settings;
    let member_attribute = match nesting {
        Nesting::ActiveDirectory => range_from(&members.attribute, 0),
        Nesting::None | Nesting::Tree => members.attribute.clone(),
    };

    let mut search = settings.group_search("");
    search.attributes.push(member_attribute.clone());
    let mut groups = settings.find_groups(server, &search).await?;

    // A group that is not the domain's can still pass its members on to one that is.
    let links = match nesting {
        Nesting::Tree if !tree.filter.is_empty() => Some(settings.link_search("", member_attribute)),
        Nesting::ActiveDirectory => Some(settings.link_search("(memberOf=*)", member_attribute)),
        Nesting::None | Nesting::Tree => None,
    };
    let mut links = match links {
        Some(search) => settings.find_groups(server, &search).await?,
        None => Vec::new(),
    };

    let mut graph = Graph::default();
    for group in groups.iter_mut().chain(&mut links) {
        graph.add(server, group, members).await?;
    }
    Ok((groups, graph))
}

/// Another server would know neither ranges nor `memberOf`, show empty groups, and say nothing.
async fn check_active_directory(server: &mut impl Server) -> Result<(), Error> {
    const CAPABILITIES: &str = "supportedcapabilities";
    let root = server.search(&entry_search("", CAPABILITIES.to_owned())).await?;
    let mut capabilities = root.iter().flat_map(|root| root.values(CAPABILITIES));
    capabilities.any(|oid| oid == ACTIVE_DIRECTORY_OID).then_some(()).ok_or(Error::NoActiveDirectory)
}

/// The members of the group of enabled users, if the directory has one.
async fn read_enabled(server: &mut impl Server, settings: &Settings) -> Result<BTreeSet<String>, Error> {
    let Enabled::MemberOf { group, members } = &settings.enabled else { return Ok(BTreeSet::new()) };
    let found = server.search(&entry_search(group, members.attribute.clone())).await?;
    let mut entry = found.into_iter().next().ok_or_else(|| Error::IncompleteGroup(group.clone()))?;
    Ok(members_of(server, &mut entry, members).await?.into_iter().collect())
}

/// The usable entries by their ids. Entries that share an id are all left out: each would get the roles of
/// the others.
fn by_id<'e, T>(
    entries: &'e [Entry],
    skipped: &mut Vec<String>,
    map: impl Fn(&Entry) -> Result<(String, T), String>,
) -> BTreeMap<String, (&'e Entry, T)> {
    let mut all: BTreeMap<String, (&Entry, T)> = BTreeMap::new();
    let mut shared = BTreeSet::new();
    for entry in entries {
        match map(entry) {
            Err(cause) => skipped.push(cause),
            Ok((id, mapped)) => {
                if let Some((other, _)) = all.insert(id.clone(), (entry, mapped))
                    && other.dn != entry.dn
                {
                    skipped.push(format!("{} and {} have the same id", other.dn, entry.dn));
                    shared.insert(id);
                }
            }
        }
    }

    all.retain(|id, _| !shared.contains(id));
    all
}

pub async fn read_all(server: &mut impl Server, settings: &Settings) -> Result<Listing, Error> {
    bind_as_reader(server, settings).await?;
    if settings.nesting == Nesting::ActiveDirectory {
        check_active_directory(server).await?;
    }

    let search = settings.user_search("");
    let user_entries = server.search(&search).await?;
    let enabled = read_enabled(server, settings).await?;
    let (group_entries, graph) = read_groups(server, settings).await?;

    let now = server.now();
    let mut listing = Listing::default();
    let users =
        by_id(&user_entries, &mut listing.skipped, |e| settings.user(e, now).map(|u| (u.id.clone(), u)));
    let groups =
        by_id(&group_entries, &mut listing.skipped, |e| settings.group(e).map(|g| (g.id.clone(), g)));

    // A server hides what its reader may not see, and calls that a success.
    if users.is_empty() {
        let filter =
            settings.users.filter_with(&format!("({}=*)({}=*)", settings.users.id, settings.users.name));
        return Err(Error::NoUsers { base: search.base, filter });
    }

    let mut group_ids = BTreeMap::new();
    for (id, (entry, group)) in groups {
        group_ids.insert(syntax::normalized(&entry.dn), id.clone());
        listing.groups.insert(id, group);
    }

    let mut memberships = 0;
    for (id, (entry, mut user)) in users {
        let key_in = |members: &Members| members.key(&members.value_for(entry, &settings.users));
        if let Enabled::MemberOf { members, .. } = &settings.enabled {
            user.enabled &= enabled.contains(&key_in(members));
        }

        let key = key_in(&settings.members);
        let dns = graph.groups_of(&key, settings.nesting);
        user.groups = dns.into_iter().filter_map(|dn| group_ids.get(dn).cloned()).collect();
        memberships += user.groups.len();
        check_memberships(memberships)?;
        listing.users.insert(id, user);
    }

    Ok(listing)
}
