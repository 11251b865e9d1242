//! Whole reads: ids, disabled accounts, and groups that come in parts.

use crate::settings;
use ldap_core::{Entry, Error, Listing, Search, Server, Status, log_in, read_all};
use std::collections::VecDeque;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

/// It accepts each bind, and answers each search with the next list.
struct Scripted(VecDeque<Vec<Entry>>);

impl Server for Scripted {
    /// 2027-01-15, 08:00 UTC, which is on day 20,833.
    fn now(&self) -> i64 {
        1_800_000_000
    }

    async fn bind(&mut self, _: &str, _: &str) -> Result<Status, Error> {
        Ok(Status { code: 0, text: String::new() })
    }

    async fn search(&mut self, _: &Search) -> Result<Vec<Entry>, Error> {
        self.0.pop_front().ok_or(Error::Connection("closed".into()))
    }
}

fn run<T>(future: impl Future<Output = T>) -> T {
    let Poll::Ready(result) = pin!(future).poll(&mut Context::from_waker(Waker::noop())) else {
        panic!("a scripted server never waits")
    };
    result
}

fn entry(dn: &str, values: &[(&str, &str)]) -> Entry {
    let mut entry = Entry { dn: dn.into(), ..Entry::default() };
    for (attribute, value) in values {
        entry.attributes.entry((*attribute).into()).or_default().push(value.as_bytes().to_vec());
    }
    entry
}

fn person(name: &str, more: &[(&str, &str)]) -> Entry {
    entry(&format!("cn={name}"), &[more, &[("cn", name), ("sn", name)]].concat())
}

fn read(options: &str, answers: Vec<Vec<Entry>>) -> Result<Listing, Error> {
    run(read_all(&mut Scripted(answers.into()), &settings(options).unwrap()))
}

/// The expected ids are from Keystone's `id_generators/sha256.py`.
#[test]
fn ids_are_keystones() {
    let ann = person("ann", &[("cn", "another value")]);
    let mut guid = entry("cn=guid", &[("sn", "guid")]);
    guid.attributes.insert("cn".into(), vec![(0xf0..=0xff).collect()]);
    let ops = entry("cn=ops", &[("cn", "ops"), ("ou", "ops")]);

    let listing = read("", vec![vec![ann, guid], vec![ops]]).unwrap();
    assert_eq!(listing.users["9d19466f856f2731dd91316758df5d0dcb067a37544fcc0bd8299347abb3970b"].name, "ann");
    assert_eq!(
        listing.users["22f318a6490ca2338049043d297f73bc2433a68be6d8559a270de12920d233c4"].name,
        "guid"
    );
    assert_eq!(
        listing.groups["1a60b57f61ef12a3877d8ac1d5d1cd56e0e7f24242fac3ecb448a17358d68705"].name,
        "ops"
    );
}

#[test]
fn a_user_is_enabled_as_the_options_say() {
    const MASK: &str = "user_enabled_mask = 2\nuser_enabled_default = 512";
    const LOCK: &str = "user_enabled_invert = true\nuser_enabled_default = False";
    for (options, value, expected) in [
        ("", None, true),
        ("", Some("FALSE"), false),
        ("", Some("1"), true),
        ("user_attribute_ignore = enabled", Some("FALSE"), true),
        (MASK, None, true),
        (MASK, Some("66048"), true),
        (MASK, Some("514"), false),
        (MASK, Some("junk"), false),
        (LOCK, None, true),
        (LOCK, Some("true"), false),
        (LOCK, Some("000001010000Z"), false),
    ] {
        let ann = person("ann", &Vec::from_iter(value.map(|value| ("enabled", value))));
        let listing = read(options, vec![vec![ann], vec![]]).unwrap();
        assert_eq!(listing.users.values().next().unwrap().enabled, expected, "{options} {value:?}");
    }
}

#[test]
fn a_group_in_parts_is_read_to_its_end_or_not_at_all() {
    let with_rest = |rest: &[(&str, &str)]| {
        let ops = entry("cn=ops", &[("cn", "ops"), ("ou", "ops"), ("member;range=0-0", "CN=Ann")]);
        read("", vec![vec![person("ann", &[]), person("bob", &[])], vec![ops], vec![entry("cn=ops", rest)]])
    };

    let whole = with_rest(&[("member;range=1-*", "cn=bob")]).unwrap();
    assert_eq!(Vec::from_iter(whole.users.values().map(|user| user.groups.len())), [1, 1]);
    assert_eq!(with_rest(&[]), Err(Error::IncompleteGroup("cn=ops".into())));
    assert_eq!(with_rest(&[("member;range=0-0", "cn=ann")]), Err(Error::IncompleteGroup("cn=ops".into())));
    assert_eq!(with_rest(&[("member;range=1-1", "cn=bob")]), Err(Error::Connection("closed".into())));
}

#[test]
fn an_empty_password_reaches_no_server() {
    let log_in =
        |password| run(log_in(&mut Scripted(VecDeque::new()), &settings("").unwrap(), "ann", password));
    assert_eq!(log_in(""), Ok(None));
    assert!(log_in("p").is_err());
}

#[test]
fn an_entry_that_is_named_by_two_attributes_has_its_id_and_its_groups() {
    let ann = entry("cn=ann+uid=a1", &[("cn", "another value"), ("cn", "ann"), ("sn", "ann")]);
    let ops = entry("cn=ops", &[("cn", "ops"), ("ou", "ops"), ("member", "uid=a1+cn=ann")]);

    let listing = read("", vec![vec![ann], vec![ops]]).unwrap();
    let plain = read("", vec![vec![person("ann", &[])], vec![]]).unwrap();

    assert_eq!(Vec::from_iter(listing.users.keys()), Vec::from_iter(plain.users.keys()));
    assert_eq!(listing.users.values().next().unwrap().groups.len(), 1);
}

#[test]
fn an_expired_account_is_disabled() {
    for (options, attribute, value, expected) in [
        ("", "accountexpires", "134444736000000000", false),
        ("", "accountexpires", "134444736010000000", true),
        ("", "accountexpires", "0", true),
        ("", "accountexpires", "9223372036854775807", true),
        ("", "shadowexpire", "20833", false),
        ("", "shadowexpire", "20834", true),
        ("", "shadowexpire", "-1", true),
        ("user_attribute_ignore = enabled", "shadowexpire", "1", true),
    ] {
        let listing = read(options, vec![vec![person("ann", &[(attribute, value)])], vec![]]).unwrap();
        let ann = listing.users.values().next().unwrap();
        assert_eq!(ann.enabled, expected, "{attribute} {value}");
    }
}
