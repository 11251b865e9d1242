//! The `key=value` text of login and text PDUs (RFC 7143, 6.1).

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use data_encoding::HEXLOWER;
use std::fmt::{Display, Write};

/// The most text of one request, and the most data of a PDU during a login.
pub const MAX_TEXT: usize = 8192;
const MAX_KEY: usize = 63;
const MAX_PAIRS: usize = 128;

/// The pairs of a request, in order; `None` if it is malformed, or has a key twice or too many.
pub fn parse(text: &[u8]) -> Option<Vec<(&str, &str)>> {
    let mut pairs: Vec<(&str, &str)> = Vec::new();
    for pair in std::str::from_utf8(text).ok()?.split('\0').filter(|pair| !pair.is_empty()) {
        let (key, value) = pair.split_once('=')?;
        if key.is_empty() || key.len() > MAX_KEY || pairs.iter().any(|(earlier, _)| *earlier == key) {
            return None;
        }
        pairs.push((key, value));
        if pairs.len() > MAX_PAIRS {
            return None;
        }
    }

    Some(pairs)
}

/// Appends a pair.
pub fn put(text: &mut String, key: &str, value: impl Display) {
    write!(text, "{key}={value}\0").expect("a string takes any text");
}

fn without_prefix<'a>(value: &'a str, prefix: &str) -> Option<&'a str> {
    value.split_at_checked(2).filter(|(first, _)| first.eq_ignore_ascii_case(prefix)).map(|(_, rest)| rest)
}

/// A number, decimal or hexadecimal.
pub fn number(value: &str) -> Option<u32> {
    match without_prefix(value, "0x") {
        Some(digits) => u32::from_str_radix(digits, 16).ok(),
        None => value.parse().ok(),
    }
}

/// A binary value, in hexadecimal or base64.
pub fn binary(value: &str) -> Option<Vec<u8>> {
    if let Some(encoded) = without_prefix(value, "0b") {
        return STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')).ok();
    }

    let digit = |c: char| c.to_digit(16).map(|d| d as u8);
    let digits: Vec<u8> = without_prefix(value, "0x")?.chars().map(digit).collect::<Option<_>>()?;
    // An odd number of digits has a leading zero left out.
    Some(digits.rchunks(2).rev().map(|pair| pair.iter().fold(0, |byte, d| byte << 4 | d)).collect())
}

/// A binary value in hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    format!("0x{}", HEXLOWER.encode(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_are_read_with_or_without_their_last_nul() {
        assert_eq!(parse(b"A=1\0B=\0\0\0"), Some(vec![("A", "1"), ("B", "")]));
        assert_eq!(parse(b"A=0bAA=="), Some(vec![("A", "0bAA==")]));
        for bad in [&b"A\0"[..], b"=1\0", b"A=1\0A=1\0", b"A=\xff\0"] {
            assert_eq!(parse(bad), None);
        }
        assert_eq!(parse((0..=MAX_PAIRS).map(|n| format!("{n}=\0")).collect::<String>().as_bytes()), None);
    }

    #[test]
    fn values_have_all_their_forms() {
        assert_eq!(["512", "0X200", "x", "é0", ""].map(number), [Some(512), Some(512), None, None, None]);
        assert_eq!(binary("0x1fF"), Some(vec![1, 255]));
        assert_eq!(binary("0BAf8="), Some(vec![1, 255]));
        assert_eq!((binary("0xg"), binary("01ff")), (None, None));
        assert_eq!(hex(&[1, 255]), "0x01ff");
    }
}
