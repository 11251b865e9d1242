//! [`Settings`]: what the operator wants of the steward. Each entry is one key of the monitors' store.

use crate::acme::Acme;
use crate::fs_schedules::FsPath;
use crate::pause::Pause;
use crate::verification::{Unverified, Verification};
use crate::webhook::Format;
use crate::{Entry, Rate, Selector};
use core::net::SocketAddr;
use core::num::NonZeroU16;
use schedule::{Calendar, Retention, Span};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use url::Url;

/// The schedule of the backups that a command makes.
pub const MANUAL: &str = "manual";

/// The URL of a store that each steward has in its own folder.
pub const LOCAL_STORE: &str = "local";

/// The user of the package's stewards. It has the same number on each host, as a store on NFS needs it.
pub const PACKAGE_USER: &str = "ceph";

/// Of a store. Each needs memory for a chunk and its copies.
const CONNECTIONS_MAX: u16 = 256;

/// Refuses a store's folder that the package's unit hides from the steward, or shows for reading only.
pub fn check_package_folder(url: &str) -> Result<(), String> {
    const CLOSED: [&str; 9] = ["/boot", "/dev", "/efi", "/etc", "/home", "/root", "/tmp", "/usr", "/var/tmp"];

    let parts = url.split('/').enumerate().filter(|(n, part)| *n == 0 || !["", "."].contains(part));
    let path = String::from_iter(parts.map(|(_, part)| format!("{part}/")));
    match CLOSED.iter().find(|closed| path.starts_with(&format!("{closed}/"))) {
        Some(closed) => {
            Err(format!("the steward's unit cannot write below {closed}: take a folder in /srv or /mnt"))
        }
        None => Ok(()),
    }
}

/// Names become parts of keys, files and snapshots' names.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    match is_plain && (1..=32).contains(&name.len()) && !name.starts_with('-') {
        true => Ok(()),
        false => Err(format!("{name:?} is no name: use up to 32 letters, digits, dashes and underscores")),
    }
}

/// Who is notified: by mail, or by a webhook.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct Target {
    /// The recipients of mail.
    pub mail: Vec<String>,
    /// The mail server: `smtps://HOST`, `smtp://HOST` with STARTTLS, or `smtp+plain://HOST`. Each may have a
    /// port, and the name for the greeting as its path.
    pub smtp: Option<String>,
    /// The sender of mail. [default: the first recipient]
    pub from: Option<String>,
    /// The login at the server.
    pub user: Option<String>,
    /// That login's password.
    pub password: Option<String>,
    /// A URL that gets the alerts, or heartbeats.
    pub webhook: Option<String>,
    /// What the webhook is sent. See `docs/operate/notifications.md#services`. [default: by the URL]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
    /// A bearer token for the webhook, in place of a login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// The server's CA in PEM. [default: the system's CAs]
    pub ca: Option<String>,
}

impl Target {
    /// What its webhook is sent. `None` for mail.
    pub fn webhook_format(&self) -> Option<Format> {
        let url = Url::parse(self.webhook.as_ref()?).ok()?;
        Some(self.format.unwrap_or(Format::guess(&url)))
    }

    /// The names of those that get messages. A heartbeat gets none.
    pub fn recipients(targets: &BTreeMap<String, Target>) -> BTreeSet<String> {
        let recipients = targets.iter().filter(|(_, target)| target.format != Some(Format::Heartbeat));
        recipients.map(|(name, _)| name.clone()).collect()
    }

    /// The name for a mail server's greeting, if the URL has one. curl takes it from the path, too.
    pub fn hello_name(url: &Url) -> Option<&str> {
        Some(url.path().trim_matches('/')).filter(|name| !name.is_empty())
    }

