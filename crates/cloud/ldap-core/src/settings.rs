//! [`Settings`]: what [`Options`] mean. Each of Keystone's options is taken, refused, or in [`HARMLESS`].
//!
//! Three defaults differ from Keystone's: `ldap://` gets StartTLS, results are paged, and waits end.

use crate::options::{CA, COMPATIBLE_IDS, Options, OptionsError, PASSWORD, wrong};
use crate::server::Scope;
use crate::syntax;
use core::ops::RangeInclusive;
use core::time::Duration;
use std::collections::BTreeMap;
use std::fmt;
use url::Url;

/// The id of the domain `Default`.
pub const DEFAULT_DOMAIN: &str = "default";
const SERVERS_MAX: usize = 8;
const VALUE_BYTES_MAX: usize = 8 << 10;
/// Debian's bundle of all public CAs has half of this.
const CA_BYTES_MAX: usize = 512 << 10;

/// Options without an effect, by reason.
const HARMLESS: &[&str] = &[
    // Each login and each read has a connection of its own, at the server that answered last.
    "use_pool",
    "pool_size",
    "pool_retry_max",
    "pool_retry_delay",
    "pool_connection_lifetime",
    "use_auth_pool",
    "auth_pool_size",
    "auth_pool_connection_lifetime",
    "randomize_urls",
    // Only writes use these, and nothing is written.
    "user_pass_attribute",
    "user_additional_attribute_mapping",
    "group_additional_attribute_mapping",
    "user_allow_create",
    "user_allow_update",
    "user_allow_delete",
    "group_allow_create",
    "group_allow_update",
    "group_allow_delete",
    // It is libldap's.
    "debug_level",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Security {
    Tls,
    StartTls,
    Plain,
}

/// A server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// As the operator wrote it.
    pub url: String,
    /// A name or an IP address, without brackets.
    pub host: String,
    pub port: u16,
    pub security: Security,
}

/// When a server follows aliases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aliases {
    Never,
    Searching,
    Finding,
    Always,
}

/// Where users or groups are, and what they are called. An attribute that is ignored is `None`.
#[derive(Debug)]
pub(crate) struct Tree {
    pub base: String,
    pub object_class: String,
    /// Empty, or filters in parentheses.
    pub filter: String,
    pub id: String,
    pub name: String,
    pub description: Option<String>,
}

/// A group's attribute with its members.
#[derive(Clone, Debug)]
pub(crate) struct Members {
    pub attribute: String,
    /// Its values are users' ids, not DNs.
    pub are_ids: bool,
}

