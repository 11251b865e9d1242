//! Commands for monitors, the manager, OSDs and PGs.
//!
//! Those for the monitors as a service go over the client's own session. For one daemon that is named, a
//! session is opened and closed again.

use crate::ffi::{Given, Handle, Input, List, Out, OutBuffer, Text, answer, give};
use crate::rados::Client;
use crate::rados::pools::fill_names;
use bytes::Bytes;
use monc::{Answer, TellClient, failed};
use rados::Errno;
use rados::monitors::{self, CommandAnswer};
use serde_json::Value;
use std::ffi::c_int;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;
use types::{OsdId, PgId};

/// Limits commands for monitors and the manager.
const MON_TIMEOUT: &str = "rados_mon_op_timeout";
/// Limits commands for OSDs and PGs.
const OSD_TIMEOUT: &str = "rados_osd_op_timeout";

/// A command as the program gave it.
struct Command {
    text: String,
    input: Bytes,
}

impl Command {
    fn new(words: List<Text>, count: usize, input: Input, len: usize) -> Result<Command, Errno> {
        let text: Result<String, Errno> = words.items(count)?.iter().map(Text::str).collect();
        Ok(Command { text: text?, input: input.copy(len)? })
    }
}

/// Where the output of a command goes, and the text about it.
struct Outputs {
    output: Out<Given>,
    output_len: Out<usize>,
    text: Out<Given>,
    text_len: Out<usize>,
}

impl Outputs {
    /// Gives both, or nulls for an error; answers the command's code. (Programs free both in any case.)
    fn fill(self, run: impl FnOnce() -> Result<Answer, Errno>) -> c_int {
        answer(|| {
            let answer = run().unwrap_or_else(failed);
            give(self.output, self.output_len, &answer.outbl);
            give(self.text, self.text_len, answer.outs.as_bytes());
            Ok(answer.code)
        })
    }
}

/// Sends a command to a daemon, and waits for its answer.
fn tell<F: Future<Output = Answer>>(
    client: Handle<Client>,
    timeout_option: &str,
    command: Result<Command, Errno>,
    to: Outputs,
    send: impl FnOnce(Rc<TellClient>, Command) -> F + Send,
) -> c_int {
    to.fill(|| {
        let command = command?;
        client.get()?.tell_within(timeout_option, |daemons| async move { Ok(send(daemons, command).await) })
    })
}

impl Client {
    /// Sends a command to the monitors.
    fn command(&self, text: String, input: Bytes) -> Result<Answer, Errno> {
        self.call_monitors(|local| async move {
            let CommandAnswer { code, text: outs, output: outbl } =
                monitors::command(&local, &text, input).await;
            Ok(Answer { code, outs, outbl })
        })
    }

    /// The same, and waits for the map that has the change.
    pub fn command_and_map(&self, command: Value) -> Result<c_int, Errno> {
        let answer = self.command(command.to_string(), Bytes::new())?;
        if answer.code < 0 {
            return Err(Errno::new(-answer.code));
        }
        self.newest_map().map(|()| 0)
    }

    /// Runs async code with sessions of its own to daemons, and waits for it. That works before `connect`,
    /// too.
    pub fn tell<T: Send, F: Future<Output = Result<T, Errno>>>(
        &self,
        work: impl FnOnce(Rc<TellClient>) -> F + Send,
    ) -> Result<T, Errno> {
        self.tell_within(MON_TIMEOUT, work)
    }

    /// The same for as long as an option allows, with the login.
    fn tell_within<T: Send, F: Future<Output = Result<T, Errno>>>(
        &self,
        timeout_option: &str,
        work: impl FnOnce(Rc<TellClient>) -> F + Send,
    ) -> Result<T, Errno> {
        let conf = self.conf().clone();
        let limit = self.limit(timeout_option).unwrap_or(Duration::MAX);
        let main = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.map_err(|_| Errno::EAGAIN)?;
            let response = async {
                let work = async { work(Rc::new(conf.teller().await?)).await };
                tokio::time::timeout(limit, work).await.unwrap_or(Err(Errno::ETIMEDOUT))
            };
            tokio::task::LocalSet::new().block_on(&runtime, response)
        };

