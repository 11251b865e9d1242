//! [`Export`]: one exported folder, as the JSON of `ceph nfs export` and as Ganesha's block `EXPORT`.
//!
//! Only an export that has passed [`Export::check`] may be written as a block.

use crate::failure::{Result, invalid};
use crate::syntax::{Block, Term, is_quotable};
use core::net::IpAddr;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

pub const FSAL: &str = "CEPH";
pub(crate) const NO_RGW: &str = "RGW exports are not supported: only CephFS can be exported";

/// Ganesha's limit, which counts the final zero.
const PATH_BYTES_MAX: usize = 1023;
const ADDRESSES_MAX: usize = 4096;
const ACCESS_TYPES: [&str; 3] = ["rw", "ro", "none"];
const SEC_TYPES: [&str; 5] = ["none", "sys", "krb5", "krb5i", "krb5p"];
#[rustfmt::skip]
const SQUASHES: [&str; 14] = [
    "root", "root_squash", "rootsquash", "rootid", "root_id_squash", "rootidsquash",
    "all", "all_squash", "allsquash", "all_anonymous", "allanonymous", "no_root_squash", "none", "noidsquash",
];

/// The fields are in the order of stock's output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Export {
    /// 0 until it has one.
    pub export_id: u16,
    pub path: String,
    pub cluster_id: String,
    /// The path by which clients mount it.
    pub pseudo: String,
    /// For those whom `clients` does not name.
    pub access_type: String,
    pub squash: String,
    pub security_label: bool,
    pub protocols: Vec<u8>,
    pub transports: Vec<String>,
    pub fsal: Fsal,
    pub clients: Vec<Client>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sectype: Option<Vec<String>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Fsal {
    pub name: String,
    /// The export's Ceph user, without `client.`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub user_id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub fs_name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sec_label_xattr: Option<String>,
    /// Since Ceph 19, exports below this path share a session. Ganesha 4 gives each export its own.
    #[serde(skip_serializing)]
    pub cmount_path: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Client {
    pub addresses: Vec<String>,
    pub access_type: Option<String>,
    pub squash: Option<String>,
}

impl Default for Export {
    fn default() -> Export {
        Export {
            export_id: 0,
            path: "/".into(),
            cluster_id: String::new(),
            pseudo: String::new(),
            access_type: "none".into(),
            squash: "no_root_squash".into(),
            security_label: true,
            protocols: vec![4],
            transports: vec!["TCP".into()],
            fsal: Fsal::default(),
            clients: Vec::new(),
            sectype: None,
        }
    }
}

/// Removes `.`, `..` and spare slashes. A relative path stays relative.
pub fn normalize(path: &str) -> String {
    let path = path.trim();
    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => _ = names.pop(),
            name => names.push(name),
        }
    }

    let root = if path.starts_with('/') { "/" } else { "" };
    format!("{root}{}", names.join("/"))
}

fn python_list(words: &[&str]) -> String {
    format!("['{}']", words.join("', '"))
}

fn check_access_type(access_type: &str) -> Result<()> {
    if ACCESS_TYPES.contains(&&*access_type.to_ascii_lowercase()) {
        return Ok(());
    }
    invalid(format!("{access_type} is invalid, valid access type are{}", python_list(&ACCESS_TYPES)))
}

fn check_squash(squash: &str) -> Result<()> {
    if SQUASHES.contains(&&*squash.to_ascii_lowercase()) {
        return Ok(());
    }
    invalid(format!("squash {squash} not in valid list {}", python_list(&SQUASHES)))
}

fn check_text(what: &str, text: &str) -> Result<()> {
    if text.len() > PATH_BYTES_MAX {
        return invalid(format!("{what} is longer than {PATH_BYTES_MAX} bytes"));
    }
    if !is_quotable(text) {
        return invalid(format!("{what} {text:?} has a double quote, a backslash or a control character"));
    }
    Ok(())
}

/// The words by which Ganesha knows a client. Its lexer takes only prefixes from 1 to 99.
pub(crate) fn client_words(client: &str) -> Result<Vec<String>> {
    if let Ok(ip) = client.parse::<IpAddr>() {
        return Ok(vec![ip.to_string()]);
    }

    if let Ok(net) = client.parse::<IpNet>() {
        return match net.prefix_len() {
            0 => Ok(net.subnets(1).into_iter().flatten().map(|half| half.to_string()).collect()),
            128 => Ok(vec![net.addr().to_string()]),
            100.. => invalid(format!("client {client} is invalid: Ganesha takes no prefix from 100 to 127")),
            _ => Ok(vec![net.trunc().to_string()]),
        };
    }

    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let name = client.strip_prefix('@').unwrap_or(client);
    let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic()) && name.chars().all(is_plain);
    let is_pattern = client.contains(['*', '?']) && client.chars().all(|c| is_plain(c) || "*?".contains(c));
    if client.len() <= 253 && (is_name || is_pattern) {
        return Ok(vec![client.to_owned()]);
    }
    invalid(format!("client {client:?} is no address, network, host name, pattern or @netgroup"))
}

