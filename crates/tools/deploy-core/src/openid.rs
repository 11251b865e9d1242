//! [`OpenId`]: the table `[openid]`, which becomes that section of each cloud node's `cloud.conf`.

use serde::{Deserialize, Serialize};

/// The lines around what `apply` has written.
pub const BEGIN: &str = "# From cluster.toml:\n";
const END: &str = "# End of cluster.toml's part.\n";

/// The fields are the section's options. Both files lie in the working folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenId {
    /// The provider's URL, which begins with `https://`.
    issuer: String,
    /// The cloud's client id at the provider.
    client_id: String,
    /// The file with that client's secret.
    pub client_secret_file: String,
    /// The file with the provider's CA. [default: the host's CAs]
    pub ca_file: Option<String>,
    /// The provider's name on the login page, and for `--os-identity-provider`. [default: `sso`]
    name: Option<String>,
    /// The domain of the users and groups. [default: `Default`]
    domain: Option<String>,
    /// The claim with a user's name. [default: `preferred_username`]
    user_claim: Option<String>,
    /// The claim with a user's groups. Each login puts the user into exactly those.
    groups_claim: Option<String>,
    /// The claim that imported users have as their `unique_id`. [default: `sub`]
    link_claim: Option<String>,
    /// The scopes that a login asks for. [default: `openid profile email`]
    scope: Option<String>,
    /// Other clients of the provider whose access tokens the cloud accepts.
    #[serde(default)]
    other_clients: Vec<String>,
    /// Minutes after a user's last login until that user's credentials stop working; 0 is never. The default
    /// is 14 days, or never in a cloud that release 0.5 or an earlier one has made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    authorization_ttl: Option<u32>,
}

impl OpenId {
    /// The files that it names.
    pub fn files(&self) -> Vec<String> {
        [&self.client_secret_file].into_iter().chain(&self.ca_file).cloned().collect()
    }

    /// Finds all errors that need no file.
    pub fn check(&self) -> Result<(), String> {
        if let Some(file) = self.files().iter().find(|file| file.starts_with('.') || file.contains('/')) {
            return Err(format!("[openid]: {file:?} is no file of this folder"));
        }
        if !self.issuer.starts_with("https://") {
            return Err("[openid]: issuer must begin with https://".into());
        }

        self.section("secret", "ca").map(drop)
    }

    /// The section, with the text of the secret's file, and the path that the CA has on a host.
    pub fn section(&self, secret: &str, ca: &str) -> Result<String, String> {
        let others = Some(self.other_clients.join(" ")).filter(|all| !all.is_empty());
        let ttl = self.authorization_ttl.map(|minutes| minutes.to_string());
        let options = [
            ("issuer", Some(&*self.issuer)),
            ("client_id", Some(&self.client_id)),
            ("client_secret", Some(secret.trim_start_matches('\u{feff}').trim())),
            ("ca_file", self.ca_file.as_ref().map(|_| ca)),
            ("name", self.name.as_deref()),
            ("domain", self.domain.as_deref()),
            ("user_claim", self.user_claim.as_deref()),
            ("groups_claim", self.groups_claim.as_deref()),
            ("link_claim", self.link_claim.as_deref()),
            ("scope", self.scope.as_deref()),
            ("other_clients", others.as_deref()),
            ("authorization_ttl", ttl.as_deref()),
        ];

        Ok(format!("{BEGIN}{}{END}", section_of("openid", &options)?))
    }
}

/// A section of `cloud.conf` with the options that have a value.
pub(crate) fn section_of(name: &str, options: &[(&str, Option<&str>)]) -> Result<String, String> {
    let line = |(key, value): (&str, &str)| match value.is_empty() || value.contains(char::is_control) {
        true => Err(format!("[{name}]: {key} is not one line of text")),
        false => Ok(format!("{key} = \"{}\"\n", value.replace('\\', r"\\").replace('"', "\\\""))),
    };
    let lines = options.iter().filter_map(|&(key, value)| Some((key, value?))).map(line);
    Ok(format!("[{name}]\n{}", lines.collect::<Result<String, _>>()?))
}

/// A `cloud.conf` with a [`OpenId::section`] at its end, or an empty one, in place of the last.
pub fn with_section(conf: &str, section: &str) -> String {
    let parts = conf.split_once(BEGIN).and_then(|(before, rest)| Some((before, rest.split_once(END)?.1)));
    let own = parts.map_or(conf.to_owned(), |(before, after)| [before, after].concat());
    let needs_end = !own.is_empty() && !own.ends_with('\n') && !section.is_empty();
    [own.as_str(), if needs_end { "\n" } else { "" }, section].concat()
}
