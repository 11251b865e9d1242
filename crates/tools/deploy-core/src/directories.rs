//! [`Directories`]: `[ldap.DOMAIN]` of the file, each with Keystone's options.

use ldap_core::{CA_FILE, DEFAULT_DOMAIN, Options, PASSWORD, PASSWORD_FILE, Settings};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;

/// The options of each domain, by its name. The files that they name lie in the working folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Directories(pub BTreeMap<String, Options>);

fn text(value: toml::Value) -> Option<String> {
    match value {
        toml::Value::String(text) => Some(text),
        toml::Value::Integer(number) => Some(number.to_string()),
        toml::Value::Float(number) => Some(number.to_string()),
        toml::Value::Boolean(flag) => Some(flag.to_string()),
        toml::Value::Array(items) => Some(items.into_iter().map(text).collect::<Option<Vec<_>>>()?.join(",")),
        toml::Value::Datetime(_) | toml::Value::Table(_) => None,
    }
}

fn options(domain: &str, table: toml::Value) -> Result<Options, String> {
    let toml::Value::Table(table) = table else {
        return Err("it is no table; options go below [ldap.DOMAIN], with the name of their domain".into());
    };

    let mut options = Options::default();
    for (key, value) in table {
        let line = text(value).filter(|text| !text.contains(char::is_control));
        let line = line.ok_or_else(|| format!("{key} is not one line of text, a number, true or false"))?;
        options.0.insert(key, line);
    }

    if options.0.contains_key(PASSWORD) {
        return Err(format!("put the password into a file of the working folder, and set {PASSWORD_FILE}"));
    }
    if let Some(file) = options.files().find(|file| file.starts_with('.') || file.contains('/')) {
        return Err(format!("{file:?} is no file of this folder"));
    }

    // The files are read later.
    let mut trial = options.clone();
    trial.0.remove(CA_FILE);
    if let Some(file) = trial.0.remove(PASSWORD_FILE) {
        trial.0.insert(PASSWORD.to_owned(), file);
    }
    let id = if domain == "Default" { DEFAULT_DOMAIN } else { "another" };
    Settings::parse(&trial, id).map_err(|e| e.to_string())?;
    Ok(options)
}

/// Reads the file's table.
pub(crate) fn read<'de, D: Deserializer<'de>>(from: D) -> Result<Directories, D::Error> {
    let one = |(domain, table): (String, toml::Value)| match options(&domain, table) {
        Ok(options) => Ok((domain, options)),
        Err(cause) => Err(D::Error::custom(format!("[ldap.{domain}]: {cause}"))),
    };
    toml::Table::deserialize(from)?.into_iter().map(one).collect::<Result<_, _>>().map(Directories)
}

impl Directories {
    pub fn files(&self) -> Vec<String> {
        self.0.values().flat_map(Options::files).cloned().collect()
    }

    /// Finds the errors in those files, of which `texts` has each.
    pub fn check_files(&self, texts: &BTreeMap<String, String>) -> Result<(), String> {
        for (domain, options) in &self.0 {
            let read = |name: &str| texts.get(name).cloned().ok_or_else(|| "it is missing".to_owned());
            options.clone().with_files(read).map_err(|e| format!("[ldap.{domain}]: {e}"))?;
        }
        Ok(())
    }
}