        // The caller may be a thread of another runtime, which cannot run ours.
        std::thread::scope(|s| s.spawn(main).join()).unwrap_or(Err(Errno::EIO))
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_mon_command(
    client: Handle<Client>,
    words: List<Text>,
    count: usize,
    input: Input,
    input_len: usize,
    output: Out<Given>,
    output_len: Out<usize>,
    text: Out<Given>,
    text_len: Out<usize>,
) -> c_int {
    let command = Command::new(words, count, input, input_len);
    let to = Outputs { output, output_len, text, text_len };
    to.fill(|| {
        let command = command?;
        client.get()?.command(command.text, command.input)
    })
}

/// To a monitor by its name or rank.
#[unsafe(no_mangle)]
extern "C" fn rados_mon_command_target(
    client: Handle<Client>,
    name: Text,
    words: List<Text>,
    count: usize,
    input: Input,
    input_len: usize,
    output: Out<Given>,
    output_len: Out<usize>,
    text: Out<Given>,
    text_len: Out<usize>,
) -> c_int {
    let command = Command::new(words, count, input, input_len);
    let to = Outputs { output, output_len, text, text_len };
    let name = name.str().map(str::to_owned);
    tell(client, MON_TIMEOUT, command, to, |daemons, c| async move {
        let name = match name {
            Ok(name) => match name.parse() {
                Ok(rank) => daemons.monitor_of_rank(rank).await.ok_or(Errno::ENOENT),
                Err(_) => Ok(name),
            },
            Err(e) => Err(e),
        };

        match name {
            Ok(name) => daemons.monitor(&name, c.text, c.input).await,
            Err(e) => failed(e),
        }
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_mgr_command(
    client: Handle<Client>,
    words: List<Text>,
    count: usize,
    input: Input,
    input_len: usize,
    output: Out<Given>,
    output_len: Out<usize>,
    text: Out<Given>,
    text_len: Out<usize>,
) -> c_int {
    let command = Command::new(words, count, input, input_len);
    let to = Outputs { output, output_len, text, text_len };
    tell(client, MON_TIMEOUT, command, to, |daemons, c| async move {
        daemons.manager(None, c.text, c.input).await
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_mgr_command_target(
    client: Handle<Client>,
    name: Text,
    words: List<Text>,
    count: usize,
    input: Input,
    input_len: usize,
    output: Out<Given>,
    output_len: Out<usize>,
    text: Out<Given>,
    text_len: Out<usize>,
) -> c_int {
    let command = Command::new(words, count, input, input_len);
    let to = Outputs { output, output_len, text, text_len };
    let name = name.given().map_or(Ok(""), |_| name.str());
    let command = name.and(command);
    let name = name.unwrap_or_default().to_owned();
    tell(client, MON_TIMEOUT, command, to, |daemons, c| async move {
        daemons.manager(Some(&name), c.text, c.input).await
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_osd_command(
    client: Handle<Client>,
    osd: c_int,
    words: List<Text>,
    count: usize,
    input: Input,
    input_len: usize,
    output: Out<Given>,
    output_len: Out<usize>,
    text: Out<Given>,
    text_len: Out<usize>,
) -> c_int {
    let command = Command::new(words, count, input, input_len);
    let to = Outputs { output, output_len, text, text_len };
    let command = if osd < 0 { Err(Errno::EINVAL) } else { command };
    tell(client, OSD_TIMEOUT, command, to, |daemons, c| async move {
        daemons.osd(OsdId(osd), c.text, c.input).await
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_pg_command(
    client: Handle<Client>,
    pg: Text,
    words: List<Text>,
    count: usize,
    input: Input,
    input_len: usize,
    output: Out<Given>,
    output_len: Out<usize>,
    text: Out<Given>,
    text_len: Out<usize>,
) -> c_int {
    let command = Command::new(words, count, input, input_len);
    let to = Outputs { output, output_len, text, text_len };
    let pg = pg.str().and_then(|pg| pg.parse::<PgId>().map_err(|()| Errno::EINVAL));
    let command = pg.and(command);
    let pg = pg.unwrap_or_default();
    tell(client, OSD_TIMEOUT, command, to, |daemons, c| async move { daemons.pg(pg, c.text, c.input).await })
}

#[unsafe(no_mangle)]
extern "C" fn rados_ping_monitor(
    client: Handle<Client>,
    name: Text,
    to: Out<Given>,
    len: Out<usize>,
) -> c_int {
    answer(|| {
        let name = name.str()?.to_owned();
        let text = client.get()?.tell(|to| async move { to.ping(&name).await })?;
        give(to, len, text.as_bytes());
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_inconsistent_pg_list(
    client: Handle<Client>,
    pool: i64,
    to: OutBuffer,
    size: usize,
) -> c_int {
    answer(|| {
        let command = serde_json::json!({
            "prefix": "pg ls", "pool": pool, "states": ["inconsistent"], "format": "json",
        });
        let request =
            |to: Rc<TellClient>| async move { Ok(to.manager(None, command.to_string(), Bytes::new()).await) };
        let answer = client.get()?.tell(request)?;
        if answer.code < 0 {
            return Err(Errno::new(-answer.code));
        }

        let all: Value = serde_json::from_slice(&answer.outbl).map_err(|_| Errno::EINVAL)?;
        let pgs = all.get("pg_stats").unwrap_or(&all).as_array().into_iter().flatten();
        fill_names(pgs.filter_map(|pg| pg["pgid"].as_str()), to, size)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_buffer_free(buffer: Given) {
    buffer.free();
}
