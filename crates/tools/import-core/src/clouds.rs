//! A login in openstacksdk's `clouds.yaml`.

use crate::check;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Deserialize)]
struct File {
    clouds: BTreeMap<String, Cloud>,
}

/// One entry. Keys that concern other programs are ignored.
#[derive(Deserialize, Default)]
#[serde(default)]
pub struct Cloud {
    auth: BTreeMap<String, Option<String>>,
    auth_type: Option<String>,
    /// Without one, the catalog must have only one.
    pub region_name: Option<String>,
    /// `public`, `internal` or `admin`.
    #[serde(alias = "endpoint_type")]
    pub interface: Option<String>,
    /// The file of the CAs.
    pub cacert: Option<String>,
    verify: Option<bool>,
}

/// The entry with this name, or the only one. `secure` is the text of `secure.yaml`, which adds to it.
pub fn parse(text: &str, secure: Option<&str>, name: Option<&str>) -> Result<Cloud, String> {
    // The library's own message would quote the line, which may have the password.
    let read = |text| {
        serde_saphyr::from_str::<File>(text).map_err(|e| match e.location() {
            Some(at) => format!("line {}, column {} is not as in a clouds.yaml", at.line(), at.column()),
            None => "it has no `clouds:`".to_owned(),
        })
    };

    let mut clouds = read(text)?.clouds;
    let names = clouds.keys().cloned().collect::<Vec<_>>();
    let name = match (name, &names[..]) {
        (Some(name), _) => name,
        (None, [only]) => only,
        (None, _) => return Err(format!("name one of its clouds with --os-cloud: {}", names.join(", "))),
    };

    let mut cloud =
        clouds.remove(name).ok_or_else(|| format!("it has no cloud {name}, but {}", names.join(", ")))?;
    let secrets = secure
        .map(read)
        .transpose()
        .map_err(|why| format!("secure.yaml: {why}"))?
        .and_then(|mut file| file.clouds.remove(name));

    cloud.auth.extend(secrets.into_iter().flat_map(|secrets| secrets.auth));
    check(cloud.verify != Some(false), "`verify: false` would send the password to anybody: give `cacert`")?;
    cloud.login().and(cloud.keystone())?;
    Ok(cloud)
}

impl Cloud {
    fn get(&self, key: &str) -> Option<&str> {
        self.auth.get(key)?.as_deref()
    }

    fn need(&self, key: &str) -> Result<&str, String> {
        self.get(key).ok_or_else(|| format!("`auth` has no `{key}`"))
    }

    /// The URL of Keystone's API v3.
    pub fn keystone(&self) -> Result<String, String> {
        Ok(format!("{}/v3", self.need("auth_url")?.trim_end_matches('/').trim_end_matches("/v3")))
    }

    /// A user or a project: by its id, or by its name and domain.
    fn named(&self, what: &str, names: [&str; 2]) -> Result<Value, String> {
        if let Some(id) = self.get(&format!("{what}_id")) {
            return Ok(json!({"id": id}));
        }

        let of_domain = |by: &str| {
            let value =
                self.get(&format!("{what}_domain_{by}")).or_else(|| self.get(&format!("domain_{by}")));
            Some(json!({by: value?}))
        };
        let domain =
            of_domain("id").or_else(|| of_domain("name")).unwrap_or_else(|| json!({"id": "default"}));
        Ok(json!({"name": self.get(names[1]).map_or_else(|| self.need(names[0]), Ok)?, "domain": domain}))
    }

    /// The body that gets a token.
    pub fn login(&self) -> Result<Value, String> {
        match self.auth_type.as_deref().unwrap_or("password") {
            "password" | "v3password" => {
                let mut user = self.named("user", ["username", "user_name"])?;
                user["password"] = self.need("password")?.into();
                let scope = json!({"project": self.named("project", ["project_name", "tenant_name"])?});
                Ok(
                    json!({"auth": {"identity": {"methods": ["password"], "password": {"user": user}}, "scope": scope}}),
                )
            }
            "v3applicationcredential" => {
                let [id, secret] =
                    ["id", "secret"].map(|key| self.need(&format!("application_credential_{key}")));
                let credential = json!({"id": id?, "secret": secret?});
                Ok(
                    json!({"auth": {"identity": {"methods": ["application_credential"], "application_credential": credential}}}),
                )
            }
            other => Err(format!(
                "the auth_type {other} is not supported: use a password or an application credential"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "clouds:\n  old: &old\n    auth: {auth_url: 'http://k:5000/', username: 007, project_name: no}\n    \
        identity_api_version: 3\n  other:\n    <<: *old\n    verify: false\n";

    #[test]
    fn values_stay_as_they_are_typed_and_secure_yaml_adds_the_password() {
        let cloud = parse(FILE, Some("clouds: {old: {auth: {password: 1.10}}}"), Some("old")).unwrap();
        let login = cloud.login().unwrap();
        let user = &login["auth"]["identity"]["password"]["user"];
        assert_eq!(
            [&user["name"], &user["password"], &login["auth"]["scope"]["project"]["name"]],
            ["007", "1.10", "no"]
        );
        assert_eq!(cloud.keystone().unwrap(), "http://k:5000/v3");
    }

    #[test]
    fn a_refusal_names_the_cause_and_no_secret() {
        let refusal = |text, name| format!("{:#}", parse(text, None, name).err().unwrap());
        assert!(refusal(FILE, None).contains("old, other"));
        assert!(refusal(FILE, Some("old")).contains("no `password`"));
        assert!(refusal(FILE, Some("other")).contains("cacert"));
        let message = refusal("clouds:\n  a:\n    auth:\n      password: [hidden\n", None);
        assert!(message.contains("line") && !message.contains("hidden"), "{message}");
    }
}
