//! Where the options of `ceph` lead: [`rados::Conf`], and daemons' admin sockets.

use super::options::Globals;
use anyhow::{Context, anyhow};
use rados::Conf;
use runtime::Source;

/// The configuration of the user who is named, with the options that stood among the words of the command
/// (`-m`, `-k`, `--debug-ms 1`). An error is for the user, with stock's exit code 1.
pub fn read(globals: &Globals, options: &[(String, String)]) -> anyhow::Result<Conf> {
    let name = match (&globals.name, &globals.id) {
        (Some(name), _) => name.clone(),
        (None, Some(id)) => format!("client.{id}"),
        (None, None) => "client.admin".into(),
    };

    let conf = load(globals, &name)?;
    conf.read_env()?;
    conf.set_all(Source::CmdLine, options)?;
    Ok(conf)
}

fn load(globals: &Globals, name: &str) -> anyhow::Result<Conf> {
    let conf = Conf::new(name, globals.cluster.as_deref().unwrap_or("ceph"))?;
    for useless in conf.read_file(globals.conf.as_deref())? {
        runtime::say::aside(&useless);
    }
    Ok(conf)
}

/// Path of a daemon's admin socket, by its name and the configuration file.
pub fn admin_socket_of(globals: &Globals, daemon: &str) -> anyhow::Result<String> {
    let (_, id) = daemon.split_once('.').ok_or_else(|| anyhow!("{daemon:?} is no daemon's name"))?;
    anyhow::ensure!(!id.is_empty(), "{daemon:?} is no daemon's name");
    let conf = load(globals, daemon).with_context(|| format!("admin socket of {daemon}"))?;
    Ok(conf.config().get("admin_socket").unwrap_or_default())
}
