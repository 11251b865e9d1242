//! The syntax of `qm.conf`: lines of `key: value`, values of `option=value,...`, comments, and sections.

use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;

/// The keys of a file, or the options of one key. Each can be taken once, and [`Fields::finish`] names those
/// that nobody took.
#[derive(Default)]
pub struct Fields {
    /// The key that has these options. A file has none.
    owner: Option<String>,
    values: BTreeMap<String, String>,
}

impl Fields {
    /// Splits a value such as `ceph:vm-1-disk-0,size=8G`. A part without a name is the option `unnamed`.
    fn of_key(key: &str, value: &str, unnamed: &str) -> Result<Fields, String> {
        let mut values = BTreeMap::new();
        for part in value.split(',').filter(|part| !part.trim().is_empty()) {
            let (option, value) = part.split_once('=').unwrap_or((unnamed, part));
            if values.insert(option.trim().to_owned(), value.trim().to_owned()).is_some() {
                return Err(format!("{key} has {} twice", option.trim()));
            }
        }

        Ok(Fields { owner: Some(key.to_owned()), values })
    }

    fn name(&self, key: &str) -> String {
        self.owner.as_ref().map_or_else(|| key.to_owned(), |owner| format!("{key} of {owner}"))
    }

    /// The keys that are one of these stems and a number, such as `scsi2`, by stem and then by number.
    pub fn numbered(&self, stems: &[&str]) -> Vec<String> {
        let mut keys = Vec::from_iter(self.values.keys().filter(|key| stems.contains(&stem(key))));
        keys.sort_by_key(|key| (stem(key), key.len()));
        keys.into_iter().cloned().collect()
    }

    /// The first key whose value fits.
    pub fn find(&self, fits: impl Fn(&str) -> bool) -> Option<String> {
        self.values.iter().find(|(_, value)| fits(value)).map(|(key, _)| key.clone())
    }

    pub fn take(&mut self, key: &str) -> Option<String> {
        self.values.remove(key)
    }

    /// The options of a key. An absent key has none.
    pub fn options(&mut self, key: &str, unnamed: &str) -> Result<Fields, String> {
        Fields::of_key(key, &self.take(key).unwrap_or_default(), unnamed)
    }

    pub fn flag(&mut self, key: &str) -> Result<Option<bool>, String> {
        let Some(text) = self.take(key) else { return Ok(None) };
        match text.to_lowercase().as_str() {
            "1" | "on" | "yes" | "true" => Ok(Some(true)),
            "0" | "off" | "no" | "false" => Ok(Some(false)),
            _ => Err(format!("{} is `{text}`, not 0 or 1", self.name(key))),
        }
    }

    /// A flag that is off unless it is given.
    pub fn is_set(&mut self, key: &str) -> Result<bool, String> {
        Ok(self.flag(key)? == Some(true))
    }

    pub fn number(&mut self, key: &str) -> Result<Option<u32>, String> {
        let Some(text) = self.take(key) else { return Ok(None) };
        text.parse().map(Some).map_err(|_| format!("{} is `{text}`, which is no number", self.name(key)))
    }

    /// Bytes, from a number with an optional unit, such as `2252M`.
    pub fn size(&mut self, key: &str) -> Result<Option<u64>, String> {
        let Some(text) = self.take(key) else { return Ok(None) };
        let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let shift = match &text[digits.len()..] {
            "" => Some(0),
            "K" | "KB" | "KiB" => Some(10),
            "M" | "MB" | "MiB" => Some(20),
            "G" | "GB" | "GiB" => Some(30),
            "T" | "TB" | "TiB" => Some(40),
            _ => None,
        };

        let number = digits.parse::<f64>().ok().filter(|number| *number >= 0.0);
        match number.zip(shift) {
            Some((number, shift)) => Ok(Some((number * (1u64 << shift) as f64) as u64)),
            None => Err(format!("{} is `{text}`, which is no size", self.name(key))),
        }
    }

    /// Adds a note for each field that was not taken, unless it is harmless. Spaces separate the harmless
    /// ones. With `=value` a field is harmless only while it has that value.
    pub fn finish(self, harmless: &[&str], notes: &mut Vec<String>) {
        for (key, value) in &self.values {
            let mut entries = harmless.iter().flat_map(|group| group.split_whitespace());
            if entries.any(|entry| entry == key || entry == format!("{key}={value}")) {
                continue;
            }
            notes.push(match &self.owner {
                Some(owner) => format!("Its {owner} comes without {key}."),
                None => format!("It comes without {key}."),
            });
        }
    }
}

/// A key without its number.
pub fn stem(key: &str) -> &str {
    key.trim_end_matches(|c: char| c.is_ascii_digit())
}

/// A guest's present state.
pub struct File {
    pub keys: Fields,
    /// From the comments, or from the key `description`, as `qm config` prints it.
    pub description: String,
    /// About its other sections.
    pub notes: Vec<String>,
}

/// The note about a section, if leaving it out loses something.
fn section_note(name: &str) -> Option<String> {
    match name.to_lowercase().as_str() {
        "pending" => Some("Its pending changes do not come. Apply them first, or make them here.".to_owned()),
        // Proxmox remembers there what is on the cloud-init drive, and which images a backup must clean up.
        "special:cloudinit" | "special:fleecing" => None,
        other if other.contains(':') => Some(format!("It comes without its section [{name}].")),
        _ => Some(format!("Its snapshot {name} does not come. RBD keeps it in the disks' images.")),
    }
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

impl File {
    pub fn parse(text: &str) -> Result<File, String> {
        let is_key = |key: &str| {
            key.starts_with(|c: char| c.is_ascii_lowercase())
                && key.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"_-".contains(&b))
        };

        let mut keys = Fields::default();
        let mut description = Vec::new();
        let mut notes = Vec::new();
        let mut is_in_section = false;
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                is_in_section = true;
                notes.extend(section_note(name));
            } else if is_in_section || line.is_empty() {
                continue;
            } else if let Some(comment) = line.strip_prefix('#') {
                description.push(decode(comment));
            } else {
                let Some((key, value)) = line.split_once(':').filter(|(key, _)| is_key(key)) else {
                    return Err(format!("line {number} is not `key: value`"));
                };
                if keys.values.insert(key.to_owned(), value.trim().to_owned()).is_some() {
                    return Err(format!("line {number}: {key} is there twice"));
                }
            }
        }

        description.extend(keys.take("description").map(|text| decode(&text).trim_end().to_owned()));
        Ok(File { keys, description: description.join("\n"), notes })
    }
}
