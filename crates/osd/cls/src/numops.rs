//! Class `numops`: sums and products of numbers that omap values hold as text.
//!
//! It follows `cls/numops`: numbers are read as C's `strtod` reads them, and written with ten digits, as
//! `%.10g`.

use crate::{Class, ClsContext, ClsError, Method};
use bytes::Bytes;
use denc::Decoder;
use types::Errno;

pub const CLASS: Class = Class {
    name: "numops",
    methods: &[
        Method::rw("add", |ctx, input| change(ctx, input, |a, b| a + b)),
        Method::rw("mul", |ctx, input| change(ctx, input, |a, b| a * b)),
    ],
};

const DIGITS: usize = 10;

/// Key, number. An empty or absent value counts as 0.
fn change(ctx: &mut dyn ClsContext, input: &Bytes, f: impl Fn(f64, f64) -> f64) -> Result<Bytes, ClsError> {
    let mut d = Decoder::new(input);
    let key = d.blob()?;
    let text = d.blob()?;
    let by = parse(&text).ok_or(Errno::EINVAL)?;
    let have = ctx.omap_get_val(&key).unwrap_or_default();
    let have = if have.is_empty() { 0.0 } else { parse(&have).ok_or(Errno::EBADMSG)? };
    ctx.omap_set_val(&key, print(f(have, by)).into())?;
    Ok(Bytes::new())
}

/// All of the text up to its first zero byte is one number, or there is nothing, which is 0.
fn parse(text: &[u8]) -> Option<f64> {
    let text = text.split(|c| *c == 0).next().unwrap_or_default();
    if text.is_empty() {
        return Some(0.0);
    }

    let space = text.iter().take_while(|c| matches!(c, b' ' | 9..=13)).count();
    let (negative, digits) = match &text[space..] {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        rest => (false, rest),
    };

    let digits = std::str::from_utf8(digits).ok()?.to_ascii_lowercase();
    let v = if let Some(hex) = digits.strip_prefix("0x") {
        parse_hex(hex)?
    } else if let Some(rest) = digits.strip_prefix("nan") {
        // `nan(...)` may say which one; it is printed the same.
        let inner = rest.strip_prefix('(').map(|r| r.strip_suffix(')'));
        let is_word = |s: &str| s.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'_');
        if !(rest.is_empty() || inner.flatten().is_some_and(is_word)) {
            return None;
        }
        f64::NAN
    } else if matches!(digits.as_str(), "inf" | "infinity") {
        f64::INFINITY
    } else if digits.starts_with(|c: char| c.is_ascii_digit() || c == '.')
        && digits.bytes().all(|c| c.is_ascii_digit() || matches!(c, b'.' | b'e' | b'+' | b'-'))
    {
        digits.parse().ok()?
    } else {
        return None;
    };
    Some(if negative { -v } else { v })
}

/// Hexadecimal digits with a point, and a power of two: `1.8p-1`.
fn parse_hex(s: &str) -> Option<f64> {
    let (digits, power) = s.split_once('p').unwrap_or((s, "0"));
    let (negative, power) = match power.as_bytes() {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        rest => (false, rest),
    };

    if power.is_empty() || !power.iter().all(u8::is_ascii_digit) {
        return None;
    }

    let power = power.iter().fold(0i64, |n, c| (n * 10 + i64::from(c - b'0')).min(1 << 40));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }

    // The first 60 bits, and in the lowest one whether anything is behind them: then rounding is right.
    let mut bits = 0u64;
    let mut exponent = if negative { -power } else { power };
    for (i, c) in whole.chars().chain(fraction.chars()).enumerate() {
        let v = u64::from(c.to_digit(16)?);
        if bits >> 56 == 0 {
            bits = bits << 4 | v;
            exponent -= if i < whole.len() { 0 } else { 4 };
        } else {
            bits |= u64::from(v != 0);
            exponent += if i < whole.len() { 4 } else { 0 };
        }
    }

    // In two steps, because one power alone may be too small or too great for a number.
    let half = (exponent / 2).clamp(-1000, 1000);
    let rest = (exponent - half).clamp(-1000, 1000);
    Some(bits as f64 * 2f64.powi(half as i32) * 2f64.powi(rest as i32))
}

/// `%.10g`.
fn print(v: f64) -> String {
    let sign = if v.is_sign_negative() { "-" } else { "" };
    if !v.is_finite() {
        return format!("{sign}{}", if v.is_nan() { "nan" } else { "inf" });
    }

    let text = format!("{:.*e}", DIGITS - 1, v.abs());
    let (digits, exponent) = text.split_once('e').expect("this format has an exponent");
    let exponent: i32 = exponent.parse().expect("a number");

    let short = |s: &str| match s.contains('.') {
        true => s.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => s.to_owned(),
    };
    if (-4..DIGITS as i32).contains(&exponent) {
        let decimals = (DIGITS as i32 - 1 - exponent) as usize;
        return format!("{sign}{}", short(&format!("{:.decimals$}", v.abs())));
    }

    let e_sign = if exponent < 0 { '-' } else { '+' };
    format!("{sign}{}e{e_sign}{:02}", short(digits), exponent.abs())
}
