//! The records of the load-balancing service. The settings in them are those that hosts get.

use crate::Timestamp;
use crate::feed::{Generations, Topic};
use crate::index::{Entries, IndexKey};
use crate::owned::{Target, owned};
use crate::table::{Migration, Row};
use core::net::IpAddr;
use hostnet_core::balancer::settings::Pem;
pub use hostnet_core::balancer::settings::{Listener, Member, Monitor, Policy, Pool, Rule};
use hostnet_core::balancer::{Health, Stats};
use levels::CloudLevel;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use tls_core::Validity;

/// The owner of a balancer's ports.
pub const PORT_OWNER: &str = "network:load_balancer";

crate::table::tables! {
    /// The tables of the load-balancing service.
    Tables {
        balancers: Resource<Balancer>,
        listeners: Resource<Listener>,
        pools: Resource<Pool>,
        members: Resource<Member>,
        monitors: Resource<Monitor>,
        policies: Resource<Policy>,
        rules: Resource<Rule>,
        placements: Placement,
        zones: ChosenZone,
        observed: Observed,
        quotas: Quota,
        files: TlsFile,
    }
}

owned! {
    /// A balancer, or a part of one.
    #[derive(Serialize, Deserialize, Debug, PartialEq, Eq)]
    pub struct Resource<T> {
        pub id: String,
        pub project: String,
        pub balancer: String,
        /// The pool of a member or monitor, the listener of a policy, the policy of a rule; else the
        /// balancer.
        pub parent: String,
        pub name: String,
        pub description: String,
        pub tags: Vec<String>,
        pub is_up: bool,
        pub created: Timestamp,
        pub updated: Timestamp,
        /// The balancer's revisions that brought it, and its last change.
        pub revisions: [u64; 2],
        pub settings: T,
    }

    fn target(&self) -> Target {
        Target::project(&self.project)
    }
}

/// The settings of one kind of [`Resource`].
pub trait Settings: Serialize + DeserializeOwned + Clone + PartialEq + 'static {
    /// As [`Row::PREFIX`].
    const PREFIX: &'static str;
    /// As [`Row::MIGRATIONS`].
    const MIGRATIONS: &'static [Migration] = &[];
    fn table(all: &Tables) -> &crate::table::Table<Resource<Self>>;
    fn table_mut(all: &mut Tables) -> &mut crate::table::Table<Resource<Self>>;
}

/// Level 4 brings TLS to listeners and pools.
const WITH_TLS: &[Migration] = &[Migration { level: CloudLevel::V4, up: |_| (), down: remove_tls }];

fn remove_tls(record: &mut Value) {
    if let Some(settings) = record["settings"].as_object_mut() {
        settings.remove("tls");
    }
}

macro_rules! settings {
    ($($type:ty: $table:ident $(by $migrations:ident)?,)*) => {$(
        impl Settings for $type {
            const PREFIX: &'static str = concat!("balancer/", stringify!($table), "/");
            $(const MIGRATIONS: &'static [Migration] = $migrations;)?
            fn table(all: &Tables) -> &crate::table::Table<Resource<Self>> {
                &all.$table
            }
            fn table_mut(all: &mut Tables) -> &mut crate::table::Table<Resource<Self>> {
                &mut all.$table
            }
        }
    )*};
}

settings! {
    Balancer: balancers, Listener: listeners by WITH_TLS, Pool: pools by WITH_TLS, Member: members,
    Monitor: monitors, Policy: policies, Rule: rules,
}

impl<T: Settings> Row for Resource<T> {
    const PREFIX: &'static str = T::PREFIX;
    const SINCE: CloudLevel = CloudLevel::V3;
    const MIGRATIONS: &'static [Migration] = T::MIGRATIONS;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Self>) {
        for key in
            [By::All, By::Project(&self.project), By::Balancer(&self.balancer), By::Parent(&self.parent)]
        {
            entries.add(key).rank(self.created.as_micros());
        }
    }
}

/// The indexes of each [`Resource`], in the order of creation.
#[derive(Hash, Clone, Copy)]
pub enum By<'a> {
    All,
    Project(&'a str),
    Balancer(&'a str),
    Parent(&'a str),
}

impl<T> IndexKey<Resource<T>> for By<'_> {}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Balancer {
    pub address: IpAddr,
    pub port: String,
    pub network: String,
    pub subnet: String,
    pub provider: String,
    /// Its user brought the port, so that outlives it.
    pub is_port_borrowed: bool,
}

/// Where a balancer runs.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    /// The balancer's.
    pub id: String,
    /// Empty while no host can take it.
    pub host: String,
    /// The port of the virtual address, and then one for each other subnet of its members.
    pub ports: Vec<String>,
    /// Grows with each change of the balancer or of a part, and with each step of a move.
    pub revision: u64,
    /// Its host must give it up. Then another one gets it.
    pub is_withdrawn: bool,
}

impl Row for Placement {
    const PREFIX: &'static str = "balancer/placements/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Placement>) {
        entries.add(PlacementsBy::Host(&self.host));
        entries.extend(self.ports.iter().map(|port| PlacementsBy::Port(port)));
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Host(&self.host), self);
    }
}

/// The indexes of [`Placement`].
#[derive(Hash)]
pub enum PlacementsBy<'a> {
    Host(&'a str),
    Port(&'a str),
}

impl IndexKey<Placement> for PlacementsBy<'_> {}

/// The availability zone that a balancer's user has named.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct ChosenZone {
    pub balancer: String,
    pub zone: String,
}

impl Row for ChosenZone {
    const PREFIX: &'static str = "balancer/zones/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.balancer.clone()
    }
}

/// A balancer's own copy of a key, of CAs or of a CRL. It outlives the secret that it was made of, and goes
/// with the last listener or pool that names it.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct TlsFile {
    pub balancer: String,
    /// A digest of `pem`.
    pub name: String,
    pub pem: Pem,
    pub validity: Validity,
}

impl TlsFile {
    pub fn key_of(balancer: &str, name: &str) -> String {
        format!("{balancer}/{name}")
    }
}

impl Row for TlsFile {
    const PREFIX: &'static str = "balancer/files/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        TlsFile::key_of(&self.balancer, &self.name)
    }

    fn index(&self, entries: &mut Entries<TlsFile>) {
        entries.add(FilesBy::Balancer(&self.balancer)).sum([self.pem.0.len() as u64, 0, 0]);
        entries.add(FilesBy::Expiry).rank(self.validity.not_after.try_into().unwrap_or(0));
    }
}

/// The indexes of [`TlsFile`].
#[derive(Hash, Clone, Copy)]
pub enum FilesBy<'a> {
    /// Its first sum is of the bytes.
    Balancer(&'a str),
    /// All, the earliest first.
    Expiry,
}

impl IndexKey<TlsFile> for FilesBy<'_> {}

/// What a balancer's hosts have reported.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// The balancer's.
    pub id: String,
    /// The host of the last report.
    pub host: String,
    pub revision: u64,
    pub fault: Option<String>,
    pub health: Health,
    /// The listeners' traffic on all hosts that the balancer has had.
    pub stats: BTreeMap<String, Stats>,
    /// As in the last report.
    pub reported: BTreeMap<String, Stats>,
}

impl Row for Observed {
    const PREFIX: &'static str = "balancer/observed/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        self.id.clone()
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, Default)]
pub struct Quota {
    pub project: String,
    /// -1 is no limit.
    pub limits: BTreeMap<String, i64>,
}

impl Row for Quota {
    const PREFIX: &'static str = "balancer/quotas/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        self.project.clone()
    }
}
