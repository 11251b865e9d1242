//! What the commands share that act on one server, and need only a login at the cloud.

use anyhow::{anyhow, bail};
use cloud_api::compute::servers::Server;
use cloud_client::{Api, Call, Openrc, refusal_message};
use cmdline::ClusterDir;
use std::path::Path;

/// The `OS_*` variables go before `LOLIGO_DIR`: who has read a member's `openrc` must not act as `admin`.
pub(super) fn login(dir: &ClusterDir, openrc: Option<&Path>) -> anyhow::Result<Openrc> {
    match (openrc, dir.flag()) {
        (Some(_), Some(_)) => bail!("give --dir or --openrc, not both"),
        (None, None) if std::env::var_os("OS_AUTH_URL").is_some() => Openrc::of_environment(),
        (None, None) if dir.path().is_none() => {
            bail!("name a login by --openrc FILE or --dir DIR, or source an openrc")
        }
        (named, _) => Openrc::read(&dir.openrc(named)),
    }
}

/// Makes a call. Of a refusal, only the cloud's sentence is the error.
pub(super) async fn send<'a, T: 'a>(call: Call<'a, T>) -> anyhow::Result<T> {
    call.await.map_err(|error| match &error {
        cloud_client::Error::Refused { response, .. } => match refusal_message(response) {
            Some(message) => anyhow!(message),
            None => error.into(),
        },
        _ => error.into(),
    })
}

/// A name is looked for in the login's project. By its id, an administrator finds any server.
pub(super) async fn find_server(api: &Api, name: &str) -> anyhow::Result<Server> {
    if cloud_api::is_uuid(name) {
        return send(api.show::<Server>(&name.into())).await;
    }

    let pattern = format!("^{}$", regex_lite::escape(name));
    let mut found = send(api.list::<Server>(&[("name", pattern.as_str())])).await?;
    found.retain(|server| server.name == name);
    match found.len() {
        0 => bail!("the project has no server {name:?}"),
        1 => Ok(found.remove(0)),
        count => bail!("{count} servers are named {name:?}: give the id of one"),
    }
}
