//! [`Described`]: the steward's tables of `cluster.toml`.
//!
//! They hold no secret. A field `X_file` names a file of the working folder, whose text is the field `X`.

use crate::acme::{Acme, Challenge};
use crate::verification::Unverified;
use crate::{
    ClusterName, Damping, Entry, Gateway, Job, LOCAL_STORE, MANUAL, Schedule, StoreSettings, Target,
    check_name,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Its value lists the keys that the last file has set.
const OWNED: &str = crate::keys::DEPLOYED;
const FROM_FILES: [&str; 7] = ["password", "token", "webhook", "secret_key", "key", "eab_key", "ca"];
const ONLY_FROM_FILES: [&str; 5] = ["password", "token", "secret_key", "key", "eab_key"];
/// A key of `[acme]`. Its file goes to the stewards' hosts, and not to the monitors.
const DNS_HOOK_FILE: &str = "dns_hook_file";
/// The schedule that each cluster has, unless the file has one of this name.
const DEFAULT_SCHEDULE: &str = "records";

/// One entry, as the file has it.
pub type Fields = Map<String, Value>;
/// Entries by their names.
pub type Table = BTreeMap<String, Fields>;
type Read<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The tables, by their names in the file.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Described {
    pub notify: Table,
    pub stores: Table,
    pub schedules: BTreeMap<String, Schedule>,
    pub gateways: BTreeMap<String, Gateway>,
    pub damping: Option<Damping>,
    /// The cluster's.
    pub name: Option<String>,
    pub acme: Option<Fields>,
}

fn file_name<'a>(key: &str, value: &'a Value) -> Result<&'a str, String> {
    let is_plain = |file: &&str| !file.is_empty() && !file.starts_with('.') && !file.contains('/');
    value.as_str().filter(is_plain).ok_or(format!("{key} must name a file of this folder"))
}

fn resolve_acme(fields: &Fields, read: Read<'_>) -> Result<Acme, String> {
    let mut fields = fields.clone();
    let hook = fields.shift_remove(DNS_HOOK_FILE);
    if let Some(hook) = &hook {
        file_name(DNS_HOOK_FILE, hook)?;
        fields.entry("challenge").or_insert(json!(Challenge::Dns));
    }

    let acme: Acme = resolve(&fields, read)?;
    if hook.is_some() != (acme.challenge == Challenge::Dns) {
        return Err(format!("challenge = \"dns\" and {DNS_HOOK_FILE} need each other"));
    }
    acme.check().map(|()| acme)
}

fn resolve<T: Entry>(fields: &Map<String, Value>, read: Read<'_>) -> Result<T, String> {
    let mut fields = fields.clone();
    for name in FROM_FILES {
        let file = fields.shift_remove(&format!("{name}_file"));
        if fields.contains_key(name) && (file.is_some() || ONLY_FROM_FILES.contains(&name)) {
            return Err(format!(
                "put {name} into a file of the working folder, and name that as {name}_file"
            ));
        }

        let Some(file) = file else { continue };
        let file = file_name(&format!("{name}_file"), &file)?;
        let text = read(file).ok_or(format!("{file} is missing"))?;
        fields.insert(name.into(), text.trim_start_matches('\u{feff}').trim().into());
    }

    serde_json::from_value(fields.into()).map_err(|e| e.to_string())
}

fn add<T: Entry>(
    all: &mut BTreeMap<String, String>,
    name: &str,
    entry: Result<T, String>,
) -> Result<(), String> {
    let entry = check_name(name).and(entry).and_then(|entry| entry.check().map(|()| entry));
    all.insert(
        T::key(name),
        json!(entry.map_err(|why| format!("[{}.{name}]: {why}", T::TABLE))?).to_string(),
    );
    Ok(())
}

impl Described {
    /// Adds what a file need not say: each store's `key_file`, and the daily backup of the records.
    pub fn with_defaults(mut self) -> Described {
        self.schedules.entry(DEFAULT_SCHEDULE.into()).or_insert_with(|| Schedule {
            job: Job::Backup,
            when: "daily 03:00".parse().expect("a calendar"),
            timezone: None,
            store: Some(LOCAL_STORE.into()),
            select: vec![crate::Selector::Records],
            keep: schedule::Retention { daily: 7, weekly: 4, ..Default::default() },
        });

        if self.schedules.values().any(|schedule| schedule.store.as_deref() == Some(LOCAL_STORE)) {
            self.stores.entry(LOCAL_STORE.into()).or_default().entry("url").or_insert(LOCAL_STORE.into());
        }

        for (name, store) in &mut self.stores {
            store.entry("key_file").or_insert(format!("backup-{name}.key").into());
        }

        self
    }

