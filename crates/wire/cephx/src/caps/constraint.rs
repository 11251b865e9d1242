//! Conditions on a command's arguments: `with k=v`, `k prefix v`, `k regex v`.

use super::text::{Cursor, quote};
use std::collections::BTreeMap;
use std::fmt;

/// How a command's argument must look.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Constraint {
    /// Exactly this.
    Equal(String),
    /// Beginning with this.
    Prefix(String),
    /// Wholly matching this regular expression.
    Regex(String),
}

impl Constraint {
    fn holds(&self, value: &str) -> bool {
        match self {
            Constraint::Equal(v) => v == value,
            Constraint::Prefix(v) => value.starts_with(v.as_str()),
            Constraint::Regex(v) => {
                regex_lite::Regex::new(&format!("^(?:{v})$")).is_ok_and(|r| r.is_match(value))
            }
        }
    }
}

/// Constraints by argument name.
pub type Constraints = BTreeMap<String, Constraint>;

/// A command's arguments as strings.
pub type Args = BTreeMap<String, String>;

pub(super) fn all_hold(constraints: &Constraints, args: &Args) -> bool {
    constraints.iter().all(|(k, c)| args.get(k).is_some_and(|v| c.holds(v)))
}

/// `k=v`, `k prefix v`, `k regex v`; `loose` allows spaces around `=`, as the mgr's grammar does.
pub(super) fn key_value(c: &mut Cursor<'_>, loose: bool) -> Option<(String, Constraint)> {
    c.attempt(|c| {
        let key = c.string()?;
        let equal = c.attempt(|c| {
            if loose {
                c.spaces();
            }
            c.lit("=")?;
            if loose {
                c.spaces();
            }
            c.string().map(Constraint::Equal)
        });

        let spaced = |c: &mut Cursor<'_>, word: &str| {
            c.attempt(|c| {
                c.spaces()?;
                c.lit(word)?;
                c.spaces()?;
                c.string()
            })
        };

        let value = match equal {
            Some(v) => v,
            None => match spaced(c, "prefix") {
                Some(v) => Constraint::Prefix(v),
                None => Constraint::Regex(spaced(c, "regex")?),
            },
        };
        Some((key, value))
    })
}

/// `kv *(spaces kv)`.
pub(super) fn key_values(c: &mut Cursor<'_>, loose: bool) -> Option<Constraints> {
    let mut out = Constraints::new();
    let (k, v) = key_value(c, loose)?;
    out.insert(k, v);

    while let Some((k, v)) = c.attempt(|c| {
        c.spaces()?;
        key_value(c, loose)
    }) {
        // As std::map::insert: the first of equal keys stays.
        out.entry(k).or_insert(v);
    }

    Some(out)
}

/// `-(spaces "with" spaces kv_map)`.
pub(super) fn with_args(c: &mut Cursor<'_>, loose: bool) -> Constraints {
    c.attempt(|c| {
        c.spaces()?;
        c.lit("with")?;
        c.spaces()?;
        key_values(c, loose)
    })
    .unwrap_or_default()
}

pub(super) fn fmt_constraints(f: &mut fmt::Formatter<'_>, constraints: &Constraints) -> fmt::Result {
    for (k, c) in constraints {
        match c {
            Constraint::Equal(v) => write!(f, " {}={}", quote(k), quote(v))?,
            Constraint::Prefix(v) => write!(f, " {} prefix {}", quote(k), quote(v))?,
            Constraint::Regex(v) => write!(f, " {} regex {}", quote(k), quote(v))?,
        }
    }

    Ok(())
}
