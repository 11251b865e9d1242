//! Keyring files: `[client.admin]`, `key = ...`, `caps mon = "..."` (`src/auth/KeyRing.cc` of stock).
//!
//! What `ceph-authtool` writes parses here, and the other way round.

use crate::crypto::{CryptoKey, KeyType};
use crate::env::Env;
use crate::keyserver::EntityAuth;
use crate::proto::{AuthCapsInfo, AuthName};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fmt;
use thiserror::Error;
use types::conf::{self, ConfError, Statement};

/// Text that is no keyring. Names the line only: the line may hold a key.
#[derive(Debug, Error, Clone, PartialEq, Eq)]
#[error("keyring line {line}: {what}")]
pub struct KeyringError {
    /// Line number from 1.
    pub line: usize,
    /// What is wrong with it.
    pub what: &'static str,
}

impl From<ConfError> for KeyringError {
    fn from(e: ConfError) -> KeyringError {
        KeyringError { line: e.line, what: e.what }
    }
}

/// Principals with keys and caps, as a file holds them.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Keyring {
    /// By name, in stock's order (type, then id).
    pub entries: BTreeMap<AuthName, EntityAuth>,
}

impl Keyring {
    /// One new principal with a fresh key.
    pub fn generate(name: AuthName, kind: KeyType, caps: &[(&str, &str)], env: &dyn Env) -> Keyring {
        let auth = EntityAuth::new(CryptoKey::generate(kind, env), caps);
        Keyring { entries: BTreeMap::from([(name, auth)]) }
    }

    /// A principal.
    pub fn get(&self, name: &AuthName) -> Option<&EntityAuth> {
        self.entries.get(name)
    }

    /// From a file's content: text, or the binary form of early releases (`keyring.bin`).
    pub fn from_bytes(content: &[u8]) -> Result<Keyring, KeyringError> {
        if let [1, encoded @ ..] = content
            && let Ok(entries) = denc::from_bytes(&Bytes::copy_from_slice(encoded))
        {
            return Ok(Keyring { entries });
        }
        Keyring::parse(conf::decode_utf8(content)?)
    }

    /// From text. As in stock, a section `[global]` is skipped.
    pub fn parse(text: &str) -> Result<Keyring, KeyringError> {
        let mut ring = Keyring::default();
        let mut current = None;
        let mut in_global = false;

        // The last of equal fields counts, so an earlier one may be malformed.
        let mut fields = BTreeMap::new();
        for (line, statement) in conf::statements(text)? {
            let err = |what| KeyringError { line, what };
            match statement {
                Statement::Section(name) => {
                    in_global = name == "global";
                    if !in_global {
                        let name = AuthName::parse(&name).ok_or(err("section is no entity name"))?;
                        ring.entries.entry(name.clone()).or_default();
                        current = Some(name);
                    }
                }
                Statement::Assignment(..) if in_global => {}
                Statement::Assignment(field, value) => {
                    let name = current.clone().ok_or(err("assignment outside of a section"))?;
                    fields.insert((name, field), (line, value));
                }
            }
        }

        for ((name, field), (line, value)) in fields {
            let auth = ring.entries.entry(name).or_default();
            set_field(auth, &field, &value).map_err(|what| KeyringError { line, what })?;
        }

        Ok(ring)
    }
}

fn set_field(auth: &mut EntityAuth, field: &str, value: &str) -> Result<(), &'static str> {
    let key = || CryptoKey::from_base64(value).map_err(|_| "malformed key");
    match (field, field.strip_prefix("caps_")) {
        ("key", _) => auth.key = key()?,
        ("pending_key", _) => auth.pending_key = key()?,
        ("auid", _) => {}
        (_, Some(service)) => {
            auth.caps.insert(service.replace('_', " "), AuthCapsInfo::from_text(value).caps);
        }
        _ => return Err("unknown field"),
    }

    Ok(())
}

impl fmt::Display for Keyring {
    /// The file's text. The one place where keys are printed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, auth) in &self.entries {
            writeln!(f, "[{name}]")?;
            writeln!(f, "\tkey = {}", auth.key.to_base64())?;
            if !auth.pending_key.is_empty() {
                writeln!(f, "\tpending key = {}", auth.pending_key.to_base64())?;
            }
            for service in auth.caps.keys() {
                let caps = auth.caps_text(service).unwrap_or_default();
                writeln!(f, "\tcaps {service} = \"{}\"", caps.replace('\\', "\\\\").replace('"', "\\\""))?;
            }
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::testing::TestEnv;

    #[test]
    fn reads_what_authtool_writes_and_writes_it_back() {
        let text = "[client.admin]\n\tkey = AQDFNHRgiR3ENRAAxoYCw8frWxZlyZysFK4PSg==\n\
                    \tcaps mds = \"allow *\"\n\tcaps mon = \"allow command \\\"x y\\\"\"\n";
        let ring = Keyring::parse(text).unwrap();
        let auth = ring.get(&AuthName::parse("client.admin").unwrap()).unwrap();
        assert_eq!(auth.caps_text("mon").unwrap(), "allow command \"x y\"");
        assert_eq!(ring.to_string(), text);
    }

    #[test]
    fn comments_spaces_underscores_and_several_sections_are_understood() {
        let text = "# c\n[ mon. ]\n key=AQDFNHRgiR3ENRAAxoYCw8frWxZlyZysFK4PSg== ; c\n caps_mon = allow *\n[osd.3]\n";
        let ring = Keyring::parse(text).unwrap();
        assert_eq!(ring.entries.len(), 2);
        assert_eq!(ring.get(&AuthName::parse("mon.").unwrap()).unwrap().caps_text("mon").unwrap(), "allow *");
    }

    #[test]
    fn each_form_that_stock_reads_gives_the_same_entry() {
        let plain =
            "[client.a]\nkey = AQDFNHRgiR3ENRAAxoYCw8frWxZlyZysFK4PSg==\ncaps mon = 'allow command \"x\"'\n";
        let ring = Keyring::parse(plain).unwrap();
        for text in [
            plain.replace('\n', "\r"),
            plain.replace('\n', "\r\n"),
            plain.replace('\'', ""),
            plain.replace("xoYC", "xo\\\nYC"),
            plain.replace("Sg==", "Sh==%"),
            plain.replace("key =", "key = old\nkey ="),
            format!("[global]\nfsid = 1\n{plain}"),
            format!("\u{feff}{plain}"),
        ] {
            assert_eq!(Keyring::from_bytes(text.as_bytes()).as_ref(), Ok(&ring), "{text:?}");
        }

        let binary = [&[1][..], &denc::to_bytes(&ring.entries, denc::Features::default())[..]].concat();
        assert_eq!(Keyring::from_bytes(&binary), Ok(ring));
    }

    #[test]
    fn nonsense_is_refused_without_showing_it() {
        for (text, line) in [
            ("key = x", 1),
            ("[client.a]\nkey = secret!", 2),
            ("[nobody]", 1),
            ("[client.a]\nxyz", 2),
            ("[a", 1),
        ] {
            let e = Keyring::parse(text).unwrap_err();
            assert_eq!(e.line, line);
            assert!(!e.to_string().contains("secret"));
        }
    }

    #[test]
    fn a_generated_keyring_round_trips() {
        let env = TestEnv::new(3);
        for kind in [KeyType::Aes, KeyType::Aes256k] {
            let name = AuthName::parse("client.x").unwrap();
            let ring = Keyring::generate(name, kind, &[("osd", "allow rwx pool=a")], &env);
            assert_eq!(Keyring::parse(&ring.to_string()).unwrap(), ring);
        }
    }
}
