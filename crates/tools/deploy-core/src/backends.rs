//! [`Backends`]: `[backends.NAME]` of the file, each with Cinder's options. The cloud checks those.

use crate::files;
use core::net::{IpAddr, Ipv4Addr};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;

const CEPH_CONF: &str = "rbd_ceph_conf";
const KEYRING: &str = "rbd_keyring_conf";
const POOL: &str = "rbd_pool";
const USER: &str = "rbd_user";
const PORTAL: &str = "target_ip_address";
const SECONDARY_PORTALS: &str = "target_secondary_ip_addresses";
/// The cloud takes no more.
const SECONDARY_PORTALS_MAX: usize = 15;
/// The backend that a cloud comes with.
const DEFAULT: &str = "ceph";

/// The options of each backend, by its name. Each has a pool, a user and a keyring in the working folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backends(BTreeMap<String, BTreeMap<String, String>>);

fn is_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    !text.is_empty() && !text.starts_with(['.', '-']) && text.chars().all(is_allowed)
}

fn complete(name: &str, table: toml::Table) -> Result<BTreeMap<String, String>, String> {
    let mut options = BTreeMap::new();
    for (key, value) in table {
        let text = match value {
            toml::Value::String(text) => text,
            toml::Value::Integer(number) => number.to_string(),
            toml::Value::Float(number) => number.to_string(),
            toml::Value::Boolean(flag) => flag.to_string(),
            _ => return Err(format!("{key} is no text, number, true or false")),
        };
        if !is_name(&key) || text.contains(|c: char| c.is_control() || "\"\\".contains(c)) {
            return Err(format!("{key} has quotes, backslashes or control characters"));
        }

        options.insert(key, text);
    }

    let has_files = [CEPH_CONF, KEYRING].map(|key| options.contains_key(key));
    if has_files[0] != has_files[1] {
        return Err(format!("another cluster needs both {CEPH_CONF} and {KEYRING}, and this one neither"));
    }

    let is_usual = name == DEFAULT || has_files[0];
    options.entry(POOL.into()).or_insert_with(|| if is_usual { "volumes" } else { name }.into());
    let user = options
        .entry(USER.into())
        .or_insert_with(|| if is_usual { "cinder".into() } else { format!("cinder-{name}") });
    let keyring = files::keyring(user);
    options.entry(KEYRING.into()).or_insert(keyring);

    match [POOL, USER, CEPH_CONF, KEYRING]
        .into_iter()
        .find(|key| options.get(*key).is_some_and(|v| !is_name(v)))
    {
        Some(key) => {
            Err(format!("{key} has only letters, digits, dots and dashes; files lie in the working folder"))
        }
        None => Ok(options),
    }
}

fn uses_our_gateways(options: &BTreeMap<String, String>) -> bool {
    let is_iscsi = options.get("target_protocol").is_some_and(|text| text.eq_ignore_ascii_case("iscsi"));
    let has_gateways = is_iscsi || options.contains_key(PORTAL);
    has_gateways && !options.contains_key(CEPH_CONF) && !options.contains_key("iscsi_user")
}

/// Reads the file's table.
pub(crate) fn read<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Backends>, D::Error> {
    let one = |(name, table): (String, toml::Table)| {
        let options = if is_name(&name) { complete(&name, table) } else { Err("that is no name".into()) };
        options
            .map_err(|why| D::Error::custom(format!("backend {name}: {why}")))
            .map(|options| (name, options))
    };
    BTreeMap::deserialize(from)?.into_iter().map(one).collect::<Result<_, _>>().map(Backends).map(Some)
}

impl Backends {
    pub fn names(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    /// The pools in the deployed cluster, by their users.
    pub fn own_pools(&self) -> BTreeMap<String, Vec<String>> {
        let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for options in self.0.values().filter(|options| !options.contains_key(CEPH_CONF)) {
            all.entry(options[USER].clone()).or_default().push(options[POOL].clone());
        }
        all
    }

    /// The keyrings of the backends that use the deployed iSCSI gateways. The cloud needs their key, too.
    pub fn keyrings_for_iscsi(&self) -> impl Iterator<Item = &String> {
        self.0.values().filter(|options| uses_our_gateways(options)).map(|options| &options[KEYRING])
    }

    /// Gives those backends the gateways' shared address as their portal, and the gateways' own as further
    /// ones, unless they name their own. Returns the backends whose portal is a single gateway.
    pub fn use_shared_address(&mut self, shared: Ipv4Addr, gateways: &[IpAddr]) -> Vec<String> {
        let shared = shared.to_string();
        let gateways: Vec<String> = gateways.iter().map(IpAddr::to_string).collect();
        let secondary = gateways[..gateways.len().min(SECONDARY_PORTALS_MAX)].join(",");

        let mut of_one_gateway = Vec::new();
        for (name, options) in self.0.iter_mut().filter(|(_, options)| uses_our_gateways(options)) {
            let portal = options.entry(PORTAL.into()).or_insert_with(|| shared.clone());
            if gateways.contains(portal) {
                of_one_gateway.push(name.clone());
            } else if *portal == shared {
                options.entry(SECONDARY_PORTALS.into()).or_insert_with(|| secondary.clone());
            }
        }

        of_one_gateway
    }

    /// The files of the working folder that they need.
    pub fn files(&self) -> Vec<String> {
        self.0
            .values()
            .flat_map(|options| [CEPH_CONF, KEYRING].map(|key| options.get(key).cloned()))
            .flatten()
            .chain(self.keyrings_for_iscsi().next().map(|_| files::ISCSI.to_owned()))
            .collect()
    }

    /// The `ceph.conf` and the keyring of each backend that lies in another cluster. A backend may also name
    /// the deployed cluster's files, which `apply` makes.
    pub fn files_of_other_clusters(&self) -> Vec<String> {
        let files = |options: &BTreeMap<String, String>| {
            Some([options.get(CEPH_CONF)?.clone(), options[KEYRING].clone()])
        };
        let own_keyrings: Vec<String> = self.own_pools().keys().map(|user| files::keyring(user)).collect();
        let is_made = |file: &String| {
            [files::CONF, files::ADMIN, files::CINDER].contains(&file.as_str()) || own_keyrings.contains(file)
        };

        self.0.values().filter_map(files).flatten().filter(|file| !is_made(file)).collect()
    }

    /// As sections of `cinder.conf`.
    pub fn cinder_conf(&self) -> String {
        let mut text = format!("[DEFAULT]\nenabled_backends = {}\n", self.names().join(","));
        for (name, options) in &self.0 {
            text += &format!("[{name}]\n");
            text.extend(options.iter().map(|(key, value)| format!("{key} = \"{value}\"\n")));
        }
        text
    }
}
