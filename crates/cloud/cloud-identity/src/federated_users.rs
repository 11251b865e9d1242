//! The user that a login at the identity provider stands for, with its name and its groups.
//!
//! The provider's subject is the identity, and a name never links to an account. A login is, in this order:
//! 1. the user whose id is the hash of issuer and subject, which an earlier login has made;
//! 2. a user whose `federated` names this provider, its issuer and the subject;
//! 3. a user whose `federated` names this provider, no issuer, and the value of `link_claim`. An import or an
//!    administrator has made it. The login writes issuer and subject into it, so this happens only once;
//! 4. a new user.

use cloud_state::identity::{
    FEDERATED, FederatedId, GroupsBy, Membership, ProjectsBy, Provider, Tables, User, UsersBy,
};
use data_encoding::HEXLOWER;
use http_core::Fault;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// The protocol, and the method in tokens.
pub const OPENID: &str = "openid";
/// A refusal names so many of the provider's groups.
const GROUPS_SHOWN: usize = 5;

/// What the provider says of a user: in the user info, or else in the token.
struct Claims<'a>(&'a Value);

impl<'a> Claims<'a> {
    fn get(&self, name: &str) -> &'a Value {
        self.0["user"].get(name).unwrap_or(&self.0["token"][name])
    }

    fn subject(&self) -> Result<&'a str, Fault> {
        let is_of_token = |subject: &str| self.0["token"].get("sub").is_none_or(|other| other == subject);
        let subject =
            self.0["user"]["sub"].as_str().filter(|subject| !subject.is_empty() && is_of_token(subject));
        subject.ok_or_else(Fault::unauthorized)
    }

    /// A claim that says who the user is. Anybody can enter another's address at a provider.
    fn identifier(&self, name: &str) -> Result<Option<&'a str>, Fault> {
        let verified = self.get("email_verified");
        if name == "email" && (*verified == false || *verified == "false") {
            return Err(Fault::new(401, "The identity provider has not verified your email address."));
        }
        Ok(self.get(name).as_str().filter(|text| (1..=255).contains(&text.chars().count())))
    }

    /// Providers leave an empty list out. But above 200 groups, Entra ID sends a pointer instead.
    fn groups(&self, name: &str) -> Result<Vec<&'a str>, Fault> {
        let is_withheld = !self.get("_claim_names")[name].is_null() || *self.get("hasgroups") == true;
        if is_withheld && self.get(name).is_null() {
            let message = format!(
                "The identity provider does not send the claim {name}, because you are in too many groups. Ask its \
                 administrator to send only the groups that are assigned to this application."
            );
            return Err(Fault::new(401, message));
        }

        Ok(texts(self.get(name)).collect())
    }
}

/// A claim's one text, or its several.
pub fn texts(claim: &Value) -> impl Iterator<Item = &str> {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice).iter().filter_map(Value::as_str)
}

fn hashed_id(provider: &Provider, subject: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(json!([provider.issuer, subject]).to_string()))
}

/// Keystone stores a `unique_id` as Python's `urllib.parse.quote` returns it.
fn quoted(text: &str) -> String {
    let quote = |byte: u8| match byte.is_ascii_alphanumeric() || b"_.-~/".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(quote).collect()
}

/// The one user that has this `unique_id` at the provider, under this issuer or under none.
fn linked_user<'t>(
    all: &'t Tables,
    provider: &Provider,
    issuer: Option<&str>,
    unique_id: &str,
) -> Result<Option<&'t User>, Fault> {
    let id = FederatedId { idp_id: &provider.name, issuer, unique_id };
    // Release 0.4 wrote no issuer into the users that it made. Only their subject may find them.
    let made_by_login = hashed_id(provider, unique_id);
    let mut users = all.users.by(UsersBy::Federated(id)).filter(|user| user.id != made_by_login);

    let first = users.next();
    if let Some((first, second)) = first.zip(users.next()) {
        let message = format!(
            "The users {} and {} are both linked to your login. Ask an administrator to remove one link.",
            first.id, second.id
        );
        return Err(Fault::conflict(message));
    }
    Ok(first)
}

