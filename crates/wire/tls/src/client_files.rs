//! The files with which clients log in to a cloud that has TLS: `openrc`, `clouds.yaml`, and the CAs.

use anyhow::Context;
use runtime::write_secret;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tls_core::api::Roots;

/// The certificate of the API's CA.
pub const CA: &str = "ca.pem";
/// The certificate of the consoles' CA.
pub const CONSOLE_CA: &str = "console-ca.pem";
/// The variable of an `openrc` by which loligo's own tools pin the CA.
pub const FINGERPRINT_VARIABLE: &str = "OS_LOLIGO_CA_SHA256";

fn shell_quote(path: &Path) -> String {
    format!("'{}'", path.display().to_string().replace('\'', r"'\''"))
}

fn yaml_quote(path: &Path) -> String {
    serde_json::Value::from(path.display().to_string()).to_string()
}

/// The value that an `openrc` exports.
pub fn variable<'a>(openrc: &'a str, name: &str) -> Option<&'a str> {
    let value = |line: &'a str| line.trim().strip_prefix("export ")?.strip_prefix(name)?.strip_prefix('=');
    let value = openrc.trim_start_matches('\u{feff}').lines().rev().find_map(value)?;
    let unquoted = ['"', '\''].iter().find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote));
    Some(unquoted.unwrap_or(value))
}

/// An `openrc` or `clouds.yaml` that has moved, together with the CA, to another folder.
pub fn moved(text: &str, from: &Path, to: &Path) -> String {
    let from = from.join(CA);
    let to = to.join(CA);
    text.replace(&shell_quote(&from), &shell_quote(&to)).replace(&yaml_quote(&from), &yaml_quote(&to))
}

/// Writes the CAs beside an `openrc`, and turns it and the `clouds.yaml` there from `http` to `https`. What
/// says `https` already only gets the CAs' fingerprints. The other clouds of `clouds.yaml` stay as they are.
pub fn secure(openrc: &Path, roots: &Roots) -> anyhow::Result<()> {
    let openrc = std::path::absolute(openrc)?;
    let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
    for (name, text) in [(CA, &roots.api), (CONSOLE_CA, &roots.console)] {
        let path = openrc.with_file_name(name);
        if read(&path) != *text {
            write_secret(&path, text)?;
            let public = fs::set_permissions(&path, Permissions::from_mode(0o644));
            public.with_context(|| path.display().to_string())?;
        }
    }

    let pins = roots.pins().to_string();
    let ca = openrc.with_file_name(CA);
    let yaml = openrc.with_file_name("clouds.yaml");
    let text = read(&openrc);
    let Some(url) = variable(&text, "OS_AUTH_URL").filter(|url| url.starts_with("http://")) else {
        let line = |pins: &str| format!("{FINGERPRINT_VARIABLE}={pins}");
        return match variable(&text, FINGERPRINT_VARIABLE).filter(|old| *old != pins) {
            Some(old) if text.contains(&line(old)) => {
                write_secret(&openrc, &text.replace(&line(old), &line(&pins)))
            }
            Some(_) => write_secret(&openrc, &format!("{}\nexport {}\n", text.trim_end(), line(&pins))),
            None => Ok(()),
        };
    };
    let https = url.replacen("http", "https", 1);

    // The `openrc` comes last: while it says `http`, the next call does it all again.
    if let Some(text) = secure_yaml(&read(&yaml), url, &https, &ca) {
        write_secret(&yaml, &text)?;
    }

    let text = text.replace(url, &https);
    let ca = shell_quote(&ca);
    let added = format!("export OS_CACERT={ca}\nexport {FINGERPRINT_VARIABLE}={pins}\n");
    write_secret(&openrc, &format!("{}\n{added}", text.trim_end()))
}

/// `cacert` goes beside the `auth` that has the URL.
fn secure_yaml(text: &str, url: &str, https: &str, ca: &Path) -> Option<String> {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let at = lines.iter().position(|line| line.contains("auth_url:") && line.contains(url))?;
    lines[at] = lines[at].replace(url, https);
    let auth = lines[..at].iter().rposition(|line| line.trim() == "auth:")?;
    lines.insert(auth, lines[auth].replace("auth:", &format!("cacert: {}", yaml_quote(ca))));
    Some(lines.join("\n") + "\n")
}
