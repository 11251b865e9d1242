//! `loligo cloud issue-credential`: the administrator's files log in by an application credential. No second
//! factor binds that, so the user can have one.

use crate::folder::read_optional;
use crate::random::random;
use anyhow::Context;
use cloud_client::Openrc;
use data_encoding::HEXLOWER;
use runtime::{say, write_secret};
use std::fs;
use std::path::Path;
use tls::client_files::variable;

const AUTH_TYPE: &str = "v3applicationcredential";

/// The password stays as a comment: it may be written nowhere else, and the web page needs it. Terraform
/// would prefer it to the credential, so a shell that has it must forget it.
fn switch_openrc(text: &str, id: &str, secret: &str) -> String {
    let mut switched = String::new();
    for line in text.lines() {
        if line.trim_start().starts_with("export OS_PASSWORD=") {
            switched += "# ";
        }
        switched += line;
        switched += "\n";
    }

    switched += "export OS_PASSWORD=\n";
    switched += &format!("export OS_AUTH_TYPE={AUTH_TYPE}\n");
    switched += &format!("export OS_APPLICATION_CREDENTIAL_ID={id}\n");
    switched += &format!("export OS_APPLICATION_CREDENTIAL_SECRET={secret}\n");
    switched
}

/// Changes the cloud that has this password, if one has.
fn switch_yaml(text: &str, password: &str, id: &str, secret: &str) -> Option<String> {
    let has_password = |line: &String| {
        let value = line.trim().strip_prefix("password:");
        value.is_some_and(|value| value.trim().trim_matches(['"', '\'']) == password)
    };

    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let at = lines.iter().position(has_password)?;
    let auth = lines[..at].iter().rposition(|line| line.trim() == "auth:")?;

    let (indent, _) = lines[at].split_once("password:")?;
    lines[at] = format!(
        "{indent}application_credential_id: \"{id}\"\n{indent}application_credential_secret: \"{secret}\""
    );
    lines.insert(auth, lines[auth].replace("auth:", &format!("auth_type: {AUTH_TYPE}")));
    Some(lines.join("\n") + "\n")
}

pub async fn issue(openrc: &Path, passcode: Option<String>) -> anyhow::Result<()> {
    let file = openrc.display();
    let login = Openrc::read(openrc)?.with_passcode(passcode);
    let text = fs::read_to_string(openrc)?;
    if variable(&text, "OS_AUTH_TYPE") == Some(AUTH_TYPE) {
        let remedy = "to replace it, delete the last four lines, and remove the # before the password";
        login.open().await.with_context(|| format!("the credential of {file} does not log in; {remedy}"))?;
        return Ok(say::line(&format!("{file} has an application credential already"))?);
    }

    // It is unrestricted, because `deploy` and `up` make the steward's credential with it.
    let api = login.open().await?;
    let name = format!("openrc-{}", HEXLOWER.encode(&random()[..4]));
    let credential = api.create_unrestricted_credential(&name, "The login of openrc and clouds.yaml").await?;
    let id = credential.id.to_string();
    let secret = credential.secret.context("the cloud has made a credential without a secret")?;

    // The `openrc` comes last: while it has the password, the command can be repeated.
    let yaml = openrc.with_file_name("clouds.yaml");
    if let Some(old) = read_optional(&yaml)? {
        let password = variable(&text, "OS_PASSWORD").unwrap_or_default();
        match switch_yaml(&old, password, &id, &secret) {
            Some(new) => write_secret(&yaml, &new)?,
            None => {
                say::aside(&format!("{} lacks the password of {file}, and stays as it is", yaml.display()))
            }
        }
    }
    write_secret(openrc, &switch_openrc(&text, &id, &secret))?;

    Ok(say::line(&format!(
        "{file} logs in by the application credential {name}. Read it into your shell again, and set up a \
         second factor in the web page"
    ))?)
}