    /// Its server. An error does not repeat the URL, which may be a secret.
    pub fn url(&self) -> Result<Url, String> {
        let (text, schemes) = match (&self.smtp, &self.webhook) {
            (Some(url), None) => (url, &["smtps", "smtp", "smtp+plain"][..]),
            (None, Some(url)) => (url, &["https", "http"][..]),
            _ => return Err("name either smtp or webhook".into()),
        };

        let url = Url::parse(text).ok().filter(|url| url.has_host() && schemes.contains(&url.scheme()));
        let url =
            url.ok_or_else(|| format!("its URL must begin with {}://HOST", schemes.join("://HOST or ")))?;
        if url.username().is_empty() { Ok(url) } else { Err("give the login as user and password".into()) }
    }
}

impl Entry for Target {
    const TABLE: &str = "notify";

    fn field_of_level_4(&self) -> Option<&'static str> {
        self.format.map(|_| "format").or(self.token.as_ref().map(|_| "token"))
    }

    fn check(&self) -> Result<(), String> {
        let url = self.url()?;
        let is_address = |address: &&String| {
            let is_plain =
                !address.contains(|c: char| c.is_whitespace() || c.is_control() || "<>,;".contains(c));
            is_plain
                && address.split_once('@').is_some_and(|(user, host)| !user.is_empty() && !host.is_empty())
        };

        if let Some(bad) = self.mail.iter().chain(&self.from).find(|address| !is_address(address)) {
            return Err(format!("{bad:?} is not one mail address"));
        }

        let is_host_name = |name: &str| name.bytes().all(|b| b.is_ascii_alphanumeric() || b".-".contains(&b));
        if self.smtp.is_some() && !Target::hello_name(&url).is_none_or(is_host_name) {
            return Err("the path of its URL is the name for the greeting, and must be a host name".into());
        }

        let is_word = |token: &String| !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        let refusal = match (self.smtp.is_some(), self.user.is_some()) {
            (true, _) if self.format.is_some() || self.token.is_some() => "format and token need a webhook",
            (_, true) if self.token.is_some() => "give either a token, or user and password",
            _ if !self.token.iter().all(is_word) => "a token is one word of ASCII characters",
            _ if self.token.is_some() && url.scheme() == "http" => "a token is sent only by TLS",
            (true, _) if self.mail.is_empty() => "mail needs a recipient",
            (false, _) if !self.mail.is_empty() || self.from.is_some() => "mail needs smtp",
            (_, has_user) if has_user != self.password.is_some() => "a login needs user and password",
            (_, true) if ["smtp+plain", "http"].contains(&url.scheme()) => "a password is sent only by TLS",
            _ => return Ok(()),
        };
        Err(refusal.into())
    }
}

/// Where backups go.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct StoreSettings {
    /// An absolute path, `s3:https://HOST/BUCKET[/PREFIX]`, or `local` for the folder of each steward.
    pub url: String,
    /// The key that encrypts the backups. `apply` makes its file if that is missing. [default:
    /// `backup-NAME.key`]
    pub key: String,
    /// The access key, for S3.
    pub access_key: Option<String>,
    /// The secret key, for S3.
    pub secret_key: Option<String>,
    /// The region, for S3. [default: `us-east-1`]
    pub region: Option<String>,
    /// The S3 server's CA in PEM. [default: the system's CAs]
    pub ca: Option<String>,
    /// Whether S3's requests go to `BUCKET.HOST`, and not to `HOST/BUCKET`.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub virtual_host: bool,
    /// The chunks of 4 MiB that one run or command has under way at a time, at most 256. [default: 16]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<NonZeroU16>,
    /// The bandwidth that one run or command may use towards the store. [default: no limit]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_limit: Option<Rate>,
    /// The bandwidth that one run or command may use from the store. [default: no limit]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub download_limit: Option<Rate>,
}

impl Entry for StoreSettings {
    const TABLE: &str = "stores";

