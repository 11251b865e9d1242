//! The records of a domain follow reads of its directory, in whatever order those arrive.

use cloud_identity::mirror::{DirectoryAction, DirectoryChange, Mirror, Update, apply, version};
use cloud_state::State;
use cloud_state::identity::{Actor, Assignment, AssignmentTarget};
use cloud_state::vault::Vault;
use http_core::Fault;
use ldap_core::{Group, Listing, Options, User};
use types::Utime;

const DOMAIN: &str = "d1";

fn act(state: &mut State, action: DirectoryAction) -> Result<(), Fault> {
    apply(state, Utime::from_secs(100), DirectoryChange { domain: DOMAIN.into(), action })
}

fn set(state: &mut State, url: &str) -> Result<(), Fault> {
    let options = Options::parse(&format!("[ldap]\nurl = {url}\nsuffix = dc=test")).unwrap().0;
    act(state, DirectoryAction::Set { name: "corp".into(), options })
}

fn connected() -> State {
    let mut state = State::default();
    set(&mut state, "ldaps://a.test").unwrap();
    state
}

/// All are in the group `ops`.
fn listing(users: &[(&str, bool)]) -> Listing {
    let user = |&(name, enabled): &(&str, bool)| {
        let groups = ["ops".to_owned()].into();
        (name.to_owned(), User { id: name.into(), name: name.into(), enabled, groups, ..User::default() })
    };
    let ops = Group { id: "ops".into(), name: "ops".into(), description: String::new() };
    Listing {
        users: users.iter().map(user).collect(),
        groups: [("ops".into(), ops)].into(),
        skipped: Vec::new(),
    }
}

fn updates(state: &State, listing: &Listing) -> Vec<Update> {
    Mirror { all: &state.identity, domain: DOMAIN }.updates(listing).flatten().collect()
}

fn read(state: &State, listing: &Listing) -> DirectoryAction {
    let version = version(state.identity.directories.get(DOMAIN).unwrap());
    DirectoryAction::Mirror { version, updates: updates(state, listing) }
}

fn sync(state: &mut State, listing: &Listing) {
    let action = read(state, listing);
    act(state, action).unwrap();
}

fn names(state: &State) -> Vec<&str> {
    state.identity.users.iter().map(|user| user.name.as_str()).collect()
}

#[test]
fn a_read_without_news_changes_nothing() {
    let state = &mut connected();
    let all = listing(&[("ann", true), ("bob", false)]);
    sync(state, &all);

    assert_eq!(names(state), ["ann", "bob"]);
    assert_eq!(state.identity.members.len(), 2);
    assert_eq!(updates(state, &all), []);
}

#[test]
fn a_slow_read_does_not_undo_a_newer_one() {
    let state = &mut connected();
    sync(state, &listing(&[("ann", true)]));
    let mut renamed = listing(&[("ann", true)]);
    renamed.users.get_mut("ann").unwrap().name = "anne".into();
    let slow = read(state, &renamed);

    sync(state, &listing(&[("ann", false), ("new", true)]));
    act(state, slow).unwrap();
    assert!(state.identity.active_user("ann").is_none());
    assert_eq!(names(state), ["ann", "new"]);
}

#[test]
fn a_read_with_former_settings_is_refused() {
    let state = &mut connected();
    let slow = read(state, &listing(&[("ann", true)]));
    set(state, "ldaps://b.test").unwrap();

    assert_eq!(act(state, slow).unwrap_err().status, 409);
    assert!(state.identity.users.is_empty());
}

#[test]
fn who_leaves_and_returns_has_the_roles_but_not_the_tokens() {
    let state = &mut connected();
    let all = listing(&[("ann", true), ("bob", true)]);
    sync(state, &all);
    for actor in [Actor::User("ann".into()), Actor::Group("ops".into())] {
        let target = AssignmentTarget::System;
        state.identity.assignments.put(Assignment { actor, target, role: "r".into(), inherited: false });
    }

    sync(state, &Listing::default());
    assert_eq!(names(state), ["ann (removed)"]);
    assert!(state.identity.active_user("ann").is_none());
    assert!(state.identity.members.is_empty());

    sync(state, &all);
    assert_eq!(names(state), ["ann", "bob"]);
    assert_eq!(state.identity.assigned("ann").len(), 2);
    assert_eq!(state.identity.active_user("ann").unwrap().tokens_from, 100_000_000);
}

#[test]
fn an_entry_does_not_take_over_a_local_user_with_its_id() {
    let state = &mut connected();
    sync(state, &listing(&[("ann", true)]));
    let mut local = state.identity.users.get("ann").unwrap().clone();
    local.id = "root".into();
    local.name = "boss".into();
    local.domain = "default".into();
    state.identity.users.put(local);

    sync(state, &listing(&[("ann", true), ("root", true)]));
    assert_eq!(names(state), ["ann", "boss"]);
    assert_eq!(state.identity.members.len(), 1);
}

#[test]
fn a_directory_waits_for_level_4() {
    let mut state = State::take(&Vault::new(&[1; 32]), &mut Default::default());
    assert!(set(&mut state, "ldaps://a.test").unwrap_err().message.contains("format level 4"));
}
