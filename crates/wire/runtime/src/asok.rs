//! The admin socket: a UNIX stream on which `ceph daemon` asks (`src/common/admin_socket.cc` of stock).
//!
//! A request is JSON up to a zero byte (or a newline); the answer is a big-endian length and that many bytes.
//! `ceph daemon` first asks for `get_command_descriptions`, checks what the user typed against it, then sends
//! the command; so commands are registered with their signatures. One request per connection, at most
//! [`MAX_REQUEST`] bytes, within [`REQUEST_TIMEOUT`].
//!
//! A part of a process that comes and goes, an open image for example, lends its commands
//! ([`AdminSocket::lend`]). They go with it, and may take their time.

use crate::config::Config;
use serde_json::{Map, Value, json};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};

/// Longest request.
pub const MAX_REQUEST: usize = 1 << 20;
/// How long a client may take to ask.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// What a handler answers: 0 or a positive errno, and the text (output, or what is wrong).
pub type Answer = (i32, String);
type Answering = Pin<Box<dyn Future<Output = Answer>>>;

#[derive(Clone)]
enum Handler {
    AtOnce(Rc<dyn Fn(&Value) -> Answer>),
    Later(Rc<dyn Fn(Value) -> Answering>),
}

struct Command {
    signature: String,
    help: String,
    handler: Handler,
}

/// The commands of a process's admin socket.
#[derive(Clone, Default)]
pub struct AdminSocket {
    commands: Rc<RefCell<BTreeMap<String, Command>>>,
}

/// A bound socket; its file goes when this goes.
pub struct BoundSocket {
    path: PathBuf,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for BoundSocket {
    fn drop(&mut self) {
        self.task.abort();
        let _ = std::fs::remove_file(&self.path);
        files().remove(&(std::process::id(), self.path.clone()));
    }
}

/// Files of bound sockets, each with the process that made it.
static FILES: Mutex<BTreeSet<(u32, PathBuf)>> = Mutex::new(BTreeSet::new());

fn files() -> MutexGuard<'static, BTreeSet<(u32, PathBuf)>> {
    FILES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Removes the files of this process's sockets: for a library whose program ends without a word. A child that
/// the program forked leaves its parent's files alone.
pub fn remove_files() {
    // (A child may have been forked while another thread held the lock.)
    let Ok(files) = FILES.try_lock() else { return };
    let me = std::process::id();
    for (_, path) in files.iter().filter(|(process, _)| *process == me) {
        let _ = std::fs::remove_file(path);
    }
}

/// A command of a part of the process. It goes when this goes.
pub struct CommandGuard {
    socket: AdminSocket,
    prefix: String,
}

impl Drop for CommandGuard {
    fn drop(&mut self) {
        let gone = self.socket.commands.borrow_mut().remove(&self.prefix);
        // (Its end may need the list.)
        drop(gone);
    }
}

impl AdminSocket {
    /// With the commands that each process has: `help`, `get_command_descriptions`, `version`, `git_version`,
    /// `0`.
    pub fn new(version: &str) -> AdminSocket {
        let s = AdminSocket::default();
        let me = Rc::downgrade(&s.commands);
        s.register("help", "list available commands", move |_| {
            let Some(c) = me.upgrade() else { return (0, "{}".into()) };
            let c = c.borrow();
            let rows = c.iter().filter(|(_, c)| !c.help.is_empty()).map(|(k, c)| (k.clone(), json!(c.help)));
            let rows: Map<String, Value> = rows.collect();
            (0, pretty(&Value::Object(rows)))
        });

        let me = Rc::downgrade(&s.commands);
        s.register("get_command_descriptions", "list available commands", move |_| {
            let Some(c) = me.upgrade() else { return (0, "{}".into()) };
            (0, descriptions(&c.borrow()).to_string())
        });

        let release = types::Release::NEWEST;
        let v = pretty(&json!({
            "version": version, "release": release.name(), "release_type": "stable", "loligo": release.banner,
        }));
        s.register("version", "get ceph version", move |_| (0, v.clone()));
        let v = pretty(&json!({ "git_version": version }));
        s.register("git_version", "get git sha1", move |_| (0, v.clone()));

        // The version of the admin socket protocol itself.
        s.register("0", "", |_| (0, "2".into()));
        s
    }

    /// Registers a command by its signature: words, and parameters as
    /// `name=var,type=CephString[,req=false][,n=N]`. The words are the request's `prefix`. A command
    /// registered again replaces the first.
    pub fn register(&self, signature: &str, help: &str, handler: impl Fn(&Value) -> Answer + 'static) {
        self.insert(signature, help, Handler::AtOnce(Rc::new(handler)));
    }