    fn field_of_level_4(&self) -> Option<&'static str> {
        let fields = [
            ("virtual_host", self.virtual_host),
            ("connections", self.connections.is_some()),
            ("upload_limit", self.upload_limit.is_some()),
            ("download_limit", self.download_limit.is_some()),
        ];
        fields.into_iter().find_map(|(name, is_set)| is_set.then_some(name))
    }

    fn check(&self) -> Result<(), String> {
        let is_s3 = ["s3:https://", "s3:http://"].iter().any(|form| self.url.starts_with(form));
        let of_s3 = [&self.access_key, &self.secret_key, &self.region, &self.ca].map(Option::is_some);
        let refusal = match is_s3 {
            false if !self.url.starts_with('/') && self.url != LOCAL_STORE => {
                "its url is neither an absolute path nor s3:https://HOST/BUCKET"
            }
            false if of_s3.contains(&true) || self.virtual_host => "a folder takes no settings of S3",
            true if of_s3[..2].contains(&false) => "S3 needs an access key and a secret key",
            _ if self.key.is_empty() => "its key is empty",
            _ if self.connections.is_some_and(|count| count.get() > CONNECTIONS_MAX) => {
                return Err(format!("it can have at most {CONNECTIONS_MAX} connections"));
            }
            _ => return Ok(()),
        };
        Err(refusal.into())
    }
}

/// What a schedule does.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Job {
    /// Saves into a store, forgets what `keep` does not, and prunes.
    Backup,
    /// Takes snapshots in the cluster, and removes what `keep` does not.
    Snapshot,
    /// Reads all of a store.
    Verify,
    /// Removes the data that no backup needs.
    Prune,
    /// Restores servers as copies on an isolated network, sees them boot, and deletes them.
    Drill,
}

impl Job {
    /// What it does to the items that it selects, as in "nothing to save".
    pub fn verb(self) -> &'static str {
        if self == Job::Drill { "restore" } else { "save" }
    }
}

/// A job with its times.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// What the schedule does.
    pub job: Job,
    /// When it runs: `hourly`, `daily 02:30`, `weekly sun 02:30`, `monthly 1 02:30` or `every 15m`.
    pub when: Calendar,
    /// The time zone of `when`, such as `Europe/Berlin`. [default: UTC]
    pub timezone: Option<String>,
    /// The name of its store. Snapshots have none.
    pub store: Option<String>,
    /// What it saves, such as `cloud`, `project:ID` or `pool:POOL`.
    #[serde(default)]
    pub select: Vec<Selector>,
    /// How many of its backups or snapshots stay, as in `{ daily = 7, weekly = 4 }`. The keys are `last`,
    /// `minutely`, `hourly`, `daily`, `weekly`, `monthly` and `yearly`. [default: all]
    #[serde(default)]
    pub keep: Retention,
}

impl Entry for Schedule {
    const TABLE: &str = "schedules";

    fn field_of_level_4(&self) -> Option<&'static str> {
        let is_tree = |selector: &Selector| {
            matches!(selector, Selector::Storage | Selector::Bucket(_) | Selector::Fs(..))
        };
        let saves_tree = self.job == Job::Backup && self.select.iter().any(is_tree);
        saves_tree.then_some("a backup of a bucket or a folder")
    }

    fn field_of_level_5(&self) -> Option<&'static str> {
        (self.job == Job::Drill).then_some("a drill")
    }

    fn field_of_level_6(&self) -> Option<&'static str> {
        self.select.iter().any(Selector::is_exclusion).then_some("an exclusion")
    }

    fn check(&self) -> Result<(), String> {
        let has = |test: fn(&Selector) -> bool| self.select.iter().any(test);
        if has(Selector::is_exclusion) && !(self.job == Job::Backup && has(Selector::is_whole)) {
            return Err("except: needs a backup of cloud or storage".into());
        }

        let refusal = match self.job {
            Job::Snapshot if self.store.is_some() => "snapshots take no store",
            Job::Snapshot if has(|s| *s == Selector::Records) => "records have no snapshots",
            Job::Snapshot if has(|s| *s == Selector::Storage) => {
                "storage is for backups: write fs:NAME:/PATH"
            }
            Job::Backup | Job::Verify | Job::Prune | Job::Drill if self.store.is_none() => {
                "its job needs a store"
            }
            Job::Snapshot if has(|s| matches!(s, Selector::Bucket(_))) => "buckets have no snapshots",
            Job::Backup if has(|s| matches!(s, Selector::Fs(_, path) if !path.starts_with('/'))) => {
                "a folder's path begins with a slash: write fs:NAME:/PATH"
            }
            Job::Backup | Job::Snapshot | Job::Drill if self.select.is_empty() => "it selects nothing",
            Job::Drill if has(|s| !s.needs_cloud() || matches!(s, Selector::Volume(_))) => {
                "a drill is for servers: write server:ID, tag:TAG, project:ID or cloud"
            }
            Job::Drill if self.keep != Retention::default() => "a drill keeps nothing, and takes no keep",
            Job::Verify | Job::Prune if !self.select.is_empty() || self.keep != Retention::default() => {
                "its job is for the whole store, and takes neither select nor keep"
            }
            _ => return Ok(()),
        };
        Err(refusal.into())
    }
}

