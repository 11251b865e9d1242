//! What the demo needs of a machine where it is not root. All that is missing is reported at once, each with
//! the command that provides it.

use super::namespace::{LAST_ID, SubordinateIds};
use crate::{packages, util};
use anyhow::{bail, ensure};
use std::fs;
use std::io::ErrorKind;
use std::process::Command;

const TUN: &str = "/dev/net/tun";

/// The size of the ranges of subordinate ids that `useradd` hands out, and where the first one begins.
const RANGE_SIZE: u64 = 65536;
const FIRST_RANGE: u64 = 100_000;

/// Settings that forbid user namespaces: the name, the value that forbids them, and one that allows them.
const SYSCTLS: [(&str, &str, &str); 3] = [
    ("user.max_user_namespaces", "0", "10000"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
];

/// Something that the machine lacks.
struct Problem {
    what: String,
    remedy: String,
}

/// A line of `/etc/subuid` or `/etc/subgid`.
struct IdRange {
    /// A user's name or id.
    owner: String,
    first: u32,
    count: u32,
}

impl IdRange {
    fn parse(line: &str) -> Option<IdRange> {
        let (owner, numbers) = line.split_once(':')?;
        let (first, count) = numbers.split_once(':')?;
        Some(IdRange { owner: owner.to_owned(), first: first.parse().ok()?, count: count.parse().ok()? })
    }
}

fn parse_ranges(text: &str) -> Vec<IdRange> {
    text.lines().filter_map(IdRange::parse).collect()
}

/// The user's ids, from the texts of `/etc/subuid` and `/etc/subgid`.
fn subordinate_ids(subuid: &str, subgid: &str, user: &str, uid: u32) -> Result<SubordinateIds, Problem> {
    let uids = parse_ranges(subuid);
    let gids = parse_ranges(subgid);

    let is_users = |range: &IdRange| range.owner == user || range.owner == uid.to_string();
    let is_usable = |range: &&IdRange| is_users(range) && range.count >= LAST_ID;
    if let Some(uid_range) = uids.iter().find(is_usable)
        && let Some(gid_range) = gids.iter().find(is_usable)
    {
        return Ok(SubordinateIds { first_uid: uid_range.first, first_gid: gid_range.first });
    }

    let mut first_free = FIRST_RANGE;
    for range in uids.iter().chain(&gids) {
        first_free = first_free.max(u64::from(range.first) + u64::from(range.count));
    }

    let free = format!("{first_free}-{}", first_free + RANGE_SIZE - 1);
    Err(Problem {
        what: format!("The user {user} has no {RANGE_SIZE} subordinate ids in /etc/subuid and /etc/subgid"),
        remedy: format!("sudo usermod --add-subuids {free} --add-subgids {free} {user}"),
    })
}

/// The packages of the demo's commands, and all that `loligo up --cloud` would install.
fn needed_packages() -> Vec<&'static str> {
    let mut needed = vec!["ceph-common", "python3-openstackclient", "openssh-client", "procps", "uidmap"];
    needed.extend(packages::CLIENTS.iter().filter(|name| name.starts_with("qemu-")));
    needed.extend(packages::GUESTS);
    needed.push("haproxy");
    if !packages::is_debian_12() {
        needed.push("libvirt-daemon-driver-secret");
    }
    needed
}

fn check_packages() -> Option<Problem> {
    let missing = packages::missing(&needed_packages());
    if missing.is_empty() {
        return None;
    }

    let mut names = Vec::new();
    let mut install = "sudo apt-get install --no-install-recommends".to_owned();
    if missing.iter().any(|spec| spec.contains('=')) {
        install += " --allow-downgrades";
    }

    for spec in missing {
        if let Some((name, version)) = spec.split_once('=') {
            names.push(format!("{name} ({version})"));
            install += &format!(" '{spec}'");
        } else {
            names.push(spec.to_owned());
            install += &format!(" {spec}");
        }
    }

    Some(Problem {
        what: format!("These packages are not installed: {}", names.join(", ")),
        remedy: format!("sudo apt-get update && {install}"),
    })
}

fn check_user_namespaces() -> Option<Problem> {
    let mut probe = Command::new("unshare");
    probe.args(["--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "true"]);
    let error = match probe.output() {
        Ok(output) if output.status.success() => return None,
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(e) => format!("cannot run unshare: {e}"),
    };

    let what = format!("This user may not create user namespaces ({error})");
    for (name, forbidding, allowing) in SYSCTLS {
        let value = fs::read_to_string(format!("/proc/sys/{}", name.replace('.', "/"))).unwrap_or_default();
        if value.trim() == forbidding {
            return Some(Problem { what, remedy: format!("sudo sysctl {name}={allowing}") });
        }
    }

    let remedy = "# A container or a chroot may forbid them. Run the demo outside it.".to_owned();
    Some(Problem { what, remedy })
}

fn check_tun() -> Option<Problem> {
    let error = fs::File::options().read(true).write(true).open(TUN).err()?;
    let remedy = match error.kind() {
        ErrorKind::PermissionDenied => format!("sudo chmod 0666 {TUN}"),
        _ => "sudo modprobe tun".to_owned(),
    };
    Some(Problem { what: format!("{TUN}, which connects guests, cannot be opened: {error}"), remedy })
}

/// Fails unless the machine has all that the demo needs. Changes nothing.
pub fn check() -> anyhow::Result<SubordinateIds> {
    ensure!(
        Command::new("dpkg-query").arg("--version").output().is_ok(),
        "the demo needs Debian 12 or 13, and this system has no dpkg. Run it in a virtual machine with Debian.\n\
         Storage alone runs on any Linux: cargo run -- up --dir /tmp/loligo"
    );

    let user = util::stdout(Command::new("id").arg("-un"))?;
    let subuid = fs::read_to_string("/etc/subuid").unwrap_or_default();
    let subgid = fs::read_to_string("/etc/subgid").unwrap_or_default();
    let ids = subordinate_ids(&subuid, &subgid, user.trim(), rustix::process::geteuid().as_raw());

    let mut problems = Vec::new();
    problems.extend(check_packages());
    problems.extend(check_user_namespaces());
    problems.extend(check_tun());
    match ids {
        Ok(ids) if problems.is_empty() => return Ok(ids),
        Ok(_) => {}
        Err(problem) => problems.push(problem),
    }

    let mut report = String::new();
    for Problem { what, remedy } in problems {
        report += &format!("\n{what}\n    {remedy}\n");
    }
    bail!(
        "this machine is not ready for the demo without root.\n{report}\nThen run `cargo xtask demo` again."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_found_by_name_or_id_if_it_is_large_enough() {
        let subuid = "bob:100000:65536\nann:165536:10\nann:200000:65536\n";
        let subgid = "# a comment\n1000:300000:65536\n";

        let ids = subordinate_ids(subuid, subgid, "ann", 1000).ok().unwrap();
        assert_eq!(ids.first_uid, 200_000);
        assert_eq!(ids.first_gid, 300_000);
    }

    #[test]
    fn the_suggested_range_overlaps_nobodys() {
        let problem = subordinate_ids("ann:100000:65536\n", "bob:165536:65536\n", "ann", 1000).err().unwrap();
        assert_eq!(
            problem.remedy,
            "sudo usermod --add-subuids 231072-296607 --add-subgids 231072-296607 ann"
        );
    }
}