    fn named(table: &Table, field: &str) -> Vec<String> {
        table
            .values()
            .filter_map(|entry| Some(entry.get(&format!("{field}_file"))?.as_str()?.to_owned()))
            .collect()
    }

    /// The files with the stores' keys. A missing one is made.
    pub fn key_files(&self) -> Vec<String> {
        Described::named(&self.stores, "key")
    }

    fn acme_file(&self, key: &str) -> Option<&str> {
        self.acme.as_ref()?.get(key)?.as_str()
    }

    /// The file with the hook for DNS challenges.
    pub fn dns_hook_file(&self) -> Option<&str> {
        self.acme_file(DNS_HOOK_FILE)
    }

    /// A text that passes the checks in place of a file's.
    fn stand_in(&self, file: &str) -> String {
        if Some(file) == self.acme_file("eab_key_file") {
            "AAAA".into()
        } else if Some(file) == self.acme_file("ca_file") {
            "BEGIN CERTIFICATE".into()
        } else {
            "https://localhost".into()
        }
    }

    /// The table `[acme]` without the texts of its files, if it is valid.
    pub fn acme_without_secrets(&self) -> Option<Acme> {
        resolve_acme(self.acme.as_ref()?, &|file| Some(self.stand_in(file))).ok()
    }

    /// All files that it names.
    pub fn files(&self) -> Vec<String> {
        let of = |table| FROM_FILES.into_iter().flat_map(move |field| Described::named(table, field));
        let of_acme =
            ["ca_file", "eab_key_file", DNS_HOOK_FILE].into_iter().filter_map(|key| self.acme_file(key));
        of(&self.notify).chain(of(&self.stores)).chain(of_acme.map(str::to_owned)).collect()
    }

    /// Its entries as the monitors keep them. `read` gives a file's text.
    pub fn entries(&self, read: Read<'_>) -> Result<BTreeMap<String, String>, String> {
        let mut all = BTreeMap::new();
        self.notify
            .iter()
            .try_for_each(|(name, entry)| add(&mut all, name, resolve::<Target>(entry, read)))?;
        for (name, fields) in &self.stores {
            let mut fields = fields.clone();
            let verify = fields.shift_remove("verify").unwrap_or(true.into());
            let store = resolve::<StoreSettings>(&fields, read);
            add(&mut all, name, store.clone())?;

            if !verify.as_bool().ok_or(format!("[stores.{name}]: verify is true or false"))? {
                add(&mut all, name, store.map(|store| Unverified { url: store.url }))?;
            }
        }

        for (name, schedule) in &self.schedules {
            if name == MANUAL {
                return Err(format!("[schedules.{name}]: that names the backups of `loligo backup create`"));
            }
            let missing = schedule.store.as_ref().filter(|store| !self.stores.contains_key(*store));
            add(
                &mut all,
                name,
                missing.map_or(Ok(schedule.clone()), |store| Err(format!("no store is named {store}"))),
            )?;
        }

        // A host's name may be no name of ours, and is only shown.
        all.extend(self.gateways.iter().map(|(name, entry)| (Gateway::key(name), json!(entry).to_string())));
        self.damping.iter().try_for_each(|damping| add(&mut all, Damping::NAME, Ok(*damping)))?;
        if let Some(fields) = &self.acme {
            let acme = resolve_acme(fields, read).map_err(|why| format!("[acme]: {why}"))?;
            all.insert(Acme::key(Acme::NAME), json!(acme).to_string());
        }
        if let Some(name) = self.name.clone() {
            check_name(&name).map_err(|why| format!("name: {why}"))?;
            add(&mut all, ClusterName::NAME, Ok(ClusterName { name }))?;
        }
        Ok(all)
    }

    /// Finds all errors that need no file.
    pub fn check(&self) -> Result<(), String> {
        for (name, store) in &self.stores {
            let url = store.get("url").and_then(Value::as_str).unwrap_or_default();
            crate::check_package_folder(url).map_err(|why| format!("[stores.{name}]: {why}"))?;
        }
        self.entries(&|file| Some(self.stand_in(file))).map(drop)
    }

    /// True if the last file has set this key, so that its next `apply` undoes a change of it.
    pub fn has_set(stored: &BTreeMap<String, String>, key: &str) -> bool {
        let owned = stored.get(OWNED).and_then(|list| serde_json::from_str::<Vec<String>>(list).ok());
        owned.is_some_and(|owned| owned.iter().any(|own| own == key))
    }

