//! [`Advice`]: what to do about one problem, with commands that can be pasted.
//!
//! A template has its commands between backticks, and capitals in them for what varies, as in `ceph pg repair
//! PG`. Those are filled in from the problem's text. A command that keeps one, such as the name of a new
//! disk, stays a part of its sentence.

mod templates;

pub use templates::for_check;

use crate::Origin;
use crate::alerts::{Problem, TEST};
use crate::text::quote;

/// Gives the template for a check's code that fits any cluster with the package.
pub type Templates = fn(&str) -> &'static str;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    Prose(String),
    /// It is complete, and quoted for a shell.
    Command(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advice(pub Vec<Part>);

/// What follows `marker` in a text, up to the first character that no daemon's or host's name has.
fn name_after<'a>(text: &'a str, marker: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(marker)?;
    rest.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c)).next()
}

fn pool(text: &str) -> Option<&str> {
    let quoted = || Some(text.split_once("pool '")?.1.rsplit_once('\'')?.0);
    let bare = || Some(text.split_once("Pool ")?.1.split_once(" has ")?.0);
    quoted().or_else(bare).or_else(|| Some(text.split_once("fails in pool ")?.1.split_once(": ")?.0))
}

fn host(problem: &Problem) -> Option<&str> {
    match problem.code.as_str() {
        "DEVICE_HEALTH" | "DEVICE_WEAR" => name_after(&problem.text, " ("),
        _ => name_after(&problem.text, "host="),
    }
}

/// The daemon, schedule or other thing that a problem is about, as commands name it.
fn name(Problem { code, subject, text, .. }: &Problem) -> Option<&str> {
    match code.as_str() {
        "BACKUP_FAILED" | "BACKUP_INCOMPLETE" | "SNAPSHOT_FAILED" | "DRILL_FAILED" => {
            Some(text.split_once(" failed at ")?.0)
        }
        "VERIFY_OVERDUE" => Some(text.rsplit_once(" schedule ")?.1.split_once(' ')?.0),
        "MON_DOWN" | "STEWARD_STANDBY_DOWN" | "RBD_MIRROR_DOWN" => Some(subject.split_once('.')?.1),
        "GATEWAY_DOWN" => Some(subject.split_once('@')?.1),
        "OSD_FLAGS" => Some(text.rsplit_once(" has flags ")?.0.rsplit(' ').next()?.trim_matches('\'')),
        code if code.starts_with("MDS_") => name_after(text, "mds."),
        _ => Some(subject),
    }
}

/// The value of a placeholder, if the problem tells it.
fn value(placeholder: &str, problem: &Problem, origin: &Origin) -> Option<String> {
    let text = problem.text.as_str();
    let value = match (placeholder, problem.code.as_str()) {
        ("FOLDER", _) => return origin.up_folder.clone(),
        ("FLAG", "OSD_FLAGS") => return Some(text.rsplit_once(" has flags ")?.1.to_lowercase()),
        ("ID", "RECENT_CRASH") => None,
        ("ID", code) if code.starts_with("MDS_") => name_after(text, "client_id: "),
        ("ID", _) => name_after(text, "osd."),
        ("NAME", _) => name(problem),
        ("HOST", _) => host(problem),
        ("POOL", _) => pool(text),
        ("PG", _) => name_after(text, ": pg "),
        ("DEVICE", _) => Some(problem.subject.as_str()),
        ("KEY", _) => text.split_once(": ").map(|(key, _)| key).filter(|key| key.starts_with("steward/")),
        _ => None,
    }?;

    // No quoting keeps a program from taking a dash for a flag, or a chat from reading its markup.
    let is_safe = !value.is_empty() && !value.starts_with('-') && !value.contains(['`', '<']);
    is_safe.then(|| value.to_owned())
}

/// A command with its placeholders filled in, and whether all are.
fn fill(command: &str, problem: &Problem, origin: &Origin) -> (String, bool) {
    let mut filled = String::new();
    let mut is_complete = true;
    let mut rest = command;
    while let Some(start) = rest.find(|c: char| c.is_ascii_uppercase()) {
        let (before, tail) = rest.split_at(start);
        let length = tail.find(|c: char| !c.is_ascii_uppercase()).unwrap_or(tail.len());
        let (placeholder, after) = tail.split_at(length);
        let value = value(placeholder, problem, origin);

        is_complete &= value.is_some();
        filled += before;
        filled += &value.map_or(placeholder.to_owned(), |value| quote(&value));
        rest = after;
    }

    (filled + rest, is_complete)
}

/// Has a command find a cluster of `loligo up`, whose files are not at the default paths.
fn aim_at_folder(command: &str) -> String {
    match command.split_once(' ').unwrap_or_default() {
        (program @ ("ceph" | "rados" | "rbd"), rest) => {
            format!("loligo {program} -c FOLDER/ceph.conf {rest}")
        }
        ("loligo", rest) => match rest.split(' ').next() {
            Some("up" | "cloud" | "schedule" | "notify" | "backup" | "steward") => {
                format!("{command} --dir FOLDER")
            }
            _ => command.to_owned(),
        },
        _ => command.to_owned(),
    }
}

