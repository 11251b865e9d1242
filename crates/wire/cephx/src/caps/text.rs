//! The tokens that all four grammars share: letters, strings and networks, how they are read from a text, and
//! how they are written.

use core::net::IpAddr;
use std::fmt;
use thiserror::Error;
use types::EntityAddr;

/// Text that is no capability.
#[derive(Debug, Error, Clone, PartialEq, Eq)]
#[error("{what} capability parse failed, stopped at '{rest}' of '{text}'")]
pub struct CapError {
    /// Which grammar (`mon`, `osd`, `mgr`, `mds`).
    pub what: &'static str,
    /// What could not be read.
    pub rest: String,
    /// The whole text.
    pub text: String,
}

/// Read.
pub const R: u8 = 1 << 1;
/// Write.
pub const W: u8 = 1 << 2;
/// Execute.
pub const X: u8 = 1 << 3;
/// `*`: also what no letter names.
pub const ANY: u8 = 0xff;

/// A position in text, with spirit-like matchers. A matcher that fails leaves the position alone.
#[derive(Clone, Debug)]
pub(super) struct Cursor<'a> {
    text: &'a str,
    pos: usize,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Cursor { text, pos: 0 }
    }

    pub(super) fn rest(&self) -> &'a str {
        &self.text[self.pos..]
    }

    pub(super) fn at_end(&self) -> bool {
        self.rest().is_empty()
    }

    /// Runs `f`; rewinds when it answers `None`.
    pub(super) fn attempt<T>(&mut self, f: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let start = self.pos;
        let r = f(self);
        if r.is_none() {
            self.pos = start;
        }
        r
    }

    pub(super) fn lit(&mut self, s: &str) -> Option<()> {
        self.rest().starts_with(s).then(|| self.pos += s.len())
    }

    pub(super) fn take_while(&mut self, f: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let n = rest.find(|c| !f(c)).unwrap_or(rest.len());
        self.pos += n;
        &rest[..n]
    }

    /// One or more whitespace characters.
    pub(super) fn spaces(&mut self) -> Option<()> {
        (!self.take_while(|c| c.is_ascii_whitespace() || c == '\x0b').is_empty()).then_some(())
    }

    /// Whitespace, `word`, then `=` or whitespace.
    pub(super) fn keyword(&mut self, word: &str) -> Option<()> {
        self.attempt(|c| {
            c.spaces()?;
            c.lit(word)?;
            c.eq_or_spaces()
        })
    }

    pub(super) fn eq_or_spaces(&mut self) -> Option<()> {
        self.lit("=").or_else(|| self.spaces())
    }

    fn quoted(&mut self, quote: char, may_be_empty: bool) -> Option<&'a str> {
        self.attempt(|c| {
            let q = &quote.to_string();
            c.lit(q)?;
            let s = c.take_while(|x| x != quote);
            c.lit(q)?;
            (may_be_empty || !s.is_empty()).then_some(s)
        })
    }

    fn word(&mut self) -> Option<&'a str> {
        let s = self.take_while(|c| c.is_ascii_alphanumeric() || "_./-".contains(c));
        (!s.is_empty()).then_some(s)
    }

    /// A quoted string or a word of letters, digits and `_./-`.
    pub(super) fn string(&mut self) -> Option<String> {
        let s = self.quoted('"', false).or_else(|| self.quoted('\'', false)).or_else(|| self.word())?;
        Some(s.to_owned())
    }

    /// As [`Cursor::string`], where quotes may hold nothing.
    pub(super) fn empty_string(&mut self) -> Option<String> {
        let s = self.quoted('"', true).or_else(|| self.quoted('\'', true)).or_else(|| self.word())?;
        Some(s.to_owned())
    }

    pub(super) fn number(&mut self) -> Option<u32> {
        self.attempt(|c| c.take_while(|x| x.is_ascii_digit()).parse().ok())
    }

    /// `-(spaces "network" spaces network_str)`.
    pub(super) fn network(&mut self) -> Option<Network> {
        self.attempt(|c| {
            c.spaces()?;
            c.lit("network")?;
            c.spaces()?;
            let s = c.take_while(|x| x.is_ascii_hexdigit() || "/.:][".contains(x));
            (!s.is_empty()).then(|| Network::new(s))
        })
    }

    /// `* | all | [r][w][x]`, at least one.
    pub(super) fn rwx(&mut self) -> Option<u8> {
        if self.lit("*").or_else(|| self.lit("all")).is_some() {
            return Some(ANY);
        }

        let mut v = 0;
        for (s, bit) in [("r", R), ("w", W), ("x", X)] {
            if self.lit(s).is_some() {
                v |= bit;
            }
        }

        (v != 0).then_some(v)
    }

    /// `grant % (*' ' (';' | ',') *' ')`, to the end.
    pub(super) fn list<T>(
        mut self,
        what: &'static str,
        mut grant: impl FnMut(&mut Self) -> Option<T>,
    ) -> Result<Vec<T>, CapError> {
        let mut out = Vec::new();
        let mut stopped = self.clone();
        if let Some(g) = self.attempt(&mut grant) {
            out.push(g);
            stopped = self.clone();
            while let Some(g) = self.attempt(|c| {
                c.take_while(|x| x == ' ');
                c.lit(";").or_else(|| c.lit(","))?;
                c.take_while(|x| x == ' ');
                grant(c)
            }) {
                out.push(g);
                stopped = self.clone();
            }
        }

        if out.is_empty() || !stopped.at_end() {
            return Err(CapError { what, rest: stopped.rest().to_owned(), text: self.text.to_owned() });
        }

        Ok(out)
    }
}