fn known_user<'t>(
    all: &'t Tables,
    provider: &Provider,
    claims: &Claims<'_>,
) -> Result<Option<&'t User>, Fault> {
    let subject = claims.subject()?;
    if let Some(user) = all.users.get(&hashed_id(provider, subject)) {
        return Ok(Some(user));
    }
    if let Some(user) = linked_user(all, provider, Some(&provider.issuer), subject)? {
        return Ok(Some(user));
    }

    let Some(link) = claims.identifier(&provider.link_claim)? else { return Ok(None) };
    match linked_user(all, provider, None, &quoted(link))? {
        None => linked_user(all, provider, None, link),
        found => Ok(found),
    }
}

/// The user's `federated`, with this login as its only entry for the provider.
fn with_link(user: &User, provider: &Provider, subject: &str) -> Value {
    let link = json!({
        "idp_id": provider.name,
        "issuer": provider.issuer,
        "protocols": [{"protocol_id": OPENID, "unique_id": subject}],
    });

    let entries = user.extra.get(FEDERATED).and_then(Value::as_array).into_iter().flatten();
    let others = entries.filter(|entry| entry["idp_id"] != provider.name).cloned();
    [link].into_iter().chain(others).collect()
}

fn check_name(all: &Tables, provider: &Provider, user: &User, name: &str) -> Result<(), Fault> {
    let Some(other) = all.users.by(UsersBy::Name(&user.domain, name)).find(|other| other.id != user.id)
    else {
        return Ok(());
    };

    let advice = match other.federated_ids().next() {
        Some(link) if link.issuer.is_none() => format!(
            "It comes from the identity provider {:.64}, and this one is {}. If it is yours, ask an administrator \
             to check name and link_claim in [openid].",
            link.idp_id, provider.name
        ),
        _ => "Ask an administrator to rename it.".to_owned(),
    };
    Err(Fault::conflict(format!("Another user is called {name}. {advice}")))
}

fn in_no_group(claim: &str, names: &[&str]) -> Fault {
    let shown: Vec<String> = names.iter().take(GROUPS_SHOWN).map(|name| format!("{name:.64}")).collect();
    let message = format!(
        "You are in no group that this cloud knows. A group needs exactly the name that the identity provider \
         sends, and its claim {claim} begins with: [{}].",
        shown.join(", ")
    );
    Fault::new(401, message)
}

fn set_groups(all: &mut Tables, user: &str, desired: &BTreeSet<String>) {
    let had: BTreeSet<String> = all.members.starting(&format!("{user}/")).map(|m| m.group.clone()).collect();
    for group in had.difference(desired) {
        all.members.remove(&format!("{user}/{group}"));
    }

    for group in desired.difference(&had) {
        all.members.put(Membership { user: user.to_owned(), group: group.clone() });
    }
}

/// Makes or updates the user of the provider's answer, and returns its id.
pub fn follow(provider: &Provider, all: &mut Tables, answer: &Value) -> Result<String, Fault> {
    let claims = Claims(answer);
    let subject = claims.subject()?;
    let name = claims.identifier(&provider.user_claim)?.ok_or_else(|| {
        Fault::new(
            401,
            format!("The identity provider gives no claim {}, the user's name.", provider.user_claim),
        )
    })?;
    let domain = all.projects.by(ProjectsBy::Name(None, &provider.domain)).next().map(|d| d.id.clone());
    let domain = domain.ok_or_else(|| Fault::conflict(format!("There is no domain {}.", provider.domain)))?;

    let known = known_user(all, provider, &claims)?.cloned();
    let is_new = known.is_none();
    let mut user =
        known.unwrap_or_else(|| User::new(hashed_id(provider, subject), name.to_owned(), domain.clone()));
    check_name(all, provider, &user, name)?;

    if let Some(claim) = &provider.groups_claim {
        let names = claims.groups(claim)?;

        // Keystone keeps a provider's users in a domain of their own, and their groups mostly elsewhere.
        let mut desired = BTreeSet::new();
        for domain in [&domain, &user.domain] {
            let groups = names.iter().flat_map(|name| all.groups.by(GroupsBy::Name(domain, name)));
            desired.extend(groups.map(|group| group.id.clone()));
        }

        if desired.is_empty() && is_new {
            return Err(in_no_group(claim, &names));
        }

        set_groups(all, &user.id, &desired);
    }

    let id = user.id.clone();
    let federated = with_link(&user, provider, subject);
    if user.name != name || user.extra.get(FEDERATED) != Some(&federated) {
        name.clone_into(&mut user.name);
        user.extra.insert(FEDERATED.to_owned(), federated);
        all.users.put(user);
    }
    Ok(id)
}
