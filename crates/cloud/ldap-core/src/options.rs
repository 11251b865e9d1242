//! [`Options`]: the section `[ldap]` of a domain's configuration, as text.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

pub const PASSWORD: &str = "password";
pub const PASSWORD_FILE: &str = "password_file";
pub const CA_FILE: &str = "tls_cacertfile";
/// The text of [`CA_FILE`]. The cloud stores that, so that new and restored members need no file.
pub(crate) const CA: &str = "tls_cacert";
pub(crate) const COMPATIBLE_IDS: &str = "backward_compatible_ids";

/// No message has the password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionsError {
    #[error("line {0} is no section, comment or `option = value`")]
    Syntax(usize),
    #[error("line {line}: {option} is set twice")]
    Twice { line: usize, option: String },
    #[error("it has no section [ldap] with options")]
    Empty,
    #[error("{0:.64} is no option of [ldap]")]
    Unknown(String),
    #[error("{option}: {cause}")]
    Wrong { option: String, cause: String },
}

pub(crate) fn wrong(option: &str, cause: impl Into<String>) -> OptionsError {
    OptionsError::Wrong { option: option.to_owned(), cause: cause.into() }
}

/// Values by option.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Options(pub BTreeMap<String, String>);

impl fmt::Debug for Options {
    /// Without the values, one of which is the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

fn unquoted(value: &str) -> &str {
    let within = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    within('"').or_else(|| within('\'')).unwrap_or(value)
}

/// oslo.config's `$$` is one dollar sign. Of its references to other options, only `$suffix` is of use here.
fn expanded(value: &str, suffix: Option<&str>) -> String {
    let expand = |part: &str| match suffix {
        Some(suffix) => part.replace("${suffix}", suffix).replace("$suffix", suffix),
        None => part.to_owned(),
    };
    Vec::from_iter(value.split("$$").map(expand)).join("$")
}

impl Options {
    /// Reads a file of Keystone's, in which `#`, `;` and `\` within a value are plain text. Also returns the
    /// options of other sections, as `[section] option`: they have no effect.
    pub fn parse(text: &str) -> Result<(Options, Vec<String>), OptionsError> {
        let mut values = BTreeMap::new();
        let mut unused = Vec::new();
        let mut section = "DEFAULT".to_owned();

        let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        for (line, statement) in (1..).zip(text.split(['\n', '\r']).map(str::trim)) {
            if statement.is_empty() || statement.starts_with(['#', ';']) {
                continue;
            }
            if let Some(name) = statement.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                section = name.trim().to_lowercase();
                continue;
            }

            let (option, value) = statement.split_once(['=', ':']).ok_or(OptionsError::Syntax(line))?;
            let option = option.trim().to_lowercase();
            let value = unquoted(value.trim());
            if option.is_empty() || !option.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_') {
                return Err(OptionsError::Syntax(line));
            }

            match (section.as_str(), option.as_str()) {
                ("ldap", _) | ("identity_mapping", COMPATIBLE_IDS) => {
                    if values.insert(option.clone(), value).is_some_and(|earlier| earlier != value) {
                        return Err(OptionsError::Twice { line, option });
                    }
                }
                ("identity", "driver") if value.contains("ldap") => {}
                _ => unused.push(format!("[{section}] {option}")),
            }
        }

        if values.is_empty() {
            return Err(OptionsError::Empty);
        }

        let suffix = values.get("suffix").copied();
        let values = values.into_iter().map(|(option, value)| (option, expanded(value, suffix)));
        Ok((Options(values.collect()), unused))
    }

    /// As a file that [`Options::parse`] reads back. No value may have a line break.
    pub fn to_file(&self) -> String {
        let line =
            |(option, value): (&String, &String)| format!("{option} = \"{}\"\n", value.replace('$', "$$"));
        format!("[ldap]\n{}", String::from_iter(self.0.iter().map(line)))
    }

    /// The files that it names.
    pub fn files(&self) -> impl Iterator<Item = &String> {
        [PASSWORD_FILE, CA_FILE]
            .into_iter()
            .filter_map(|option| self.0.get(option))
            .filter(|name| !name.is_empty())
    }

    /// Replaces the names of files by their texts, which `read` returns.
    pub fn with_files(
        mut self,
        read: impl Fn(&str) -> Result<String, String>,
    ) -> Result<Options, OptionsError> {
        for (option, target) in [(PASSWORD_FILE, PASSWORD), (CA_FILE, CA)] {
            let Some(name) = self.0.remove(option).filter(|name| !name.is_empty()) else { continue };
            let text = read(&name).map_err(|cause| wrong(option, format!("cannot read {name}: {cause}")))?;
            let text = text.trim_start_matches('\u{feff}').trim();

            if option == PASSWORD_FILE && (text.is_empty() || text.contains(['\n', '\r'])) {
                return Err(wrong(option, format!("{name} is not one line of text")));
            }
            if option == CA_FILE && !text.contains("-----BEGIN CERTIFICATE-----") {
                let cause =
                    format!("{name} has no certificate in PEM; `openssl x509 -inform der` converts a .cer");
                return Err(wrong(option, cause));
            }
            if self.0.insert(target.to_owned(), text.to_owned()).is_some_and(|other| !other.is_empty()) {
                return Err(wrong(option, format!("{target} is set, too")));
            }
        }

        Ok(self)
    }
}
