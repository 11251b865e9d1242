//! [`Logins`]: a member's memory of passwords. A hash costs a quarter of a second by design, and clients log
//! in for every command: so a password that was right once is known again by a keyed hash, until it changes.

use super::password_rules::PasswordRules;
use crate::timestamp::Timestamp;
use crate::vault::mac;
use crate::work::Password;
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

pub struct Logins {
    /// Lives as long as the process. The store says nothing about this memory.
    key: [u8; 32],
    right: BTreeMap<String, [u8; 32]>,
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

    pub fn is_known(&self, who: &str, password: &Password, hash: &str) -> bool {
        self.right.get(who).is_some_and(|m| m.ct_eq(&self.mark(password, hash)).into())
    }

    /// A password was refused without a hash, for lack of capacity. The memory would tell a wrong one from
    /// the right one at no cost from now on, so the right one needs a hash again, too.
    pub fn forget(&mut self, who: &str) {
        self.right.remove(who);
    }

    /// A password was compared.
    pub fn checked(
        &mut self,
        rules: &PasswordRules,
        now: Utime,
        who: &str,
        password: &Password,
        hash: &str,
        right: bool,
    ) {
        if self.right.len() >= USERS_MAX {
            self.right.clear();
        }

        if self.wrong.len() >= USERS_MAX {
            self.wrong.clear();
        }

        if right {
            self.wrong.remove(who);
            self.right.insert(who.to_owned(), self.mark(password, hash));
        } else {
            let (count, last) = self.wrong.entry(who.to_owned()).or_insert((0, now));
            if let Some(max) = rules.lockout_failure_attempts {
                // No password is compared during a lock-out, so at the limit one has ended.
                *count %= max;
                // Only a hash resets the count.
                self.right.remove(who);
            }
            (*count, *last) = (count.saturating_add(1), now);
        }
    }

    /// True for a user who gave too many wrong passwords, until some time after the last one, or until the
    /// lock-out was `lifted`.
    pub fn is_locked(&self, rules: &PasswordRules, now: Utime, who: &str, lifted: Option<Timestamp>) -> bool {
        let Some((max, (count, last))) = rules.lockout_failure_attempts.zip(self.wrong.get(who)) else {
            return false;
        };
        *count >= max && now.since(*last).as_secs() < rules.lockout_duration && lifted < Some((*last).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_known_until_it_changes() {
        let mut l = Logins::new([1; 32]);
        let now = Utime { sec: 10, nsec: 0 };
        let p = Password::new("p");
        l.checked(&PasswordRules::default(), now, "u", &p, "hash", true);
        assert!(l.is_known("u", &p, "hash"));
        assert!(!l.is_known("u", &p, "other") && !l.is_known("v", &p, "hash"));
        assert!(!l.is_known("u", &Password::new("q"), "hash"));
    }

    #[test]
    fn too_many_wrong_ones_lock_a_user_out_for_a_while_if_the_option_says_so() {
        let mut l = Logins::new([1; 32]);
        let mut o = PasswordRules::default();
        let at = |sec| Utime { sec, nsec: 0 };
        for n in 0..5 {
            l.checked(&o, at(n), "u", &Password::new("x"), "hash", false);
        }
        assert!(!l.is_locked(&o, at(5), "u", None));

        o.lockout_failure_attempts = Some(5);
        assert!(l.is_locked(&o, at(5), "u", None) && !l.is_locked(&o, at(5), "v", None));
        assert!(!l.is_locked(&o, at(4 + 1800), "u", None));
        l.checked(&o, at(6), "u", &Password::new("p"), "hash", true);
        assert!(!l.is_locked(&o, at(6), "u", None));
    }
}
