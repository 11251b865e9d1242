//! [`Ceph`]: the connection to a cluster's monitors. They pass the manager's commands on, so no caps for it
//! are needed.

use bytes::Bytes;
use rados_core::{Rados, monitors};
use serde_json::Value;
use std::future::Future;
use std::pin::Pin;
use types::Errno;

/// Why something is not known. The text is for the operator.
#[derive(thiserror::Error, Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The request is under way.
    #[error("The cluster has not answered yet.")]
    Waiting,
    /// The request was given up.
    #[error("The cluster does not answer.")]
    TimedOut,
    /// The user's caps do not allow this command.
    #[error("The Ceph user has no right to run \"ceph {0}\".")]
    Denied(String),
    /// The cluster's or the client's own message.
    #[error("{0}")]
    Failed(String),
}

/// A result that is on its way.
pub type Pending<T> = Pin<Box<dyn Future<Output = Result<T, Error>>>>;

/// A connection to a cluster.
pub trait Ceph {
    /// The output of a command. The request ends when the future is dropped.
    fn command(&self, command: Value) -> Pending<Bytes>;
}

/// Runs a command by a RADOS client.
pub async fn command(rados: &impl Rados, command: &Value) -> Result<Bytes, Error> {
    let answer = monitors::command(rados, &command.to_string(), Bytes::new()).await;
    let prefix = command["prefix"].as_str().unwrap_or_default();
    match answer.code {
        0 => Ok(answer.output),
        code if [Errno::EACCES, Errno::EPERM].map(Errno::negated).contains(&code) => {
            Err(Error::Denied(prefix.to_owned()))
        }
        code => Err(Error::Failed(format!("ceph {prefix}: {} ({code})", answer.text))),
    }
}