    /// The changes that make `stored` have these entries. What an earlier file has set goes; what a command
    /// has set stays.
    pub fn changes(
        stored: &BTreeMap<String, String>,
        mut entries: BTreeMap<String, String>,
    ) -> BTreeMap<String, Option<String>> {
        let before: Vec<String> =
            stored.get(OWNED).and_then(|list| serde_json::from_str(list).ok()).unwrap_or_default();
        let mut changes: BTreeMap<_, _> =
            before.into_iter().filter(|key| !entries.contains_key(key)).map(|key| (key, None)).collect();
        entries.insert(OWNED.into(), json!(Vec::from_iter(entries.keys())).to_string());
        changes.extend(entries.into_iter().map(|(key, value)| (key, Some(value))));
        changes.retain(|key, value| stored.get(key) != value.as_ref());
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    fn described(notify: Value) -> Described {
        Described { notify: serde_json::from_value(json!({"ops": notify})).unwrap(), ..Default::default() }
    }

    #[test]
    fn secrets_come_from_files_and_a_later_file_removes_only_its_own_entries() {
        let mail = json!({"mail": ["a@example.org"], "smtp": "smtps://m", "user": "u", "password_file": "p"});
        let file = described(mail).with_defaults();
        assert_eq!(file.files(), ["p", "backup-local.key"]);

        let mut stored = BTreeMap::from([(Target::key("chat"), r#"{"webhook": "https://c"}"#.to_owned())]);
        let mut apply = |file: &Described| {
            let entries = file.entries(&|name| Some(format!("\u{feff}in {name}\r\n"))).unwrap();
            let changes = Described::changes(&stored, entries);
            for (key, value) in changes.clone() {
                stored.remove(&key);
                stored.extend(value.map(|value| (key, value)));
            }
            (changes.len(), Settings::read(&stored))
        };

        let (_, settings) = apply(&file);
        assert_eq!(settings.notify["ops"].password.as_deref(), Some("in p"));
        assert!(settings.schedules.contains_key("records") && settings.refused.is_empty());
        assert_eq!(apply(&file).0, 0);
        assert!(apply(&Described::default()).1.notify.keys().eq(["chat"]));
    }

    #[test]
    fn the_file_names_the_cluster_and_switches_a_verification_off() {
        let store = |verify| json!({"url": "/mnt", "key_file": "k", "verify": verify});
        let stores = serde_json::from_value(json!({"a": store(false), "b": store(true)})).unwrap();
        let file = Described { stores, name: Some("berlin".into()), ..Described::default() };
        let settings = Settings::read(&file.entries(&|_| Some("key".into())).unwrap());

        assert_eq!(settings.name.as_deref(), Some("berlin"));
        assert!(settings.with_default_verification().schedules.keys().eq(["verify:b"]));
    }

    #[test]
    fn a_target_without_new_fields_is_stored_as_release_0_4_reads_it() {
        let entries = described(json!({"webhook": "https://c"})).entries(&|_| None).unwrap();
        let fields: Map<String, Value> = serde_json::from_str(&entries[&Target::key("ops")]).unwrap();
        assert!(fields.keys().eq(["mail", "smtp", "from", "user", "password", "webhook", "ca"]));
    }

    #[test]
    fn what_cannot_work_is_refused_with_its_table() {
        for (entry, reason) in [
            (json!({"webhook": "https://c", "password": "x"}), "password_file"),
            (json!({"webhook": "ftp://c"}), "https://HOST"),
            (json!({"webhook_file": "../x"}), "this folder"),
            (json!({"smtp": "smtp://m"}), "recipient"),
            (json!({"smtp": "smtp://m", "mail": ["a@b\r\nBcc: c@d"]}), "not one mail address"),
            (
                json!({"smtp": "smtp+plain://m", "mail": ["a@b"], "user": "u", "password_file": "p"}),
                "only by TLS",
            ),
            (json!({"smtp": "smtp://m/a/b", "mail": ["a@b"]}), "must be a host name"),
            (json!({"webhook": "https://c", "token": "x"}), "token_file"),
            (json!({"webhook": "http://c", "token_file": "t"}), "only by TLS"),
            (json!({"webhook": "https://c", "format": "irc"}), "google-chat"),
            (json!({"smtp": "smtp://m", "mail": ["a@b"], "format": "slack"}), "need a webhook"),
            (json!({"webhok": "https://c"}), "webhok"),
        ] {
            let why = described(entry).check().unwrap_err();
            assert!(why.starts_with("[notify.ops]") && why.contains(reason), "{why}");
        }
    }
}