/// A block's values as JSON. A key that an export lacks stays, so that it is refused later.
fn fields(block: &Block) -> Result<Map<String, Value>> {
    let number = |text: &str| text.parse::<u64>().map_or_else(|_| json!(text), |number| json!(number));
    let mut fields = Map::new();
    for (key, terms) in &block.values {
        let key = key.to_ascii_lowercase();
        let texts = Vec::from_iter(terms.iter().map(Term::as_str));
        let (name, value) = match (key.as_str(), &texts[..]) {
            // An export always has this value, and the key of its own user.
            ("attr_expiration_time", ["0"]) | ("secret_access_key" | "access_key_id", _) => continue,
            ("clients", _) => ("addresses", json!(texts)),
            ("filesystem", [name]) => ("fs_name", json!(name)),
            ("export_id", [id]) => ("export_id", number(id)),
            ("protocols", _) => ("protocols", texts.iter().copied().map(number).collect()),
            ("security_label", [flag]) if flag.eq_ignore_ascii_case("true") => {
                ("security_label", json!(true))
            }
            ("security_label", [flag]) if flag.eq_ignore_ascii_case("false") => {
                ("security_label", json!(false))
            }
            (name, [text]) if name != "transports" && name != "sectype" => (name, json!(text)),
            (name, _) => (name, json!(texts)),
        };

        if fields.insert(name.to_owned(), value).is_some() {
            return invalid(format!("{key} is set twice in a block {}", block.name));
        }
    }
    Ok(fields)
}

/// The JSON of a block `EXPORT`.
pub fn block_as_json(block: &Block) -> Result<Value> {
    if !block.is("EXPORT") {
        return invalid(format!("{} is no block EXPORT", block.name));
    }

    let mut export = fields(block)?;
    export.entry("access_type").or_insert(json!("none"));
    let mut clients = Vec::new();
    for inner in &block.blocks {
        if inner.is("CLIENT") && inner.blocks.is_empty() {
            clients.push(Value::Object(fields(inner)?));
        } else if inner.is("FSAL") && inner.blocks.is_empty() && !export.contains_key("fsal") {
            export.insert("fsal".into(), fields(inner)?.into());
        } else {
            return invalid(format!("the block {} is not supported in an export", inner.name));
        }
    }

    export.insert("clients".into(), clients.into());
    Ok(export.into())
}

impl Export {
    /// Reads the JSON, and normalizes its paths.
    pub fn from_json(value: Value) -> Result<Export> {
        if let Some(key) = ["path", "pseudo"].into_iter().find(|key| value.get(key).is_none()) {
            return invalid(format!("Export missing required field {key}"));
        }

        let has_access_type = value.get("access_type").is_some();
        let mut export: Export =
            serde_json::from_value(value).or_else(|e| invalid(format!("Export: {e}")))?;
        export.path = normalize(&export.path);
        export.pseudo = normalize(&export.pseudo);
        export.protocols.sort_unstable();
        export.transports.sort_unstable();
        export.sectype.take_if(|types| types.is_empty());

        // Stock lets everybody read even beside a list of clients, which is how Manila describes a share.
        if !has_access_type && export.clients.is_empty() {
            export.access_type = "RO".into();
        }
        Ok(export)
    }

    /// Refuses what Ganesha could not serve, or would take for its own syntax.
    pub fn check(&self) -> Result<()> {
        match self.fsal.name.as_str() {
            FSAL if self.fsal.fs_name.is_empty() => return invalid("export FSAL must specify fs_name"),
            FSAL => {}
            "RGW" => return Err((types::Errno::EOPNOTSUPP, NO_RGW.into())),
            other => {
                return invalid(format!("the FSAL {other:?} is not supported: an export must name {FSAL}"));
            }
        }

        self.check_paths()?;
        check_text("the file system", &self.fsal.fs_name)?;
        check_text("user_id", &self.fsal.user_id)?;
        self.fsal.sec_label_xattr.iter().try_for_each(|name| check_text("sec_label_xattr", name))?;
        check_squash(&self.squash)?;
        check_access_type(&self.access_type)?;
        self.check_protocols()?;

        if self.clients.iter().map(|client| client.addresses.len()).sum::<usize>() > ADDRESSES_MAX {
            return invalid(format!("an export can name at most {ADDRESSES_MAX} clients"));
        }
        for client in &self.clients {
            if client.addresses.is_empty() {
                return invalid("an entry of clients has no addresses");
            }
            client.addresses.iter().try_for_each(|address| client_words(address).map(drop))?;
            client.squash.iter().try_for_each(|squash| check_squash(squash))?;
            client.access_type.iter().try_for_each(|access_type| check_access_type(access_type))?;
        }
        Ok(())
    }

