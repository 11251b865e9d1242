//! [`Logins`]: a member's memory of passwords. A hash costs a quarter of a second by design, and clients log
//! in for every command: so a password that was right once is known again by a keyed hash, until it changes.
//!
//! All of it is kept for each user and client's address, under a [`Logins::key`]. So guesses from one address
//! learn nothing from what another has proven, and take nothing from it.

use super::password_rules::PasswordRules;
use crate::timestamp::Timestamp;
use crate::vault::mac;
use crate::work::Password;
use core::net::{IpAddr, Ipv6Addr};
use http_core::{CLIENT_HEADER, Request};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use subtle::ConstantTimeEq;
use types::Utime;

/// Users in the memory. When there are more, it begins anew.
const USERS_MAX: usize = 100_000;
/// After so many wrong passcodes in a row, a user has one try in so many seconds. There are only a million.
const PASSCODES_MAX: u32 = 5;
const PASSCODE_PAUSE: u64 = 300;

/// Stands between the user and the client in a key.
const SEPARATOR: char = '\n';

/// The address that a request came from. Of IPv6 it is the /64, all of which one machine can use.
pub fn client_of(request: &Request) -> Option<IpAddr> {
    let address: IpAddr = request.header(CLIENT_HEADER)?.parse().ok()?;
    Some(match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64).into(),
        v4 => v4,
    })
}

fn key_at(who: &str, client: Option<IpAddr>) -> String {
    let client = client.map(|address| address.to_string()).unwrap_or_default();
    format!("{who}{SEPARATOR}{client}")
}

pub struct Logins {
    /// Lives as long as the process. The store says nothing about this memory.
    key: [u8; 32],
    /// The addresses from which users have given the right password, with its mark unless that is forgotten.
    right: BTreeMap<String, Option<[u8; 32]>>,
    /// Wrong passwords in a row, and when the last one came.
    wrong: BTreeMap<String, (u32, Utime)>,
    /// The same for passcodes.
    wrong_passcodes: RefCell<BTreeMap<String, (u32, Utime)>>,
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Logins of {} users", self.right.len())
    }
}

impl Logins {
    /// Empty. The key is random.
    pub fn new(key: [u8; 32]) -> Logins {
        Logins { key, right: BTreeMap::new(), wrong: BTreeMap::new(), wrong_passcodes: RefCell::default() }
    }

    /// Counts a user's passcode. Gives whether it is right; nothing while the user must wait.
    pub fn try_passcode(&self, now: Utime, user: &str, is_right: bool) -> Option<bool> {
        let mut all = self.wrong_passcodes.borrow_mut();
        let (count, last) = all.get(user).copied().unwrap_or((0, now));
        if count >= PASSCODES_MAX && now.since(last).as_secs() < PASSCODE_PAUSE {
            return None;
        }

        if is_right {
            all.remove(user)
        } else {
            all.insert(user.to_owned(), (count.saturating_add(1), now))
        };

        Some(is_right)
    }

    fn mark(&self, password: &Password, hash: &str) -> [u8; 32] {
        // (With the stored hash: a new password makes the old mark worthless.)
        mac(&self.key, &[password.as_bytes(), hash.as_bytes()])
    }

    /// The name under which a password is compared, counted and remembered. For a user who can be locked out,
    /// all addresses that have never given the right one share a key: more of them get no more guesses.
    pub fn key(&self, who: &str, client: Option<IpAddr>, can_be_locked: bool) -> String {
        // An unknown user's id is the client's own text, which must not spell another one's key.
        let who = who.replace(SEPARATOR, " ");

        let own = key_at(&who, client);
        if can_be_locked && !self.right.contains_key(&own) { who } else { own }
    }

    /// True if this is one of the user's keys.
    pub fn is_key_of(key: &str, who: &str) -> bool {
        key.strip_prefix(who).is_some_and(|rest| rest.is_empty() || rest.starts_with(SEPARATOR))
    }

    pub fn is_known(&self, key: &str, password: &Password, hash: &str) -> bool {
        let mark = self.right.get(key).and_then(Option::as_ref);
        mark.is_some_and(|mark| mark.ct_eq(&self.mark(password, hash)).into())
    }

    /// A password was refused without a hash, for lack of capacity. The memory would tell a wrong one from
    /// the right one at no cost from now on, so the right one needs a hash again, too.
    pub fn forget(&mut self, key: &str) {
        if let Some(mark) = self.right.get_mut(key) {
            *mark = None;
        }
    }

    /// A client's password was compared, and is the right one.
    pub fn was_right(&mut self, key: &str, client: Option<IpAddr>, password: &Password, hash: &str) {
        if self.right.len() >= USERS_MAX {
            self.right.clear();
        }

        let who = key.split_once(SEPARATOR).map_or(key, |(who, _)| who);
        self.wrong.remove(key);
        self.right.insert(key_at(who, client), Some(self.mark(password, hash)));
    }

    /// A password was compared, and is wrong.
    pub fn was_wrong(&mut self, rules: &PasswordRules, now: Utime, key: &str) {
        let Some(max) = rules.lockout_failure_attempts else { return };
        if self.wrong.len() >= USERS_MAX {
            self.wrong.clear();
        }

        // No password is compared during a lock-out, so at the limit one has ended.
        let count = self.wrong.get(key).map_or(0, |(count, _)| count % max);
        self.wrong.insert(key.to_owned(), (count + 1, now));

        // Only a hash resets the count.
        self.forget(key);
    }

    /// True for a user who gave too many wrong passwords, until some time after the last one, or until the
    /// lock-out was `lifted`.
    pub fn is_locked(&self, rules: &PasswordRules, now: Utime, key: &str, lifted: Option<Timestamp>) -> bool {
        let Some((max, (count, last))) = rules.lockout_failure_attempts.zip(self.wrong.get(key)) else {
            return false;
        };
        *count >= max && now.since(*last).as_secs() < rules.lockout_duration && lifted < Some((*last).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_known_at_its_address_until_it_changes() {
        let mut l = Logins::new([1; 32]);
        let p = Password::new("p");
        let u = l.key("u", None, false);
        l.was_right(&u, None, &p, "hash");
        assert!(l.is_known(&u, &p, "hash"));
        assert!(!l.is_known(&u, &p, "other"));
        assert!(!l.is_known(&u, &Password::new("q"), "hash"));
        assert!(!l.is_known(&l.key("v", None, false), &p, "hash"));
        assert!(!l.is_known(&l.key("u", "192.0.2.1".parse().ok(), false), &p, "hash"));
    }

    #[test]
    fn no_id_spells_the_key_of_a_user_at_an_address() {
        let l = Logins::new([1; 32]);
        let key = l.key("u", "192.0.2.1".parse().ok(), false);
        assert_ne!(l.key(&key, None, true), key);
    }

    #[test]
    fn too_many_wrong_ones_lock_a_user_out_for_a_while_if_the_option_says_so() {
        let mut l = Logins::new([1; 32]);
        let mut o = PasswordRules::default();
        let at = |sec| Utime { sec, nsec: 0 };
        (0..5).for_each(|n| l.was_wrong(&o, at(n), "u"));
        assert!(!l.is_locked(&o, at(5), "u", None));

        o.lockout_failure_attempts = Some(5);
        (0..5).for_each(|n| l.was_wrong(&o, at(n), "u"));
        assert!(l.is_locked(&o, at(5), "u", None) && !l.is_locked(&o, at(5), "v", None));
        assert!(!l.is_locked(&o, at(4 + 1800), "u", None));
        l.was_right("u", None, &Password::new("p"), "hash");
        assert!(!l.is_locked(&o, at(6), "u", None));
    }
}
