//! [`Session`]: one host, for `loligo takeover`, which has its own plan and no working folder.

use crate::link::{self, Link};
use crate::report::Report;
use crate::wire::{Files, Level, Reply, Request};
use deploy_core::takeover::Task;
use deploy_core::{Failure, Step, Target};
use serde::de::DeserializeOwned;
use std::sync::OnceLock;

/// Its calls block. The host's warnings go to stderr.
pub struct Session {
    name: String,
    link: Link,
    report: Report,
}

/// The script has the program's hash, which takes a while.
fn start_script() -> Result<&'static str, Failure> {
    static SCRIPT: OnceLock<Result<String, String>> = OnceLock::new();
    let script = SCRIPT.get_or_init(|| link::start_script().map_err(|e| e.to_string()));
    script.as_deref().map_err(|e| Failure::new(format!("cannot read this program: {e}"), Failure::AGAIN))
}

impl Session {
    pub fn open(host: &str, user: Option<&str>) -> Result<Session, Failure> {
        let target: Target = host.parse().map_err(|why| Failure::new(why, Failure::AGAIN).on(host))?;
        let link = Link::open(&target, user, start_script()?)?;
        Ok(Session { name: target.name, link, report: Report::new(Level::Warning, false) })
    }

    /// Takes a step of a deployment, with the files that [`Step::takes`] names.
    pub fn take(&mut self, step: Step, files: Files) -> Result<(), Failure> {
        self.link.request(&Request::Take(step, files), &self.report).map(drop)
    }

    pub fn perform<T: DeserializeOwned>(&mut self, task: Task) -> Result<T, Failure> {
        let answer = match self.link.request(&Request::Perform(task), &self.report)? {
            Reply::Performed(answer) => serde_json::from_value(answer).ok(),
            _ => None,
        };
        answer.ok_or_else(|| Failure::new("it answers out of turn", Failure::AGAIN).on(&self.name))
    }
}
