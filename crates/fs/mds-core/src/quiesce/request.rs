//! [`QuiesceRequest`]: the arguments of `quiesce db`, checked.

use command::CommandRequest;
use std::collections::BTreeSet;
use std::time::Duration;
use types::Errno;

const SET_ID_MAX: usize = 256;
const PATH_MAX: usize = 4096;

type Refusal = (Errno, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Include,
    Exclude,
    /// The roots become the only members. A set that has ended begins again.
    Reset,
    Release,
    Cancel,
    Query,
}

const OPERATIONS: [(&str, Operation); 6] = [
    ("include", Operation::Include),
    ("exclude", Operation::Exclude),
    ("reset", Operation::Reset),
    ("release", Operation::Release),
    ("cancel", Operation::Cancel),
    ("query", Operation::Query),
];

#[derive(Debug)]
pub(crate) struct QuiesceRequest {
    pub(super) operation: Operation,
    pub(super) set_id: Option<String>,
    /// Absolute paths without `.`, `..` or empty names.
    pub(super) roots: BTreeSet<String>,
    pub(super) timeout: Option<Duration>,
    pub(super) expiration: Option<Duration>,
    /// How long the answer may wait for the set to be quiesced or released.
    pub(super) await_for: Option<Duration>,
    pub(super) if_version: Option<u64>,
    /// A query without an id also lists the sets that have ended.
    pub(super) all: bool,
}

fn invalid(why: impl Into<String>) -> Refusal {
    (Errno::EINVAL, why.into())
}

fn seconds(command: &CommandRequest, name: &str) -> Result<Option<Duration>, Refusal> {
    if !command.has(name) {
        return Ok(None);
    }

    match command.float(name) {
        Some(seconds) if seconds >= 0.0 => {
            Ok(Some(Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)))
        }
        _ => Err(invalid(format!("{name} must be a number of seconds, 0 or more"))),
    }
}

/// The path of a root, which may be a URL: `a/b`, `file:/a/b` or `file://FS_NAME/a/b`.
fn parse_root(root: &str, fs_name: &str) -> Result<String, Refusal> {
    if root.len() > PATH_MAX {
        return Err((Errno::ENAMETOOLONG, format!("a root is longer than {PATH_MAX} bytes")));
    }

    let refuse = |why: &str| Err(invalid(format!("the root '{}' {why}", root.escape_debug())));
    let mut path = match root.split_once(':') {
        Some(("file", path)) => path,
        Some((scheme, _)) if !scheme.contains('/') => return refuse("is neither a path nor a file: URL"),
        _ => root,
    };

    if let Some(rest) = path.strip_prefix("//") {
        let (authority, below) = rest.split_once('/').unwrap_or((rest, ""));
        if !authority.is_empty() && authority != fs_name {
            return refuse("names another file system");
        }
        path = below;
    }

    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => _ = names.pop(),
            name => names.push(name),
        }
    }

    Ok(format!("/{}", names.join("/")))
}

impl QuiesceRequest {
    pub fn parse(command: &CommandRequest, fs_name: &str) -> Result<QuiesceRequest, Refusal> {
        let mut named = OPERATIONS.into_iter().filter(|(flag, _)| command.flag(flag));
        let operation = named.next().map_or(Operation::Include, |(_, operation)| operation);
        if named.next().is_some() {
            return Err(invalid(
                "Operations [include, exclude, reset, release, cancel, query] are mutually exclusive",
            ));
        }

        let roots: BTreeSet<String> =
            command.list("roots").iter().map(|root| parse_root(root, fs_name)).collect::<Result<_, _>>()?;
        let if_version = command.int("if_version").and_then(|version| u64::try_from(version).ok());
        if command.has("if_version") && if_version.is_none() {
            return Err(invalid("if_version must be a whole number, 0 or more"));
        }

        let is_query = operation == Operation::Include && roots.is_empty();
        let request = QuiesceRequest {
            operation: if is_query { Operation::Query } else { operation },
            set_id: command.str("set_id"),
            roots,
            timeout: seconds(command, "timeout")?,
            expiration: seconds(command, "expiration")?,
            await_for: seconds(command, "await_for")?.or(command.flag("await").then_some(Duration::MAX)),
            if_version,
            all: command.flag("all"),
        };

        match request.contradiction() {
            Some(why) => Err(invalid(why)),
            None => Ok(request),
        }
    }

    fn contradiction(&self) -> Option<&'static str> {
        use Operation::{Cancel, Exclude, Include, Query, Release, Reset};

        let has_roots = !self.roots.is_empty();
        let has_id = self.set_id.is_some();
        let is_about_one_set = self.changes_times() || self.await_for.is_some() || self.if_version.is_some();
        Some(match self.operation {
            _ if self.set_id.as_ref().is_some_and(|id| id.len() > SET_ID_MAX) => {
                "The set id is longer than 256 bytes"
            }
            Release | Cancel if has_roots => "Operations [release, cancel] don't take roots",
            Cancel if !has_id && !self.all => {
                "Operation `cancel` requires a `--set-id` or `--all` to cancel all active sets"
            }
            Reset if !has_id => "Operation `reset` requires a `--set-id`",
            Reset if !has_roots => "Operation `reset` expects at least one root",
            Query if has_roots => "Operation `query` doesn't take any roots",
            // Stock releases the set then.
            Exclude if !has_roots => "Operation `exclude` expects at least one root",
            Exclude | Release if !has_id => "Operations [exclude, release] require a `--set-id`",
            Cancel | Query if !has_id && is_about_one_set => {
                "`--timeout`, `--expiration`, `--await` and `--if-version` require a `--set-id`"
            }
            Include if !has_id && self.if_version > Some(0) => "A new set has the version 0",
            _ => return None,
        })
    }

    pub(super) fn includes_roots(&self) -> bool {
        matches!(self.operation, Operation::Include | Operation::Reset)
    }

    pub(super) fn is_change(&self) -> bool {
        self.operation != Operation::Query || self.changes_times()
    }

    fn changes_times(&self) -> bool {
        self.timeout.is_some() || self.expiration.is_some()
    }

    pub(super) fn excludes(&self, root: &str) -> bool {
        match self.operation {
            Operation::Exclude => self.roots.contains(root),
            Operation::Reset => !self.roots.contains(root),
            Operation::Cancel => true,
            Operation::Include | Operation::Release | Operation::Query => false,
        }
    }
}