/// `network 10.0.0.0/8` of a grant. One that does not parse matches no address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    text: String,
    parsed: Option<(IpAddr, u8)>,
}

impl Network {
    fn new(text: &str) -> Network {
        let parsed = text.split_once('/').and_then(|(ip, len)| {
            let ip: IpAddr = ip.parse().ok()?;
            let len: u8 = len.parse().ok()?;
            (len <= if ip.is_ipv4() { 32 } else { 128 }).then_some((ip, len))
        });
        Network { text: text.to_owned(), parsed }
    }

    /// True when the peer's address lies in it.
    pub fn contains(&self, addr: &EntityAddr) -> bool {
        let (Some((net, len)), Some(sock)) = (self.parsed, addr.sock) else { return false };
        let bits = |ip: IpAddr| match ip {
            IpAddr::V4(a) => (u128::from(a.to_bits()) << 96, 4),
            IpAddr::V6(a) => (a.to_bits(), 6),
        };
        let (a, fa) = bits(net);
        let (b, fb) = bits(sock.ip());
        let mask = if len == 0 { 0 } else { u128::MAX << (128 - u32::from(len)) };
        fa == fb && a & mask == b & mask
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " network {}", self.text)
    }
}

/// True when a grant's network (or its absence) admits the address.
pub(super) fn admits(network: &Option<Network>, addr: &EntityAddr) -> bool {
    network.as_ref().is_none_or(|n| n.contains(addr))
}

/// A string as it can be read back.
pub(super) fn quote(s: &str) -> String {
    if !s.is_empty() && s.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_') {
        return s.to_owned();
    }
    if s.contains('"') { format!("'{s}'") } else { format!("\"{s}\"") }
}

pub(super) fn fmt_rwx(v: u8) -> String {
    if v == ANY {
        return "*".into();
    }
    [(R, 'r'), (W, 'w'), (X, 'x')].into_iter().filter(|(b, _)| v & b != 0).map(|(_, c)| c).collect()
}

pub(super) fn fmt_list<T: fmt::Display>(f: &mut fmt::Formatter<'_>, grants: &[T]) -> fmt::Result {
    for (i, g) in grants.iter().enumerate() {
        write!(f, "{}{g}", if i > 0 { ", " } else { "" })?;
    }
    Ok(())
}
