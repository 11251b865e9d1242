//! The words between the deployer and a host: one line of JSON each. Both ends are the same build.

use deploy_core::facts::Host;
use deploy_core::outlook::{Endpoint, Readings};
use deploy_core::takeover::Task;
use deploy_core::{Failure, Step};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, BufRead, ErrorKind, Read, Write};

const LINE_BYTES_MAX: u64 = 16 << 20;

/// Texts of the working folder's files, by name.
pub type Files = BTreeMap<String, String>;

#[derive(Serialize, Deserialize)]
pub enum Request {
    /// Tell the facts, with the findings at these paths. `None` asks for all disks and partitions.
    #[serde(rename = "Look")]
    GatherFacts(Option<Vec<String>>),
    Take(Step, Files),
    Perform(Task),
    /// Look for what will break later. The host has this name among the endpoints.
    Inspect(String, Vec<Endpoint>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Level {
    Debug,
    /// The state of a long wait. Only a terminal shows it.
    Progress,
    Info,
    Warning,
    Error,
}

#[derive(Serialize, Deserialize)]
pub enum Reply {
    /// The host's program has started.
    Hello,
    /// A line for the operator. More replies follow.
    #[serde(rename = "Said")]
    Log(Level, String),
    #[serde(rename = "Seen")]
    Facts(Box<Host>),
    Done(Files),
    /// The answer to a [`Task`].
    Performed(serde_json::Value),
    Inspected(Readings),
    Failed(Failure),
}

pub fn send(to: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    to.write_all((serde_json::to_string(message)? + "\n").as_bytes())?;
    to.flush()
}

/// Reads one line of bounded length. The end of the stream is an error.
pub fn line(from: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    match from.take(LINE_BYTES_MAX).read_line(&mut line)? {
        0 => Err(ErrorKind::UnexpectedEof.into()),
        _ => Ok(line),
    }
}

pub fn receive<T: DeserializeOwned>(from: &mut impl BufRead) -> io::Result<T> {
    Ok(serde_json::from_str(&line(from)?)?)
}

/// Any error as a failure with a next step.
pub fn failure(error: anyhow::Error) -> Failure {
    error.downcast().unwrap_or_else(|e| Failure::new(format!("{e:#}"), Failure::AGAIN))
}