/// A server that must take connections.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct Gateway {
    pub address: SocketAddr,
    /// It speaks TLS, and its certificates are watched.
    pub tls: bool,
}

impl Gateway {
    /// With a monitor's name, this names the web page that runs beside that monitor.
    pub const DASHBOARD: &str = "dashboard@";

    /// True for the web page of a monitor that was removed, renamed or moved after the entry was set. Such a
    /// page has gone with its monitor. `monmap` is the output of `mon dump`.
    pub fn is_orphaned(&self, name: &str, monmap: &Value) -> bool {
        let Some(monitor) = name.strip_prefix(Gateway::DASHBOARD) else { return false };
        let address =
            |mon: &Value| mon["public_addrs"]["addrvec"][0]["addr"].as_str()?.parse::<SocketAddr>().ok();
        let mut monitors = monmap["mons"].as_array().into_iter().flatten();
        !monitors
            .any(|mon| mon["name"] == monitor && address(mon).is_some_and(|at| at.ip() == self.address.ip()))
    }
}

impl Entry for Gateway {
    const TABLE: &str = "gateways";
}

/// The steward's login at the cloud.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct CloudLink {
    /// `HOST:PORT` of the shared address and of each node.
    pub nodes: Vec<String>,
    /// The fingerprint of its CA, if it has TLS.
    pub ca: Option<String>,
    /// An application credential's.
    pub id: String,
    /// The same.
    pub secret: String,
    /// It opens the cloud's records.
    pub records_key: String,
}

impl CloudLink {
    /// Of the only entry.
    pub const NAME: &str = "link";
}

impl Entry for CloudLink {
    const TABLE: &str = "cloud";
}

/// How long a change must last before it is reported.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct Damping {
    /// An alert is sent when a problem has lasted so long in all. [default: one minute]
    pub after: Span,
    /// The alert ends when the problem has been gone for so long. [default: five minutes]
    pub clear_after: Span,
}

impl Damping {
    /// Of the only entry.
    pub const NAME: &str = "all";
}

impl Default for Damping {
    fn default() -> Damping {
        Damping { after: Span::from_secs(60), clear_after: Span::from_secs(300) }
    }
}

impl Entry for Damping {
    const TABLE: &str = "damping";
}

/// What alerts call the cluster.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct ClusterName {
    pub name: String,
}

impl ClusterName {
    /// Of the only entry.
    pub const NAME: &str = "name";
}

impl Entry for ClusterName {
    const TABLE: &str = "cluster";

    fn check(&self) -> Result<(), String> {
        check_name(&self.name)
    }
}

/// All entries, each by its name.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    pub notify: BTreeMap<String, Target>,
    pub stores: BTreeMap<String, StoreSettings>,
    /// With those of `ceph fs snap-schedule`.
    pub schedules: BTreeMap<String, Schedule>,
    pub gateways: BTreeMap<String, Gateway>,
    pub cloud: Option<CloudLink>,
    pub acme: Option<Acme>,
    pub damping: Damping,
    /// The cluster's, if the operator has given it one.
    pub name: Option<String>,
    /// By store.
    pub unverified: BTreeMap<String, Unverified>,
    /// By store.
    pub verified: BTreeMap<String, Verification>,
    /// Set in a cluster that was restored from another's backup.
    pub pause: Option<Pause>,
    /// The keys that cannot be used, each with the reason.
    pub refused: BTreeMap<String, String>,
}

