//! The commands of `radosgw-admin`, and RADOS Gateway's admin API, which runs the same.
//!
//! Parameters have the API's names, and answers stock's JSON.

mod arguments;
mod buckets;
mod master_key;
mod notifications;
mod purge;
mod usage;
mod users;

pub use arguments::Admin;
pub use buckets::change_limits;
pub use master_key::{Resealed, replace_master_key};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::response::Response;
use arguments::{READ, WRITE};
use s3_store::LocalFuture;
use serde_json::{Value, json};

pub(crate) const ROOT: &str = "/admin/";

/// The API: method, path, selecting parameter, the cap that it needs, and the command that it runs.
pub const ROUTES: &[(&str, &str, &str, &str, &str)] = &[
    ("PUT", "user", "key", "users", "key create"),
    ("DELETE", "user", "key", "users", "key rm"),
    ("PUT", "user", "caps", "users", "caps add"),
    ("DELETE", "user", "caps", "users", "caps rm"),
    ("GET", "user", "quota", "users", "quota get"),
    ("PUT", "user", "quota", "users", "quota set"),
    ("GET", "user", "", "users", "user info"),
    ("PUT", "user", "", "users", "user create"),
    ("POST", "user", "", "users", "user modify"),
    ("DELETE", "user", "", "users", "user rm"),
    ("GET", "metadata/user", "", "metadata", "user list"),
    ("PUT", "bucket", "quota", "buckets", "quota set"),
    ("GET", "bucket", "", "buckets", "bucket info"),
    ("PUT", "bucket", "", "buckets", "bucket link"),
    ("DELETE", "bucket", "", "buckets", "bucket rm"),
    ("GET", "usage", "", "usage", "usage show"),
    ("DELETE", "usage", "", "usage", "usage trim"),
];

/// The commands, with the parameters that each takes beside `uid` and `tenant`.
pub const COMMANDS: &[(&str, &str)] = &[
    (
        "user create",
        "display-name email access-key secret-key generate-key key-type user-caps max-buckets suspended",
    ),
    ("user modify", "display-name email access-key secret-key generate-key key-type max-buckets suspended"),
    ("user info", "access-key email stats sync"),
    ("user list", ""),
    ("user rm", "purge-data bypass-governance bypass-legal-hold"),
    ("user suspend", ""),
    ("user enable", ""),
    ("user stats", "sync"),
    ("key create", "access-key secret-key generate-key key-type"),
    ("key rm", "access-key key-type"),
    ("caps add", "user-caps"),
    ("caps rm", "user-caps"),
    ("quota get", "quota-type"),
    ("quota set", "quota-type bucket max-size max-size-kb max-objects enabled"),
    ("quota enable", "quota-type bucket"),
    ("quota disable", "quota-type bucket"),
    ("global quota get", "quota-type"),
    ("global quota set", "quota-type max-size max-size-kb max-objects enabled"),
    ("global quota enable", "quota-type"),
    ("global quota disable", "quota-type"),
    ("bucket list", "bucket max-entries marker"),
    ("bucket stats", "bucket"),
    ("bucket info", "bucket stats"),
    ("bucket link", "bucket bucket-id new-bucket-name"),
    ("bucket chown", "bucket"),
    ("bucket rm", "bucket purge-objects bypass-governance bypass-legal-hold"),
    ("topic list", ""),
    ("topic get", "topic"),
    ("topic stats", "topic"),
    ("topic dump", "topic max-entries"),
    ("topic rm", "topic"),
    ("notification list", "bucket"),
    ("notification get", "bucket notification-id"),
    ("notification rm", "bucket notification-id"),
    ("webhook allow", "network port"),
    ("webhook deny", "network port"),
    ("webhook rm", "network port"),
    ("webhook list", ""),
    ("usage show", "bucket start end show-entries show-summary"),
    ("usage trim", "bucket start end remove-all"),
    ("gc process", "include-all"),
    ("lc process", ""),
];

