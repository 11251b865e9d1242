//! Class `cmpomap`: it compares omap values with given ones, and sets or removes those for which the
//! comparison holds. The object gateway keeps generations of its data log and multisite errors with it.
//!
//! It follows `cls/cmpomap`.

use crate::{Class, ClsContext, ClsError, Method};
use bytes::Bytes;
use denc::Decoder;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use types::Errno;

type Out = Result<Bytes, ClsError>;

pub const CLASS: Class = Class {
    name: "cmpomap",
    methods: &[
        Method::r("cmp_vals", cmp_vals),
        Method::rw("cmp_set_vals", cmp_set_vals),
        Method::rw("cmp_rm_keys", cmp_rm_keys),
    ],
};

/// A comparison of given values (left) with stored ones (right).
struct Comparison {
    mode: u8,
    op: u8,
    expected: BTreeMap<Bytes, Bytes>,
    /// Stands for stored values that are absent.
    default: Option<Bytes>,
}

impl Comparison {
    fn new(input: &Bytes, has_default: bool) -> Result<Comparison, ClsError> {
        let (_, mut d) = Decoder::new(input).open("cls_cmpomap_op", 1)?;
        let mode = d.u8()?;
        let op = d.u8()?;
        let mut expected = BTreeMap::new();
        for (key, value) in d.get::<Vec<(Bytes, Bytes)>>()? {
            // Of a key that is there twice the first counts.
            expected.entry(key).or_insert(value);
        }

        Ok(Comparison { mode, op, expected, default: if has_default { d.get()? } else { None } })
    }

    /// `EINVAL` for a comparison that is none, `EIO` for a stored value that is no number.
    fn holds(&self, given: &Bytes, stored: &Bytes) -> Result<bool, Errno> {
        let order = match self.mode {
            1 => text_order(given, stored),
            2 => {
                let given = Decoder::new(given).u64().map_err(|_| Errno::EINVAL)?;
                let stored = match stored.is_empty() {
                    true => 0,
                    false => Decoder::new(stored).u64().map_err(|_| Errno::EIO)?,
                };
                given.cmp(&stored)
            }
            _ => return Err(Errno::EINVAL),
        };

        Ok(match self.op {
            1 => order.is_eq(),
            2 => order.is_ne(),
            3 => order.is_gt(),
            4 => order.is_ge(),
            5 => order.is_lt(),
            6 => order.is_le(),
            _ => return Err(Errno::EINVAL),
        })
    }

    fn stored(&self, ctx: &mut dyn ClsContext) -> Result<BTreeMap<Bytes, Bytes>, ClsError> {
        let keys: Vec<Bytes> = self.expected.keys().cloned().collect();
        Ok(ctx.omap_get_vals_by_keys(&keys)?.into_iter().collect())
    }
}

/// Bytes compare as signed numbers, as in stock: `\xff` comes before `a`.
fn text_order(a: &[u8], b: &[u8]) -> Ordering {
    let signed = |b: &u8| *b as i8;
    a.iter().map(signed).cmp(b.iter().map(signed))
}

/// `ECANCELED` unless all comparisons hold.
fn cmp_vals(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let c = Comparison::new(input, true)?;
    let stored = c.stored(ctx)?;
    for (key, given) in &c.expected {
        let value = stored.get(key).or(c.default.as_ref()).ok_or(Errno::ECANCELED)?;
        if !c.holds(given, value)? {
            return Err(Errno::ECANCELED.into());
        }
    }

    Ok(Bytes::new())
}

/// Sets the given values where the comparison holds.
fn cmp_set_vals(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let c = Comparison::new(input, true)?;
    let stored = c.stored(ctx)?;
    let mut changed = Vec::new();
    for (key, given) in &c.expected {
        let Some(value) = stored.get(key).or(c.default.as_ref()) else { continue };
        if holds_or_damaged(&c, given, value)? {
            changed.push((key.clone(), given.clone()));
        }
    }

    if !changed.is_empty() {
        ctx.omap_set(changed)?;
    }

    Ok(Bytes::new())
}

/// Removes the keys for which the comparison holds.
fn cmp_rm_keys(ctx: &mut dyn ClsContext, input: &Bytes) -> Out {
    let c = Comparison::new(input, false)?;
    for (key, value) in c.stored(ctx)? {
        if holds_or_damaged(&c, &c.expected[&key], &value)? {
            ctx.omap_rm_key(&key)?;
        }
    }

    Ok(Bytes::new())
}

/// A damaged stored value compares as false where something is changed.
fn holds_or_damaged(c: &Comparison, given: &Bytes, stored: &Bytes) -> Result<bool, Errno> {
    match c.holds(given, stored) {
        Err(Errno::EIO) => Ok(false),
        other => other,
    }
}
