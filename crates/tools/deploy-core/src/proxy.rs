//! [`Proxy`]: the table `[proxy]`, which becomes the environment of the daemons that reach out of the site.

use serde::{Deserialize, Serialize};
use url::Url;

/// The variables that it sets, in the order of [`Proxy::environment`].
pub const VARIABLES: [&str; 3] = ["HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Proxy {
    /// The proxy, as `http://HOST:PORT`.
    url: String,
    /// The user, if the proxy wants a login.
    user: Option<String>,
    /// The file with that user's password.
    pub password_file: Option<String>,
    /// The domains, addresses and networks that are reached directly.
    #[serde(default)]
    no_proxy: Vec<String>,
}

/// Leaves nothing that a URL or an environment file would take for syntax.
fn percent_encoded(text: &str) -> String {
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() { char::from(byte).into() } else { format!("%{byte:02X}") }
    };
    text.bytes().map(encode).collect()
}

impl Proxy {
    /// `HOST:PORT`.
    fn authority(&self) -> Option<String> {
        let url = Url::parse(&self.url).ok()?;
        let host = url.host_str().filter(|host| is_plain(host))?;
        let is_bare = [format!("http://{host}/"), format!("http://{host}:{}/", url.port_or_known_default()?)];
        is_bare.contains(&url.to_string()).then(|| format!("{host}:{}", url.port().unwrap_or(80)))
    }

    /// Finds all errors that need no file.
    pub fn check(&self) -> Result<(), String> {
        self.environment("").map(drop)
    }

    /// The text of systemd's environment file. `password` is the text of the password's file.
    pub fn environment(&self, password: &str) -> Result<String, String> {
        let authority = self.authority();
        let authority = authority
            .ok_or("[proxy]: url must be http://HOST:PORT; a login goes into user and password_file")?;
        if self.user.is_some() != self.password_file.is_some() || self.user.as_deref() == Some("") {
            return Err("[proxy]: a login needs user and password_file".into());
        }
        if let Some(file) =
            self.password_file.as_ref().filter(|file| file.starts_with('.') || file.contains('/'))
        {
            return Err(format!("[proxy]: {file:?} is no file of this folder"));
        }
        if let Some(entry) = self.no_proxy.iter().find(|entry| !is_plain(entry)) {
            return Err(format!("[proxy]: {entry:?} in no_proxy is no domain, address or network"));
        }

        let password = percent_encoded(password.trim_start_matches('\u{feff}').trim());
        let login = self.user.as_ref().map(|user| format!("{}:{password}@", percent_encoded(user)));
        let url = format!("http://{}{authority}", login.unwrap_or_default());
        let values = [&url, &url, &self.no_proxy.join(",")];
        Ok(VARIABLES.iter().zip(values).map(|(name, value)| format!("{name}={value}\n")).collect())
    }
}

fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:/*[]".contains(c))
}
