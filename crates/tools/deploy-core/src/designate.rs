//! [`Designate`]: the table `[designate]`, which becomes that section of each cloud node's `cloud.conf`.

use crate::openid;
use serde::{Deserialize, Serialize};

/// The lines around what `apply` has written.
pub const BEGIN: &str = "# From [designate] of cluster.toml:\n";
const END: &str = "# End of cluster.toml's [designate].\n";

/// The fields are the section's options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Designate {
    /// The URL of Designate's API.
    url: String,
    /// The user as whom the cloud calls it. [default: `designate`]
    username: Option<String>,
    /// The project in which that user is `admin`. It owns the reverse zones. [default: `service`]
    project_name: Option<String>,
    /// Also publishes PTR records.
    #[serde(default)]
    allow_reverse_dns_lookup: bool,
    /// The contact of the reverse zones, which they need.
    ptr_zone_email: Option<String>,
}

impl Designate {
    /// The section with the lines around it, or the table's error.
    pub fn section(&self) -> Result<String, String> {
        if !["http://", "https://"].iter().any(|scheme| self.url.starts_with(scheme)) {
            return Err("[designate]: url must begin with http:// or https://".into());
        }
        if self.allow_reverse_dns_lookup && !self.ptr_zone_email.as_ref().is_some_and(|to| to.contains('@')) {
            return Err("[designate]: allow_reverse_dns_lookup needs a mail address in ptr_zone_email".into());
        }

        let options = [
            ("url", Some(&*self.url)),
            ("username", self.username.as_deref()),
            ("project_name", self.project_name.as_deref()),
            ("allow_reverse_dns_lookup", self.allow_reverse_dns_lookup.then_some("true")),
            ("ptr_zone_email", self.ptr_zone_email.as_deref()),
        ];
        Ok(format!("{BEGIN}{}{END}", openid::section_of("designate", &options)?))
    }
}

/// A `cloud.conf` with a [`Designate::section`], or an empty one, in place of the last. It stands before that
/// of `[openid]`, which would else move behind it and restart the node once more.
pub fn with_section(conf: &str, section: &str) -> String {
    let parts = conf.split_once(BEGIN).and_then(|(before, rest)| Some((before, rest.split_once(END)?.1)));
    let (before, after) =
        parts.unwrap_or_else(|| conf.split_at(conf.find(openid::BEGIN).unwrap_or(conf.len())));

    let needs_end = !before.is_empty() && !before.ends_with('\n') && !section.is_empty();
    [before, if needs_end { "\n" } else { "" }, section, after].concat()
}
