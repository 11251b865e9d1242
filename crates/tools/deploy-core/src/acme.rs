//! What the table `[acme]` needs of the rest of the file. Its own keys are checked by `steward-core`.

use crate::spec::{Role, Spec};
use std::collections::BTreeSet;
use steward_core::acme::{Acme, Challenge};

fn has_role(spec: &Spec, role: Role) -> bool {
    spec.with(role).next().is_some()
}

pub fn check(spec: &Spec) -> Result<(), String> {
    let Some(acme) = spec.steward().acme_without_secrets() else { return Ok(()) };
    let has_cloud = has_role(spec, Role::Cloud);
    let is_for_cloud = !acme.cloud.is_empty() || acme.console_domain.is_some();

    let runs_no_guests = |name: &&String| !spec.hosts.get(*name).is_some_and(|host| host.runs_guests());
    if let Some(name) = acme.console_hosts.iter().find(runs_no_guests) {
        return Err(format!("[acme]: {name} in console_hosts is no host that runs guests"));
    }

    let refusal = if is_for_cloud && !has_cloud {
        "cloud needs a host with the role \"cloud\""
    } else if is_for_cloud && spec.tls == Some(false) {
        "the cloud's certificates need TLS, and the file says tls = false"
    } else if acme.console_domain.is_some() && spec.consoles == Some(false) {
        "console_domain needs consoles, and the file says consoles = false"
    } else if !acme.s3.is_empty() && !has_role(spec, Role::S3) {
        "s3 needs a host with the role \"s3\""
    } else if !acme.dashboard.is_empty() && !spec.dashboard.unwrap_or(!has_cloud) {
        "dashboard needs dashboard = true. The cloud's web page has the names of the key cloud"
    } else {
        return Ok(());
    };
    Err(format!("[acme]: {refusal}"))
}

fn is_named(acme: &Acme, name: &str, roles: &BTreeSet<Role>) -> bool {
    (!acme.cloud.is_empty() && roles.contains(&Role::Cloud))
        || (!acme.s3.is_empty() && roles.contains(&Role::S3))
        || acme.console_hosts.iter().any(|host| host == name)
}

/// Only stewards answer HTTP challenges. A firewall may forward port 80 to one, so this is no error.
pub fn doubt(spec: &Spec) -> Option<String> {
    let acme = spec.steward().acme_without_secrets().filter(|acme| acme.challenge == Challenge::Http)?;

    let mut hosts = Vec::new();
    for (name, host) in &spec.hosts {
        if !host.roles.contains(&Role::Mon) && is_named(&acme, name, &host.roles) {
            hosts.push(name.as_str());
        }
    }

    (!hosts.is_empty()).then(|| {
        format!(
            "[acme]: only the monitors' hosts answer HTTP challenges. For names that lead to {}, forward port \
             80 to one of those, or give dns_hook_file",
            hosts.join(", ")
        )
    })
}

/// The hook as a host can run it, whichever editor has saved it.
pub fn dns_hook(file: &str, text: &str) -> Result<String, String> {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    if !text.starts_with("#!") {
        return Err(format!("[acme]: {file} must be a script that begins with #!, as in #!/bin/sh"));
    }
    Ok(text)
}
