//! [`Provider`]: the server for single sign-on by OpenID Connect. [`Question`]: what it is asked.

use crate::work::Password;

/// `[openid]` of `cloud.conf`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Provider {
    /// For `--os-identity-provider`, and the page's button.
    pub name: String,
    pub issuer: String,
    pub client_id: String,
    pub client_secret: Password,
    /// Access tokens that were issued to these clients count, too.
    pub other_clients: Vec<String>,
    /// A PEM file with the CAs of its certificate, in place of this machine's.
    pub ca_file: Option<String>,
    pub scope: String,
    /// The name of its users' domain.
    pub domain: String,
    pub user_claim: String,
    pub groups_claim: Option<String>,
    /// The claim that imported users have as their `unique_id`.
    pub link_claim: String,
    /// The minutes for which a login keeps a user's credentials working; 0 for ever.
    pub authorization_ttl: Option<u32>,
}

impl Default for Provider {
    fn default() -> Provider {
        Provider {
            name: "sso".into(),
            issuer: String::new(),
            client_id: String::new(),
            client_secret: Password::new(""),
            other_clients: Vec::new(),
            ca_file: None,
            scope: "openid profile email".into(),
            domain: "Default".into(),
            user_claim: "preferred_username".into(),
            groups_claim: None,
            link_claim: "sub".into(),
            authorization_ttl: None,
        }
    }
}

impl Provider {
    /// Takes an option.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        let words = || value.split([',', ' ']).filter(|word| !word.is_empty()).map(str::to_owned);
        match key {
            _ if value.is_empty() => return Err("it is empty"),
            "name" => self.name = value.into(),
            "issuer" => self.issuer = value.into(),
            "client_id" => self.client_id = value.into(),
            "client_secret" => self.client_secret = Password::new(value),
            "other_clients" => self.other_clients = words().collect(),
            "ca_file" => self.ca_file = Some(value.into()),
            "scope" if words().any(|word| word == "openid") => self.scope = Vec::from_iter(words()).join(" "),
            "scope" => return Err("it lacks `openid`"),
            "domain" => self.domain = value.into(),
            "user_claim" => self.user_claim = value.into(),
            "groups_claim" => self.groups_claim = Some(value.into()),
            "link_claim" => self.link_claim = value.into(),
            "authorization_ttl" => {
                self.authorization_ttl = Some(value.parse().map_err(|_| "it is a number of minutes")?);
            }
            _ => return Err("there is no such option"),
        }

        Ok(())
    }
}

/// The key of a user's links to identity providers, in Keystone's form.
pub const FEDERATED: &str = "federated";

/// Who a user is at an identity provider.
#[derive(Clone, Copy, Debug, Hash)]
pub struct FederatedId<'a> {
    pub idp_id: &'a str,
    /// Only a login here writes it, and then `unique_id` is that issuer's subject.
    pub issuer: Option<&'a str>,
    pub unique_id: &'a str,
}

/// The answer to the last two is `{"token": ..., "user": ...}`: the token's claims, and the user's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// Gives its metadata.
    Discover,
    /// Redeems an authorization code for an ID token.
    Redeem { code: Password, verifier: Password, redirect_uri: String },
    /// Looks an access token up (RFC 7662).
    Introspect(Password),
}
