//! [`PasswordRules`]: the options of `[security_compliance]`. [`PasswordState`]: what they keep of a user.

use crate::timestamp::Timestamp;
use http_core::query::parse_bool;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};

/// Each former password costs a hash at a change.
const HISTORY_MAX: u32 = 24;
/// A hundred years would not fit into a time of the API.
const DAYS_MAX: u32 = 10_000;

/// The rules for passwords, by Keystone's names. All are off by default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PasswordRules {
    /// A user is locked out after so many wrong passwords in a row.
    pub lockout_failure_attempts: Option<u32>,
    /// Seconds.
    pub lockout_duration: u64,
    /// Of a password that is set from now on.
    pub password_expires_days: Option<u32>,
    /// A user's new password differs from so many, the present one included.
    pub unique_last_password_count: usize,
    /// Days between two changes by the user.
    pub minimum_password_age: u32,
    /// A password that an administrator sets serves only to choose another.
    pub change_password_upon_first_use: bool,
    strength: Vec<Condition>,
    strength_description: Option<String>,
}

impl Default for PasswordRules {
    fn default() -> PasswordRules {
        PasswordRules {
            lockout_failure_attempts: None,
            lockout_duration: 1800,
            password_expires_days: None,
            unique_last_password_count: 0,
            minimum_password_age: 0,
            change_password_upon_first_use: false,
            strength: Vec::new(),
            strength_description: None,
        }
    }
}

/// A pattern that must, or must not, match at the start of a password.
#[derive(Clone, Debug)]
struct Condition {
    pattern: Regex,
    must_match: bool,
}

impl PartialEq for Condition {
    fn eq(&self, other: &Condition) -> bool {
        (self.pattern.as_str(), self.must_match) == (other.pattern.as_str(), other.must_match)
    }
}

impl Eq for Condition {}

/// Splits a pattern such as `^(?=.*\d)(?!.* ).{8,}$` into its leading look-aheads and the rest. Operators
/// write their rules so, and an engine that runs in linear time has no look-ahead.
fn conditions(pattern: &str) -> Result<Vec<Condition>, String> {
    let anchored = |part: &str| Regex::new(part).and_then(|_| Regex::new(&format!("^(?:{part})")));
    let mut rest = pattern.strip_prefix('^').unwrap_or(pattern);
    let mut all = Vec::new();
    while let Some(inner) = rest.strip_prefix("(?=").or(rest.strip_prefix("(?!")) {
        // The group ends at the first parenthesis before which it is a whole pattern.
        let mut ends = inner.match_indices(')').map(|(at, _)| at);
        let group = ends.find_map(|at| Some((anchored(&inner[..at]).ok()?, at)));
        let (pattern, at) = group.ok_or("a look-ahead cannot be read")?;
        all.push(Condition { pattern, must_match: rest.starts_with("(?=") });
        rest = &inner[at + 1..];
    }

    all.push(Condition { pattern: anchored(rest).map_err(|e| e.to_string())?, must_match: true });
    Ok(all)
}

impl PasswordRules {
    /// Takes one option of `[security_compliance]`.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        let number = |max: u32| {
            value
                .parse::<u32>()
                .ok()
                .filter(|n| *n <= max)
                .ok_or_else(|| format!("expected a number from 0 to {max}"))
        };

        match key {
            "lockout_failure_attempts" => self.lockout_failure_attempts = Some(number(u32::MAX)?.max(1)),
            "lockout_duration" => self.lockout_duration = number(u32::MAX)?.into(),
            "password_expires_days" => {
                self.password_expires_days = Some(number(DAYS_MAX)?).filter(|n| *n > 0)
            }
            "unique_last_password_count" => self.unique_last_password_count = number(HISTORY_MAX)? as usize,
            "minimum_password_age" => self.minimum_password_age = number(DAYS_MAX)?,
            "change_password_upon_first_use" => {
                self.change_password_upon_first_use = parse_bool(value).ok_or("expected true or false")?;
            }
            "password_regex" => self.strength = conditions(value)?,
            "password_regex_description" => self.strength_description = Some(value.to_owned()),
            _ => return Err("this cloud has no such option".into()),
        }

        Ok(())
    }

    /// Refuses a password that `password_regex` does not match.
    pub fn check_strength(&self, password: &str) -> Result<(), String> {
        if self.strength.iter().all(|condition| condition.pattern.is_match(password) == condition.must_match)
        {
            return Ok(());
        }
        let description = self.strength_description.as_deref().unwrap_or("ask your administrator for them");
        Err(format!("The password does not match the requirements: {description}."))
    }
}

/// What the rules keep of a user. It stays empty while they are off.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct PasswordState {
    pub expires: Option<Timestamp>,
    /// When the user chose the password.
    pub chosen: Option<Timestamp>,
    /// Hashes of former passwords, the latest first.
    pub former: Vec<String>,
    /// When an administrator last lifted a lock-out.
    pub unlocked: Option<Timestamp>,
    /// The time step of the last passcode that has given a token. From format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passcode_step: Option<u64>,
    /// Of a user of single sign-on. From format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization: Option<Authorization>,
}

/// When the identity provider last vouched for a user.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authorization {
    /// The last login there, or the time from which its age counts.
    Since(Timestamp),
    /// That is too long ago. Nothing of the user works until the next login there.
    Lapsed,
}

impl PasswordState {
    pub fn is_empty(&self) -> bool {
        *self == PasswordState::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leading_look_aheads_work_as_in_python() {
        let mut rules = PasswordRules::default();
        assert_eq!(rules.check_strength(""), Ok(()));
        rules.set("password_regex", r"^(?=.*\d)(?=.*([a-z]|[)]))(?!.* ).{7,}$").unwrap();

        for (password, is_strong) in
            [("abcdef1", true), ("123456)", true), ("abcde1", false), ("abcdefg", false), ("abc def1", false)]
        {
            assert_eq!(rules.check_strength(password).is_ok(), is_strong, "{password}");
        }

        for pattern in ["(?=a", "a(?=b)", "a)(b", "["] {
            assert!(rules.set("password_regex", pattern).is_err(), "{pattern}");
        }
    }
}