    /// Registers a command of a part of the process, which may take its time to answer.
    #[must_use = "the command goes when this goes"]
    pub fn lend<F: Future<Output = Answer> + 'static>(
        &self,
        signature: &str,
        help: &str,
        handler: impl Fn(Value) -> F + 'static,
    ) -> CommandGuard {
        let handler = Handler::Later(Rc::new(move |request| Box::pin(handler(request))));
        CommandGuard { socket: self.clone(), prefix: self.insert(signature, help, handler) }
    }

    fn insert(&self, signature: &str, help: &str, handler: Handler) -> String {
        let prefix = command::signature::prefix(signature).to_owned();
        let c = Command { signature: signature.into(), help: help.into(), handler };
        self.commands.borrow_mut().insert(prefix.clone(), c);
        prefix
    }

    /// A request as JSON, and the handler of its command; without one, the refusal.
    fn find(&self, request: &str) -> (Value, Result<Handler, Answer>) {
        let request: Value = match serde_json::from_str(request) {
            Ok(v @ Value::Object(_)) => v,
            // The oldest clients send the bare command.
            _ => json!({"prefix": request.trim()}),
        };

        let prefix = request.get("prefix").and_then(Value::as_str).unwrap_or("").to_owned();
        let handler = self.commands.borrow().get(&prefix).map(|c| c.handler.clone());
        (request, handler.ok_or_else(|| (22, format!("unknown command '{prefix}'"))))
    }

    /// Runs one request whose command answers at once. (Lent ones are for the socket alone.)
    pub fn answer(&self, request: &str) -> Answer {
        match self.find(request) {
            (request, Ok(Handler::AtOnce(h))) => h(&request),
            (_, Ok(Handler::Later(_))) => (95, "this command is for the admin socket".to_owned()),
            (_, Err(refusal)) => refusal,
        }
    }

    /// Runs one request of the socket.
    async fn run(&self, request: &str) -> Answer {
        match self.find(request) {
            (request, Ok(Handler::AtOnce(h))) => h(&request),
            (request, Ok(Handler::Later(h))) => h(request).await,
            (_, Err(refusal)) => refusal,
        }
    }

    /// Binds the socket that the configuration names, if it names one.
    pub fn open(&self, config: &Config) -> io::Result<Option<BoundSocket>> {
        let path = config.str("admin_socket");
        if path.is_empty() {
            return Ok(None);
        }

        let bound = self.bind(Path::new(&path)).map_err(|e| {
            let kind = e.kind();
            io::Error::new(kind, format!("admin socket {path}: {e}"))
        })?;
        let mode = config.str("admin_socket_mode");
        if let Ok(mode) = u32::from_str_radix(&mode, 8) {
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode & 0o777))?;
        }

        Ok(Some(bound))
    }

    /// Binds the socket and serves it on the current `LocalSet`.
    pub fn bind(&self, path: &Path) -> io::Result<BoundSocket> {
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir).map_err(|e| {
                let hint = "`systemd-tmpfiles --create` makes /run/ceph";
                io::Error::new(e.kind(), format!("cannot make its folder {} ({hint}): {e}", dir.display()))
            })?;
        }

        // A file left by a dead process is in the way; one that answers belongs to a living one.
        if path.exists() {
            if std::os::unix::net::UnixStream::connect(path).is_ok() {
                return Err(io::Error::new(io::ErrorKind::AddrInUse, "another process listens there"));
            }
            std::fs::remove_file(path)?;
        }

        let listener = UnixListener::bind(path)?;
        files().insert((std::process::id(), path.to_owned()));
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755))?;

        let me = self.clone();
        let task = crate::spawn_local(async move {
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => {
                        let me = me.clone();
                        crate::spawn_local(async move {
                            if let Err(e) = serve(&me, stream).await {
                                tracing::debug!("admin socket: {e}");
                            }
                        });
                    }
                    Err(e) => {
                        tracing::warn!("admin socket: accept: {e}");
                        tokio::time::sleep(Duration::from_secs(1)).await;
                    }
                }
            }
        });
        Ok(BoundSocket { path: path.to_owned(), task })
    }
}