/// What says whether a user is enabled.
#[derive(Debug)]
pub(crate) enum Enabled {
    Always,
    Flag {
        attribute: String,
        default: bool,
        is_inverted: bool,
    },
    /// The user is disabled if all of the mask's bits are set.
    Mask {
        attribute: String,
        default: Option<i64>,
        mask: i64,
    },
    MemberOf {
        group: String,
        members: Members,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nesting {
    None,
    /// Through the groups in the groups' tree, also those that its filter leaves out.
    Tree,
    /// Through all groups of the server, as its matching rule does.
    ActiveDirectory,
}

pub(crate) struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

#[derive(Debug)]
pub struct Settings {
    pub servers: Vec<Address>,
    /// The CAs of the servers' certificates in PEM, in place of the machine's.
    pub ca: Option<String>,
    /// The wait for a connection, and for each answer during a login.
    pub timeout: Duration,
    /// 0 for no pages.
    pub page_size: i32,
    pub aliases: Aliases,
    /// The pause between two reads of the whole directory.
    pub sync_interval: Duration,
    /// The id of the domain.
    pub(crate) domain: String,
    pub(crate) has_hashed_ids: bool,
    /// The account that searches. Without one, searches are anonymous.
    pub(crate) reader: Option<(String, Secret)>,
    pub(crate) scope: Scope,
    pub(crate) users: Tree,
    pub(crate) mail: Option<String>,
    pub(crate) default_project: Option<String>,
    pub(crate) enabled: Enabled,
    pub(crate) groups: Tree,
    /// Nobody has named the groups' tree, so a directory may lack it.
    pub(crate) are_groups_optional: bool,
    pub(crate) members: Members,
    pub(crate) nesting: Nesting,
}

/// The options that nothing has taken yet. One without a value counts as absent.
struct Untaken(BTreeMap<String, String>);

impl Untaken {
    fn text(&mut self, option: &str) -> Option<String> {
        self.0.remove(option).filter(|value| !value.is_empty())
    }

    fn parsed<T>(
        &mut self,
        option: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, OptionsError> {
        let Some(value) = self.text(option) else { return Ok(None) };
        parse(&value).map(Some).ok_or_else(|| wrong(option, format!("expected {expected}, not {value:.200}")))
    }

    fn choice<T: Copy>(&mut self, option: &str, choices: &[(&str, T)]) -> Result<Option<T>, OptionsError> {
        let names = Vec::from_iter(choices.iter().map(|(name, _)| *name)).join(" or ");
        self.parsed(option, &names, |value| Some(choices.iter().find(|c| c.0.eq_ignore_ascii_case(value))?.1))
    }

    fn flag(&mut self, option: &str, default: bool) -> Result<bool, OptionsError> {
        let parse = |value: &str| match value.to_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => Some(true),
            "false" | "no" | "off" | "0" => Some(false),
            _ => None,
        };
        Ok(self.parsed(option, "true or false", parse)?.unwrap_or(default))
    }

    fn number(&mut self, option: &str, range: RangeInclusive<i32>) -> Result<Option<i32>, OptionsError> {
        let expected = format!("a number from {} to {}", range.start(), range.end());
        self.parsed(option, &expected, |value| value.parse().ok().filter(|number| range.contains(number)))
    }

    /// The name of an attribute or object class. It goes into filters as it is.
    fn name(&mut self, option: &str) -> Result<Option<String>, OptionsError> {
        let is_name = |value: &str| value.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.;".contains(&b));
        self.parsed(option, "one name of the schema", |value| is_name(value).then(|| value.to_lowercase()))
    }

    fn name_or(&mut self, option: &str, default: &str) -> Result<String, OptionsError> {
        Ok(self.name(option)?.unwrap_or_else(|| default.to_owned()))
    }

    fn dn(&mut self, option: &str) -> Result<Option<String>, OptionsError> {
        let parse = |value: &str| syntax::components(value).map(|_| value.to_owned());
        self.parsed(option, "a DN such as ou=people,dc=example,dc=com", parse)
    }

    fn filter(&mut self, option: &str) -> Result<String, OptionsError> {
        let parse = |value: &str| syntax::is_parenthesized(value).then(|| value.to_owned());
        Ok(self.parsed(option, "a filter in balanced parentheses", parse)?.unwrap_or_default())
    }

    /// The fields that stay empty.
    fn ignored(&mut self, option: &str, default: &str) -> Result<Vec<String>, OptionsError> {
        let list = self.0.remove(option).unwrap_or_else(|| default.to_owned());
        let fields = Vec::from_iter(list.split(',').map(|field| field.trim().to_owned()));
        if fields.iter().any(|field| field == "name") {
            return Err(wrong(option, "the name cannot be ignored"));
        }
        Ok(fields)
    }
}

fn address(text: &str, has_start_tls: bool) -> Option<Address> {
    let url = Url::parse(text).ok()?;
    let (security, usual_port) = match url.scheme() {
        "ldaps" => (Security::Tls, 636),
        "ldap" if has_start_tls => (Security::StartTls, 389),
        "ldap" => (Security::Plain, 389),
        _ => return None,
    };

    let host = url.host_str()?.trim_matches(['[', ']']).to_owned();
    let is_bare = matches!(url.path(), "" | "/") && url.query().is_none() && !text.contains('@');
    is_bare.then(|| Address { url: text.to_owned(), host, port: url.port().unwrap_or(usual_port), security })
}

fn servers(options: &mut Untaken) -> Result<Vec<Address>, OptionsError> {
    let has_start_tls = options.flag("use_tls", true)?;
    let list = options.text("url").unwrap_or_default();
    let urls = list.split([',', ' ']).filter(|url| !url.is_empty());

    let servers: Option<Vec<Address>> = urls.map(|url| address(url, has_start_tls)).collect();
    let expected = format!("expected 1 to {SERVERS_MAX} of ldaps://HOST[:PORT] or ldap://HOST[:PORT]");
    servers.filter(|all| (1..=SERVERS_MAX).contains(&all.len())).ok_or_else(|| wrong("url", expected))
}

fn reader(options: &mut Untaken) -> Result<Option<(String, Secret)>, OptionsError> {
    match (options.text("user"), options.text(PASSWORD)) {
        (Some(user), Some(password)) => Ok(Some((user, Secret(password)))),
        (None, None) => Ok(None),
        // A server takes a bind without a password for an anonymous one, and then shows fewer entries.
        (Some(_), None) => Err(wrong("user", "it needs password_file")),
        (None, Some(_)) => Err(wrong(PASSWORD, "it needs user")),
    }
}

fn refuse_unsupported(options: &mut Untaken) -> Result<(), OptionsError> {
    if options.text("tls_req_cert").is_some_and(|value| !value.eq_ignore_ascii_case("demand")) {
        let cause = "certificates are always checked; put the server's CA, or its own certificate, into \
                     tls_cacertfile";
        return Err(wrong("tls_req_cert", cause));
    }
    if options.text("tls_cacertdir").is_some() && !options.0.contains_key(CA) {
        return Err(wrong("tls_cacertdir", "put its certificates into one file, and set tls_cacertfile"));
    }
    if options.flag("chase_referrals", false)? {
        let cause = "referrals are not followed, as they would take passwords to other servers; for a forest, \
                     name a global catalog (port 3269) in url";
        return Err(wrong("chase_referrals", cause));
    }

    Ok(())
}

fn enabled(options: &mut Untaken, users: &str, members: &Members) -> Result<Enabled, OptionsError> {
    let attribute = options.name_or("user_enabled_attribute", "enabled")?;
    let mask = options.number("user_enabled_mask", 0..=i32::MAX)?.unwrap_or(0);
    let default = options.text("user_enabled_default").unwrap_or_else(|| "true".to_owned());
    let is_inverted = options.flag("user_enabled_invert", false)?;
    let group = options.dn("user_enabled_emulation_dn")?;
    let is_like_others = options.flag("user_enabled_emulation_use_group_config", false)?;

    if options.flag("user_enabled_emulation", false)? {
        let usual = Members { attribute: "member".to_owned(), are_ids: false };
        return Ok(Enabled::MemberOf {
            group: group.unwrap_or_else(|| format!("cn=enabled_users,{users}")),
            members: if is_like_others { members.clone() } else { usual },
        });
    }
    if mask != 0 {
        return Ok(Enabled::Mask { attribute, default: default.parse().ok(), mask: mask.into() });
    }
    if attribute == "useraccountcontrol" {
        return Err(wrong("user_enabled_attribute", "userAccountControl needs user_enabled_mask = 2"));
    }

    let default = default.to_lowercase().parse();
    let default = default.map_err(|_| wrong("user_enabled_default", "without a mask it is true or false"))?;
    Ok(Enabled::Flag { attribute, default, is_inverted })
}

fn nesting(options: &mut Untaken, members: &Members) -> Result<Nesting, OptionsError> {
    let nesting = match (options.flag("group_ad_nesting", false)?, options.flag("group_nesting", false)?) {
        (true, _) => Nesting::ActiveDirectory,
        (false, true) => Nesting::Tree,
        (false, false) => Nesting::None,
    };

    if members.are_ids && nesting != Nesting::None {
        return Err(wrong("group_members_are_ids", "such groups cannot be nested"));
    }
    Ok(nesting)
}

fn timeout(options: &mut Untaken) -> Result<Duration, OptionsError> {
    let own = options.number("connection_timeout", -1..=3600)?;
    let of_pool = options.number("pool_connection_timeout", -1..=3600)?;
    let seconds = [own, of_pool].into_iter().flatten().find(|seconds| *seconds > 0).unwrap_or(5);
    Ok(Duration::from_secs(seconds.unsigned_abs().into()))
}

fn unless_ignored(attribute: String, field: &str, ignored: &[String]) -> Option<String> {
    ignored.iter().all(|other| other != field).then_some(attribute)
}

impl Settings {
    /// `options` have the texts of their files ([`Options::with_files`]). `domain` is the domain's id.
    pub fn parse(options: &Options, domain: &str) -> Result<Settings, OptionsError> {
        for (option, value) in &options.0 {
            let limit = if option == CA { CA_BYTES_MAX } else { VALUE_BYTES_MAX };
            if value.len() > limit {
                return Err(wrong(option, format!("it has more than {limit} bytes")));
            }
        }

        let options = &mut Untaken(options.0.clone());
        options.0.retain(|option, _| !HARMLESS.contains(&option.as_str()));
        refuse_unsupported(options)?;

        let has_hashed_ids = !options.flag(COMPATIBLE_IDS, false)?;
        if !has_hashed_ids && domain != DEFAULT_DOMAIN {
            return Err(wrong(COMPATIBLE_IDS, "only the domain Default can have such ids"));
        }

        let suffix = options.dn("suffix")?;
        let below_suffix = |unit: &str| Some(format!("ou={unit},{}", suffix.as_ref()?));
        let user_base = options.dn("user_tree_dn")?.or_else(|| below_suffix("Users"));
        let user_base = user_base.ok_or_else(|| wrong("user_tree_dn", "it is missing, and so is suffix"))?;
        let group_base = options.dn("group_tree_dn")?;
        let are_groups_optional = group_base.is_none();
        let group_base = group_base.or_else(|| below_suffix("UserGroups"));

        let ignored = options.ignored("user_attribute_ignore", "default_project_id")?;
        let description = options.name_or("user_description_attribute", "description")?;
        let users = Tree {
            base: user_base,
            object_class: options.name_or("user_objectclass", "inetorgperson")?,
            filter: options.filter("user_filter")?,
            id: options.name_or("user_id_attribute", "cn")?,
            name: options.name_or("user_name_attribute", "sn")?,
            description: unless_ignored(description, "description", &ignored),
        };

        let ignored_of_groups = options.ignored("group_attribute_ignore", "")?;
        let description = options.name_or("group_desc_attribute", "description")?;
        let groups = Tree {
            base: group_base
                .unwrap_or_else(|| format!("ou=UserGroups,{}", syntax::naming_context(&users.base))),
            object_class: options.name_or("group_objectclass", "groupofnames")?,
            filter: options.filter("group_filter")?,
            id: options.name_or("group_id_attribute", "cn")?,
            name: options.name_or("group_name_attribute", "ou")?,
            description: unless_ignored(description, "description", &ignored_of_groups),
        };
        let members = Members {
            attribute: options.name_or("group_member_attribute", "member")?,
            are_ids: options.flag("group_members_are_ids", false)?,
        };

        let enabled = enabled(options, &users.base, &members)?;
        let default_project = options.name("user_default_project_id_attribute")?;
        let sync_interval = options.number("sync_interval", 1..=86_400)?.unwrap_or(60);
        let scopes = [("one", Scope::One), ("sub", Scope::Subtree)];
        let aliases = [
            ("default", Aliases::Never),
            ("never", Aliases::Never),
            ("searching", Aliases::Searching),
            ("finding", Aliases::Finding),
            ("always", Aliases::Always),
        ];

        let settings = Settings {
            servers: servers(options)?,
            ca: options.text(CA),
            timeout: timeout(options)?,
            page_size: options.number("page_size", 0..=i32::MAX)?.unwrap_or(500),
            aliases: options.choice("alias_dereferencing", &aliases)?.unwrap_or(Aliases::Never),
            sync_interval: Duration::from_secs(sync_interval.unsigned_abs().into()),
            domain: domain.to_owned(),
            has_hashed_ids,
            reader: reader(options)?,
            scope: options.choice("query_scope", &scopes)?.unwrap_or(Scope::One),
            mail: unless_ignored(options.name_or("user_mail_attribute", "mail")?, "email", &ignored),
            default_project: default_project
                .and_then(|name| unless_ignored(name, "default_project_id", &ignored)),
            enabled: if ignored.iter().any(|field| field == "enabled") { Enabled::Always } else { enabled },
            nesting: nesting(options, &members)?,
            users,
            groups,
            are_groups_optional,
            members,
        };

        match options.0.pop_first() {
            Some((option, _)) => Err(OptionsError::Unknown(option)),
            None => Ok(settings),
        }
    }
}
