//! `loligo agent`: runs the cloud's servers on one host.
//!
//! Ring 4. `agent-core` decides; here are the loop (`run`), the requests to the cloud (`cloud`), the
//! hypervisor (`machines`), its networks (`nets`), and what a host knows of itself (`host`).

mod cloud;
mod host;
mod machines;
mod nets;
mod run;

use anyhow::{Context, bail};
use runtime::Program;
use std::path::PathBuf;

const PROGRAM: Program = Program {
    kind: "agent",
    usage: "usage: loligo agent --dir DIR --cloud URL --host NAME [options]
  --dir DIR          folder of the agent: logs, consoles, and the file `secret` with which the cloud lets it in
  --cloud URL        the cloud's compute service, such as http://10.0.0.1:5000/compute
  --host NAME        this host's name in the cloud
  --ceph-conf FILE   the Ceph cluster that has the disks; its keyring has the key of the user cinder
  --connect URI      libvirt's daemon, in the words of virsh (qemu:///system)
  --fake             no libvirt and no networks: machines exist only in memory, for tests of the cloud
  -f                 stay in the foreground, -d also log to stderr",
};

/// The agent's own flags.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Own {
    dir: PathBuf,
    cloud: String,
    host: String,
    ceph_conf: Option<PathBuf>,
    connect: String,
    is_fake: bool,
}

/// Takes the agent's own flags out of all.
fn split(args: Vec<String>) -> anyhow::Result<(Own, Vec<String>)> {
    let (mut dir, mut cloud, mut host, mut ceph_conf) = (None, None, None, None);
    let (mut connect, mut is_fake, mut rest) = ("qemu:///system".to_owned(), false, Vec::new());
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        let (name, glued) = match arg.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (arg.clone(), None),
        };
        let mut value =
            || glued.clone().or_else(|| args.next()).with_context(|| format!("{name} needs a value"));
        match name.as_str() {
            "--dir" => dir = Some(PathBuf::from(value()?)),
            "--cloud" => cloud = Some(value()?),
            "--host" => host = Some(value()?),
            "--ceph-conf" => ceph_conf = Some(PathBuf::from(value()?)),
            "--connect" => connect = value()?,
            "--fake" => is_fake = true,
            _ => rest.push(arg),
        }
    }
    let (Some(dir), Some(cloud), Some(host)) = (dir, cloud, host) else {
        bail!("--dir, --cloud and --host are needed\n{}", PROGRAM.usage)
    };
    Ok((Own { dir, cloud, host, ceph_conf, connect, is_fake }, rest))
}

/// Runs `loligo agent` with the arguments behind its name.
pub fn main(args: Vec<String>) -> anyhow::Result<()> {
    if args.iter().any(|a| a == "-h" || a == "--help") {
        println!("{}", PROGRAM.usage);
        return Ok(());
    }
    let (mut own, rest) = split(args)?;
    std::fs::create_dir_all(own.dir.join("consoles")).with_context(|| own.dir.display().to_string())?;
    own.dir = own.dir.canonicalize()?;
    let file = |name: &str| own.dir.join(name).display().to_string();
    let flags = [
        "-i".to_owned(),
        own.host.clone(),
        format!("--log-file={}", file("agent.log")),
        format!("--pid-file={}", file("agent.pid")),
        format!("--admin-socket={}", file("agent.asok")),
    ];
    let Some(start) = PROGRAM.start(flags.into_iter().chain(rest).collect())? else { return Ok(()) };
    start.run(|daemon| run::serve(own, daemon))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_agents_own_flags_are_taken_out_and_the_others_left() {
        let args = |line: &str| line.split(' ').map(str::to_owned).collect();
        let (own, rest) = split(args("--dir /d -f --cloud=http://c:1/compute --host n --fake")).unwrap();
        assert_eq!((own.cloud.as_str(), own.host.as_str(), own.is_fake), ("http://c:1/compute", "n", true));
        assert_eq!(rest, ["-f"]);
        assert!(split(args("--dir /d --host n")).is_err() && split(args("--dir")).is_err());
    }
}