fn table<T: Entry>(
    keys: &BTreeMap<String, String>,
    refused: &mut BTreeMap<String, String>,
) -> BTreeMap<String, T> {
    let mut all = BTreeMap::new();
    for (key, text) in keys {
        let Some(name) = key.strip_prefix(&T::key("")) else { continue };
        // serde's text may quote a secret.
        let entry = serde_json::from_str::<T>(text).map_err(|_| "it is not a valid entry".to_owned());
        match entry.and_then(|entry| entry.check().map(|()| entry)) {
            Ok(entry) => drop(all.insert(name.to_owned(), entry)),
            Err(why) => drop(refused.insert(key.clone(), why)),
        }
    }

    all
}

impl Settings {
    /// The name of the store at this location.
    pub fn store_at(&self, url: &str) -> Option<&str> {
        let is_there = |store: &StoreSettings| store.url.trim_end_matches('/') == url.trim_end_matches('/');
        self.stores.iter().find(|(_, store)| is_there(store)).map(|(name, _)| name.as_str())
    }

    /// Out of the monitors' keys. A bad entry spoils no other.
    pub fn read(keys: &BTreeMap<String, String>) -> Settings {
        let mut refused = BTreeMap::new();
        let mut schedules: BTreeMap<String, Schedule> = table(keys, &mut refused);
        schedules.extend(table::<FsPath>(keys, &mut refused).values().flat_map(FsPath::schedules));

        Settings {
            notify: table(keys, &mut refused),
            stores: table(keys, &mut refused),
            schedules,
            gateways: table(keys, &mut refused),
            cloud: table(keys, &mut refused).remove(CloudLink::NAME),
            acme: table(keys, &mut refused).remove(Acme::NAME),
            damping: table(keys, &mut refused).remove(Damping::NAME).unwrap_or_default(),
            name: table::<ClusterName>(keys, &mut refused).remove(ClusterName::NAME).map(|entry| entry.name),
            unverified: table(keys, &mut refused),
            verified: table(keys, &mut refused),
            pause: Pause::read(keys),
            refused,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn rules_that_keep_nothing_do_not_mean_all() {
        let read = |rules: Value| serde_json::from_value::<Retention>(rules).map_err(|e| e.to_string());

        assert!("daily=0".parse::<Retention>().unwrap_err().contains("keep nothing"));
        assert!(read(json!({"daily": 0})).unwrap_err().contains("keep nothing"));
        assert_eq!(read(json!({"daily": 0, "weekly": 4})), "daily=0,weekly=4".parse());
        assert_eq!(read(json!(Retention::default())), "all".parse());
    }

    #[test]
    fn a_store_without_the_fields_of_level_4_is_written_as_before() {
        let store = StoreSettings { url: "/b".into(), key: "k".into(), ..StoreSettings::default() };
        let before = json!({"url": "/b", "key": "k", "access_key": null, "secret_key": null, "region": null, "ca": null});
        assert_eq!(store.field_of_level_4(), None);
        assert_eq!(json!(store), before);
    }

    #[test]
    fn a_web_page_is_expected_only_beside_its_monitor() {
        let monmap =
            json!({"mons": [{"name": "a", "public_addrs": {"addrvec": [{"addr": "10.0.0.1:3300"}]}}]});
        let at = |address: &str| Gateway { address: address.parse().unwrap(), tls: true };

        assert!(!at("10.0.0.1:8443").is_orphaned("dashboard@a", &monmap));
        assert!(at("10.0.0.2:8443").is_orphaned("dashboard@a", &monmap));
        assert!(at("10.0.0.1:8443").is_orphaned("dashboard@b", &monmap));
        assert!(!at("10.0.0.2:7480").is_orphaned("s3.b", &monmap));
    }
}