async fn serve(me: &AdminSocket, mut stream: UnixStream) -> io::Result<()> {
    let mut request = Vec::new();
    let read = async {
        let mut buf = [0u8; 4096];
        loop {
            let n = stream.read(&mut buf).await?;
            if n == 0 || request.len() + n > MAX_REQUEST {
                return Err(io::Error::from(io::ErrorKind::InvalidData));
            }

            match buf[..n].iter().position(|b| *b == 0 || *b == b'\n') {
                Some(end) => {
                    request.extend_from_slice(&buf[..end]);
                    return Ok(());
                }
                None => request.extend_from_slice(&buf[..n]),
            }
        }
    };
    tokio::time::timeout(REQUEST_TIMEOUT, read).await.map_err(|_| io::ErrorKind::TimedOut)??;

    let answer = to_bytes(me.run(&String::from_utf8_lossy(&request)).await);
    let len = u32::try_from(answer.len()).map_err(|_| io::ErrorKind::InvalidData)?;
    stream.write_all(&len.to_be_bytes()).await?;
    stream.write_all(&answer).await?;
    stream.shutdown().await
}

/// An answer as the socket gives it.
pub(crate) fn to_bytes((errno, text): Answer) -> Vec<u8> {
    if errno == 0 {
        return text.into_bytes();
    }
    let name = io::Error::from_raw_os_error(errno).to_string();
    let name = name.split(" (os error").next().unwrap_or("").to_owned();
    format!("ERROR: ({errno}) {name}\n{text}").into_bytes()
}

/// As stock prints JSON (4 spaces).
pub fn pretty(v: &Value) -> String {
    // Newlines inside strings are escaped, so each line's leading spaces are indentation: twice serde_json's
    // two.
    let mut out = String::new();
    for line in format!("{v:#}").lines() {
        let indent = line.len() - line.trim_start_matches(' ').len();
        out.extend(std::iter::repeat_n(' ', indent));
        out.push_str(line);
        out.push('\n');
    }

    out
}

fn descriptions(commands: &BTreeMap<String, Command>) -> Value {
    let row = |c: &Command| {
        let sig = command::signature::json(&c.signature);
        json!({"sig": sig, "help": c.help, "module": "", "perm": "", "flags": 0})
    };
    Value::Object(command::signature::numbered(commands.values().map(row)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn socket() -> AdminSocket {
        let s = AdminSocket::new("16.2.15");
        s.register("echo it name=what,type=CephString name=more,type=CephString,n=N,req=false", "say", |v| {
            match v["what"].as_str() {
                Some(w) => (0, w.to_owned()),
                None => (22, "say what?".into()),
            }
        });
        s
    }

    #[test]
    fn commands_are_described_run_and_refused() {
        let s = socket();
        let send = |request| to_bytes(s.answer(request));
        assert_eq!(send(r#"{"prefix":"echo it","what":"x"}"#), b"x");
        assert_eq!(send(r#"{"prefix":"echo it"}"#), b"ERROR: (22) Invalid argument\nsay what?");
        assert!(send(r#"{"prefix":"nope"}"#).starts_with(b"ERROR: (22)"));
        assert_eq!(send("0"), b"2");

        let d: Value = serde_json::from_slice(&send(r#"{"prefix":"get_command_descriptions"}"#)).unwrap();
        let sigs: Vec<&Value> = d.as_object().unwrap().values().map(|c| &c["sig"]).collect();
        assert!(sigs.contains(&&json!(["echo", "it", {"name": "what", "type": "CephString"},
                     {"name": "more", "type": "CephString", "n": "N", "req": "false"}])));
    }

    #[tokio::test(flavor = "current_thread")]
    async fn the_socket_answers_and_a_second_owner_is_refused() {
        tokio::task::LocalSet::new()
            .run_until(async {
                let dir = tempfile::tempdir().unwrap();
                let path = dir.path().join("asok");
                let s = socket();
                let bound = s.bind(&path).unwrap();
                assert!(s.bind(&path).is_err());

                let send = async |request: &str| {
                    let mut c = UnixStream::connect(&path).await.unwrap();
                    c.write_all(request.as_bytes()).await.unwrap();
                    let mut answer = Vec::new();
                    c.read_to_end(&mut answer).await.unwrap();
                    answer
                };
                let answer = send("{\"prefix\":\"echo it\",\"what\":\"hello\"}\0").await;
                assert_eq!(answer, b"\0\0\0\x05hello");

                let later = s.lend("disk flush a/b", "", async |_: Value| {
                    tokio::task::yield_now().await;
                    (0, "done".to_owned())
                });
                assert_eq!(s.answer("disk flush a/b").0, 95);
                assert_eq!(send("disk flush a/b\n").await, b"\0\0\0\x04done");

                drop(later);
                assert_eq!(s.answer("disk flush a/b").0, 22, "it went with its part");
                drop(bound);
                assert!(!path.exists());
            })
            .await;
    }
}