impl Admin<'_> {
    /// Runs one of [`COMMANDS`]. Null is no output.
    pub fn run<'a>(&'a self, command: &'a str) -> LocalFuture<'a, Result<Value>> {
        Box::pin(async move {
            if COMMANDS.iter().all(|(name, _)| *name != command) {
                return Err(Error::not_implemented(&format!("`{command}`")));
            } else if let Some((name, _)) = self.parameters.iter().find(|(name, _)| !takes(command, name)) {
                return Err(Error::not_implemented(&format!("`{command}` with {name}")));
            }

            self.store.registry.refresh().await?;
            self.master.follow(self.store).await?;
            match command.split_once(' ').unwrap_or_default() {
                ("user" | "key" | "caps", _) => users::run(self, command).await,
                ("quota", verb) => buckets::quota(self, verb).await,
                ("global", rest) => buckets::global_quota(self, rest.trim_start_matches("quota ")).await,
                ("bucket", verb) => buckets::run(self, verb).await,
                ("topic", verb) => notifications::topic(self, verb).await,
                ("notification", verb) => notifications::notification(self, verb).await,
                ("webhook", verb) => notifications::webhook(self, verb).await,
                ("usage", verb) => usage::run(self, verb).await,
                ("gc", _) => {
                    let age =
                        if self.flag("include-all")? == Some(true) { 0 } else { self.store.tuning.grace };
                    Ok(self.store.sweep(age).await.map(|()| Value::Null)?)
                }
                _ => Ok(self.store.expire_all().await.map(|()| Value::Null)?),
            }
        })
    }
}

fn takes(command: &str, parameter: &str) -> bool {
    let own = COMMANDS.iter().filter(|(name, _)| *name == command).flat_map(|(_, taken)| taken.split(' '));
    own.chain(["uid", "tenant"]).any(|known| known == parameter)
}

pub(crate) async fn serve(call: &mut Call) -> Result<Response> {
    let method = call.head.method.clone();
    let path = call.key.trim_end_matches('/').to_owned();
    let is_selected = |selector: &str| selector.is_empty() || call.head.parameter(selector).is_some();
    let route = ROUTES.iter().find(|route| (route.0, route.1) == (&method, &path) && is_selected(route.2));
    let caps = call
        .who
        .user
        .as_ref()
        .map(|user| &user.caps)
        .filter(|caps| !caps.is_empty() && !call.who.is_read_only && call.who.actor.is_none());

    let caps = caps.ok_or_else(|| Error::denied("The user has no caps."))?;
    let (_, _, selector, cap, command) =
        route.ok_or_else(|| Error::not_implemented(&format!("{method} {ROOT}{path}")))?;
    let (needed, name) = if method == "GET" { (READ, "read") } else { (WRITE, "write") };
    if caps.get(*cap).is_none_or(|has| has & needed == 0) {
        return Err(Error::denied(format!("The user lacks the cap {cap}={name}.")));
    }

    // An empty parameter counts as absent. But an unknown one may select another command, as `subuser` does.
    let is_kept = |(name, value): &&(String, String)| {
        (!value.is_empty() || !takes(command, name))
            && name != selector
            && !name.starts_with("X-Amz-")
            && (name != "format" || value != "json")
    };
    let mut parameters: Vec<(String, String)> =
        call.head.parameters.iter().filter(is_kept).cloned().collect();

    // A quota may come as JSON, in the form in which it is shown.
    let body = call.whole_body(true).await?;
    let quota = match serde_json::from_slice::<Value>(&body) {
        Err(e) if *selector == "quota" && !body.is_empty() => {
            return Err(Error::invalid(format!("The quota is no JSON: {e}.")));
        }
        parsed => parsed.unwrap_or_default(),
    };

    for name in
        ["enabled", "max_size", "max_size_kb", "max_objects"].into_iter().filter(|_| *selector == "quota")
    {
        parameters.extend(quota.get(name).map(|value| (name.replace('_', "-"), value.to_string())));
    }

    let output = Admin { store: &call.store, master: &call.master, parameters }.run(command).await?;
    let output = match *selector {
        _ if method == "DELETE" && *selector != "caps" => Value::Null,
        "key" => output["keys"].clone(),
        "caps" => output["caps"].clone(),
        _ => output,
    };

    Ok(if output == json!(null) {
        Response::empty(200)
    } else {
        Response::text(200, "application/json", output.to_string())
    })
}