/// A cluster of `loligo up` has no units, no `deploy`, and files for disks.
fn template_for_up(code: &str) -> Option<&'static str> {
    Some(match code {
        "OSD_DOWN" => "Read the OSD's log: `tail FOLDER/log/osd.ID.log`. Then start it again: `loligo up`.",
        "MON_DOWN"
        | "MON_QUORUM_LOST"
        | "MDS_ALL_DOWN"
        | "MDS_INSUFFICIENT_STANDBY"
        | "FS_WITH_FAILED_MDS"
        | "CLOUD_DOWN"
        | "CLOUD_MEMBER_DOWN"
        | "CLOUD_HOST_DOWN"
        | "GATEWAY_DOWN" => {
            "Start the daemons that do not run: `loligo up`. Their logs are in the folder `log` there."
        }
        "OSD_DISK_STALLED" | "OSD_LIMPING" | "OSD_TOO_MANY_REPAIRS" | "DEVICE_HEALTH" | "DEVICE_WEAR" => {
            "The disk below the cluster's folder may fail. Check that your backups are recent, and read the \
             kernel's log: `journalctl --dmesg --priority warning`."
        }
        "DEVICE_UNWATCHED" => {
            "Read the disks' health as root, at least daily: `loligo volume smart --osds FOLDER/osd`."
        }
        "CLOUD_AGENT_UNKNOWN" => {
            "Remove the agent's secret: `rm FOLDER/agent*/secret`. End the agent, whose guests run on: \
             `kill -9 $(cat FOLDER/run/agent*.pid)`. Then admit it again: `loligo up`."
        }
        "CLOUD_ROUTER_FAILED" => {
            "Its floating IPs do not work. The agent tries again every 15 s. Read its log: `tail \
             FOLDER/log/agent*.log`. To make a missing bridge again: `loligo up`."
        }
        "CLOUD_NETWORK_FAILED" => {
            "The servers of those ports are cut off. To make a missing bridge again: `loligo up`."
        }
        _ => return None,
    })
}

/// Where the problem names a unit or a host.
fn template_for_package(problem: &Problem) -> Option<String> {
    let subject = &problem.subject;
    let start = |place: &str, unit: &str| {
        format!(
            "On {place}, read the log as root: `journalctl --lines 50 --unit {unit}`. Then start the daemon \
             again: `systemctl restart {unit}`."
        )
    };

    Some(match problem.code.as_str() {
        "OSD_DOWN" => format!(
            "On {}, read the log as root: `tail /var/log/ceph/ceph-osd.ID.log`. Then start the OSD again: \
             `systemctl restart ceph-osd@ID`. If its disk has failed, run `loligo deploy osd replace ID \
             HOST:DISK` in the working folder. An OSD that stays down is marked out, and its data is copied \
             to others if they can take it.",
            host(problem).unwrap_or("its host")
        ),
        "MON_DOWN" => format!(
            "Without a majority of monitors the cluster stops. On the host of {subject}, read the log as \
             root: `tail /var/log/ceph/ceph-mon.NAME.log`. Then start it again: `systemctl restart \
             ceph-mon@NAME`. Replace a monitor that is lost for good."
        ),
        "STEWARD_STANDBY_DOWN" => start(&format!("the host of {subject}"), "loligo-steward@NAME"),
        "DISK_SERVICE_DOWN" => start(subject, "loligo-disks"),
        "CLOUD_HOST_DOWN" => start(subject, "loligo-agent"),
        "GATEWAY_DOWN" if subject == "nfs" => {
            "No host serves NFS. `ceph nfs cluster info` lists the daemons \
             that run. On their hosts, read the log: `journalctl -u loligo-nfs`."
                .into()
        }
        "GATEWAY_DOWN" => match subject.split_once(['.', '@'])? {
            (kind @ ("s3" | "iscsi" | "nfs"), host) => start(host, &format!("loligo-{kind}")),
            ("dashboard", host) => start(host, "loligo-dashboard@NAME"),
            _ => return None,
        },
        _ => return None,
    })
}

/// `ceph osd unset` takes one flag, and knows the two that pause as one.
fn template_for_flags(text: &str) -> String {
    let flags = text.split(' ').next().unwrap_or_default().replace("pauserd,pausewr", "pause");
    let commands: Vec<String> = flags.split(',').map(|flag| format!("`ceph osd unset {flag}`")).collect();
    format!("When the maintenance is over: {}.", commands.join(", "))
}

impl Advice {
    pub fn new(problem: &Problem, origin: &Origin, templates: Templates) -> Advice {
        let own = match problem.code.as_str() {
            TEST => Some("Nothing: this way works.".to_owned()),
            "OSDMAP_FLAGS" => Some(template_for_flags(&problem.text)),
            code if origin.up_folder.is_some() => template_for_up(code).map(str::to_owned),
            _ => template_for_package(problem),
        };
        Advice::from_template(own.as_deref().unwrap_or(templates(&problem.code)), problem, origin)
    }

    /// The command that lists all open problems.
    pub(crate) fn health_command(origin: &Origin) -> String {
        let advice = Advice::from_template("`ceph health detail`", &Problem::default(), origin);
        advice.commands().collect()
    }

    fn from_template(template: &str, problem: &Problem, origin: &Origin) -> Advice {
        let mut parts = Vec::new();
        let mut prose = String::new();
        for (n, piece) in template.split('`').enumerate() {
            if n % 2 == 0 {
                prose += piece;
                continue;
            }

            let aimed = if origin.up_folder.is_some() { aim_at_folder(piece) } else { piece.to_owned() };
            match fill(&aimed, problem, origin) {
                // A single word is the name of an option or a unit.
                (command, true) if piece.contains(' ') => {
                    parts.extend([Part::Prose(std::mem::take(&mut prose)), Part::Command(command)]);
                }
                (words, _) => prose += &format!("`{words}`"),
            }
        }

        parts.push(Part::Prose(prose));
        Advice(parts)
    }

    pub fn commands(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|part| match part {
            Part::Command(command) => Some(command.as_str()),
            Part::Prose(_) => None,
        })
    }

    /// As one line, with its commands between backticks.
    pub fn inline(&self) -> String {
        let text = |part: &Part| match part {
            Part::Prose(prose) => prose.clone(),
            Part::Command(command) => format!("`{command}`"),
        };
        self.0.iter().map(text).collect()
    }
}