    /// Refuses a pseudo path above or below another export's. Ganesha looks the inner one up in the outer
    /// one's folder, where any client can remove it, and does not start without it.
    pub fn check_beside<'a>(&self, others: impl IntoIterator<Item = &'a Export>) -> Result<()> {
        let pseudo = &self.pseudo;
        let is_nested =
            |other: &&Export| is_within(pseudo, &other.pseudo) || is_within(&other.pseudo, pseudo);

        let mut others = others.into_iter().filter(|other| other.export_id != self.export_id);
        match others.find(is_nested) {
            Some(other) => {
                invalid(format!("pseudo paths cannot be nested, as {pseudo} and {} are", other.pseudo))
            }
            None => Ok(()),
        }
    }

    fn check_paths(&self) -> Result<()> {
        let Export { path, pseudo, .. } = self;
        check_text("the pseudo path", pseudo)?;
        check_text("the path", path)?;
        // It would be read back as another path.
        if let Some(padded) = [path, pseudo].into_iter().find(|text| text.trim() != *text) {
            return invalid(format!("path {padded:?} is invalid. It ends with a space."));
        }
        if !pseudo.starts_with('/') || pseudo == "/" {
            return invalid(format!(
                "pseudo path {pseudo} is invalid. It should be an absolute path and it cannot be just '/'."
            ));
        }
        if !path.starts_with('/') {
            return invalid(format!("path {path} is invalid. It should be an absolute path."));
        }

        match self.fsal.cmount_path.as_deref().map(normalize) {
            Some(parent) if !is_within(path, &parent) => {
                invalid(format!("cmount_path {parent} is neither the path {path} nor one of its parents"))
            }
            _ => Ok(()),
        }
    }

    fn check_protocols(&self) -> Result<()> {
        if let Some(other) = self.protocols.iter().find(|version| ![3, 4].contains(*version)) {
            return invalid(format!("Invalid protocol {other}"));
        }

        let transports = Vec::from_iter(self.transports.iter().map(|name| name.to_ascii_uppercase()));
        if let Some(at) = transports.iter().position(|name| name != "TCP" && name != "UDP") {
            return invalid(format!("{} is not a valid transport protocol", self.transports[at]));
        }
        if !self.protocols.contains(&4) || !transports.iter().any(|name| name == "TCP") {
            return invalid("only NFSv4 over TCP is served: an export needs both");
        }

        match self.sectype.iter().flatten().find(|name| !SEC_TYPES.contains(&name.as_str())) {
            Some(other) => {
                invalid(format!("SecType {other} invalid, valid types are {}", python_list(&SEC_TYPES)))
            }
            None => Ok(()),
        }
    }

    /// The caps of its user. Stock's can also read the keys of all other exports, and use the same path in
    /// other file systems.
    pub fn caps(&self) -> [String; 6] {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./".contains(c);
        let quoted =
            |text: &str| if text.chars().all(is_plain) { text.into() } else { format!("\"{text}\"") };
        let fs: String = quoted(&self.fsal.fs_name);

        let osd = format!("allow rw tag cephfs data={fs}");
        let mds = format!("allow rw fsname={fs} path={}", quoted(&self.path));
        ["mon".into(), "allow r".into(), "osd".into(), osd, "mds".into(), mds]
    }

    /// With the key of its user.
    pub fn to_block(&self, key: &str) -> Block {
        let fsal = Block::new("FSAL")
            .with("name", Term::text(FSAL))
            .with("user_id", Term::text(&self.fsal.user_id))
            .with("filesystem", Term::text(&self.fsal.fs_name))
            .with_all("sec_label_xattr", self.fsal.sec_label_xattr.iter().map(Term::text))
            .with("secret_access_key", Term::text(key));
        let client = |client: &Client| {
            Block::new("CLIENT")
                .with_all("clients", client.addresses.iter().map(Term::word))
                .with_all("access_type", client.access_type.iter().map(Term::text))
                .with_all("squash", client.squash.iter().map(Term::text))
        };

        let blocks = [fsal].into_iter().chain(self.clients.iter().map(client)).collect();
        Block { blocks, ..Block::new("EXPORT") }
            .with("export_id", Term::word(self.export_id))
            .with("path", Term::text(&self.path))
            .with("pseudo", Term::text(&self.pseudo))
            .with("access_type", Term::text(&self.access_type))
            .with("squash", Term::text(&self.squash))
            .with("attr_expiration_time", Term::word(0))
            .with("security_label", Term::word(self.security_label))
            .with_all("protocols", self.protocols.iter().map(Term::word))
            .with_all("transports", self.transports.iter().map(Term::text))
            .with_all("SecType", self.sectype.iter().flatten().map(Term::text))
    }
}

/// True if a normal path is `parent`, or lies below it.
fn is_within(path: &str, parent: &str) -> bool {
    parent == "/" || path.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
