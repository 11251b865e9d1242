//! Arguments and paths of any bytes, carried through parsers that take text.
//!
//! A byte that is no part of a UTF-8 sequence becomes NUL and the character with the byte's number. No
//! argument, variable or C string holds NUL, so two different ones never become the same text, and valid
//! UTF-8 stays as it is. A path that is used without [`to_path`] opens no file at all, rather than another.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;
use thiserror::Error;

const MARK: char = '\0';

/// An argument that must be text, and is not.
#[derive(Debug, Error, Clone, PartialEq, Eq)]
#[error("'{0}' is not valid UTF-8")]
pub struct NotUtf8(String);

/// Escapes bytes.
pub fn from_bytes(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(&chunk.valid().replace(MARK, "\0\0"));
        text.extend(chunk.invalid().iter().flat_map(|byte| [MARK, char::from(*byte)]));
    }
    text
}

/// Escapes an argument or a path.
pub fn from_os(arg: impl AsRef<OsStr>) -> String {
    from_bytes(arg.as_ref().as_bytes())
}

/// An environment variable, escaped.
pub fn env(name: &str) -> Option<String> {
    std::env::var_os(name).map(from_os)
}

/// Splits escaped text into pieces of plain text, each with the escaped byte that follows it.
fn pieces(mut text: &str) -> impl Iterator<Item = (&str, Option<u8>)> {
    std::iter::from_fn(move || {
        if text.is_empty() {
            return None;
        }
        let Some((plain, rest)) = text.split_once(MARK) else {
            return Some((std::mem::take(&mut text), None));
        };

        let escaped = rest.chars().next().and_then(|c| Some((u8::try_from(c).ok()?, c.len_utf8())));
        let (byte, length) = escaped.unwrap_or_default();
        text = &rest[length..];
        Some((plain, Some(byte)))
    })
}

/// The bytes that escaped text stands for.
pub fn to_bytes(text: &str) -> Vec<u8> {
    pieces(text).flat_map(|(plain, byte)| plain.bytes().chain(byte)).collect()
}

/// The path that escaped text stands for.
pub fn to_path(text: &str) -> PathBuf {
    OsString::from_vec(to_bytes(text)).into()
}

/// For messages: escaped bytes are shown as `\xfc`.
pub fn display(text: &str) -> String {
    let shown = |byte: Option<u8>| byte.map(|b| format!("\\x{b:02x}")).unwrap_or_default();
    pieces(text).map(|(plain, byte)| plain.to_owned() + &shown(byte)).collect()
}

/// The text itself, if nothing in it is escaped.
pub fn require_utf8(text: &str) -> Result<&str, NotUtf8> {
    if text.contains(MARK) { Err(NotUtf8(display(text))) } else { Ok(text) }
}

/// The words of a variable such as `CEPH_ARGS`, escaped.
pub fn env_words(name: &str) -> Vec<String> {
    // Unicode's white space has characters that stand for escaped bytes here.
    env(name).unwrap_or_default().split_ascii_whitespace().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_and_other_bytes_are_shown_and_refused_as_text() {
        assert_eq!(require_utf8(&from_bytes("Müller".as_bytes())), Ok("Müller"));
        let error = require_utf8(&from_bytes(b"M\xfcller")).unwrap_err();
        assert_eq!(error.to_string(), r"'M\xfcller' is not valid UTF-8");
    }

    proptest::proptest! {
        #[test]
        fn any_bytes_come_back(bytes: Vec<u8>) {
            assert_eq!(to_bytes(&from_bytes(&bytes)), bytes);
        }
    }
}
