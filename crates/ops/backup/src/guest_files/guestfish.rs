//! [`Guestfish`]: libguestfs's shell with its appliance, as a child process.
//!
//! Each command is followed by an `echo` of a random marker, which the guest cannot know. So output of any
//! bytes has a sure end. A command has failed if it has written to stderr.

use super::disk_server::DiskServer;
use super::refusal::Refusal;
use crate::waiting::Wait;
use anyhow::{Context, anyhow, bail, ensure};
use bytes::{Bytes, BytesMut};
use rustix::process::{Pid, Resource, Rlimit, Signal};
use std::fs::{File, Permissions};
use std::io::{ErrorKind, Read, Seek};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;
use tokio::sync::watch;
use tokio::time::timeout;

/// guestfish cuts a line of 8,192 bytes, and would run its rest as another command.
const LINE_BYTES_MAX: usize = 8000;
/// Of output that is not streamed. It holds the names of about a million files.
const OUTPUT_BYTES_MAX: usize = 32 << 20;
const ERROR_BYTES_MAX: u64 = 16 << 10;
const PIECE_BYTES: usize = 64 << 10;
/// An overlay holds what the replay of a journal writes. XFS has the largest journals, of 2 GiB.
const OVERLAY_BYTES_MAX: u64 = 4 << 30;
/// It outlasts a store's outage, and the first build of the appliance.
const SILENCE_MAX: Duration = Duration::from_secs(900);
/// An emulated appliance starts in about 20 seconds.
const SILENCE_REPORTED: Duration = Duration::from_secs(30);
const SILENCE_ADVICE: &str = "if KVM is broken here, as inside some virtual machines, set \
                              LIBGUESTFS_BACKEND_SETTINGS=force_tcg; `libguestfs-test-tool` shows more";
const TIME_TO_QUIT: Duration = Duration::from_secs(5);
/// QEMU's system call filter, as libvirt sets it for guests.
const SANDBOX: &str = "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny";

pub fn private_folder() -> anyhow::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("loligo-files.").permissions(Permissions::from_mode(0o700));
    builder.tempdir().context("cannot make a temporary folder")
}

/// A line for guestfish, in which each argument stays text. The dash keeps guestfish running after an error.
fn command_line(command: &str, arguments: &[&[u8]]) -> Result<Vec<u8>, Refusal> {
    let mut line = format!("-{command}").into_bytes();
    for argument in arguments {
        line.extend(b" \"");
        for &byte in *argument {
            match byte {
                0 => return Err(Refusal("a path cannot have a zero byte".into())),
                1..0x20 | b'"' | b'\\' => line.extend(format!("\\x{byte:02x}").bytes()),
                _ => line.push(byte),
            }
        }
        line.push(b'"');
    }

    if line.len() > LINE_BYTES_MAX {
        return Err(Refusal("the path is too long".into()));
    }
    Ok(line)
}

/// The process group of guestfish and QEMU, the folder with their overlays, and a receiver of
/// [`DiskServer::appliances`].
struct Process(Option<(Child, TempDir, watch::Receiver<()>)>);

impl Drop for Process {
    /// guestfish quits and cleans up when its pipes are closed, unless the appliance hangs.
    fn drop(&mut self) {
        let Some((mut child, folder, running)) = self.0.take() else { return };
        std::thread::spawn(move || {
            let deadline = Instant::now() + TIME_TO_QUIT;
            while matches!(child.try_wait(), Ok(None)) {
                if Instant::now() > deadline {
                    let _ = rustix::process::kill_process_group(Pid::from_child(&child), Signal::KILL);
                }
                std::thread::sleep(Duration::from_millis(20));
            }

            drop(folder);
            drop(running);
        });
    }
}

pub struct Guestfish {
    input: pipe::Sender,
    output: pipe::Receiver,
    errors: File,
    /// With its newline.
    marker: String,
    /// Output that may be the marker's beginning.
    held_back: BytesMut,
    /// From a command until its marker.
    is_busy: bool,
    store_failure: watch::Receiver<String>,
    _process: Process,
    /// The file system at the appliance's root.
    pub mounted: Option<String>,
}

impl Guestfish {
    fn spawn(server: &DiskServer) -> anyhow::Result<Guestfish> {
        let folder = private_folder()?;
        let errors =
            File::options().read(true).append(true).create(true).open(folder.path().join("errors"))?;

        let mut command = Command::new("guestfish");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors.try_clone()?).process_group(0);
        command
            .env("LIBGUESTFS_BACKEND", "direct")
            .env("LIBGUESTFS_TMPDIR", folder.path())
            .env("LC_ALL", "C");
        command.env_remove("LIBGUESTFS_DEBUG").env_remove("LIBGUESTFS_TRACE");
        let mut child = command.spawn().map_err(|error| match error.kind() {
            ErrorKind::NotFound => anyhow!(
                "reading a guest's files needs libguestfs on {}: apt-get install guestfish",
                runtime::short_host()
            ),
            _ => anyhow!("cannot run guestfish: {error}"),
        })?;

        let pipes = child.stdin.take().zip(child.stdout.take());
        let process = Process(Some((child, folder, server.appliances.subscribe())));
        let (input, output) = pipes.context("guestfish has no pipes")?;

        // An earlier appliance has met the earlier failures.
        let mut store_failure = server.failure.clone();
        store_failure.mark_unchanged();
        Ok(Guestfish {
            input: pipe::Sender::from_owned_fd(input.into())?,
            output: pipe::Receiver::from_owned_fd(output.into())?,
            errors,
            marker: format!("{}\n", crate::new_password()),
            held_back: BytesMut::new(),
            is_busy: false,
            store_failure,
            _process: process,
            mounted: None,
        })
    }

    /// Starts an appliance with these disks. It is unusable once the store has failed a read.
    pub async fn launch(disks: &DiskServer) -> anyhow::Result<Self> {
        let mut guestfish = Guestfish::spawn(disks)?;
        guestfish.call("set-autosync", &[b"false"]).await?;
        guestfish.call("config", &[b"-sandbox", SANDBOX.as_bytes()]).await?;
        for socket in &disks.sockets {
            let server = format!("server:'unix:{}'", socket.display());
            let arguments = ["", "readonly:true", "format:raw", "protocol:nbd", server.as_str()];
            guestfish.call("add-drive", &arguments.map(str::as_bytes)).await?;
        }

        // A launch that succeeds may print warnings.
        if let Err(why) = guestfish.try_call("launch", &[]).await?
            && !guestfish.is_usable().await
        {
            bail!("libguestfs does not start; `libguestfs-test-tool` shows more: {why}");
        }

        let qemu = guestfish.try_text("get-pid", &[]).await?;
        let qemu = qemu.and_then(|pid| Pid::from_raw(pid.parse().ok()?)).context("QEMU has ended")?;
        let limit = Rlimit { current: Some(OVERLAY_BYTES_MAX), maximum: Some(OVERLAY_BYTES_MAX) };
        // This fails only under a limit that is lower already.
        let _ = rustix::process::prlimit(Some(qemu), Resource::Fsize, limit);
        Ok(guestfish)
    }

    pub async fn is_usable(&mut self) -> bool {
        !self.is_busy && self.call("ping-daemon", &[]).await.is_ok()
    }

    /// Begins a command. [`Guestfish::next_piece`] gives its output.
    pub async fn send(&mut self, command: &str, arguments: &[&[u8]]) -> anyhow::Result<()> {
        let mut lines = command_line(command, arguments)?;
        lines.extend(format!("\necho {}", self.marker).bytes());

        self.is_busy = true;
        self.input.write_all(&lines).await.context("guestfish has ended")
    }

    fn take_errors(&mut self) -> anyhow::Result<Option<String>> {
        let mut bytes = Vec::new();
        self.errors.rewind()?;
        (&self.errors).take(ERROR_BYTES_MAX).read_to_end(&mut bytes)?;
        if bytes.is_empty() {
            return Ok(None);
        }

        self.errors.set_len(0)?;
        let text = String::from_utf8_lossy(&bytes).replace("libguestfs: error: ", "");
        Ok(Some(text.trim().replace(char::is_control, " ")))
    }

    /// Adds output to `held_back`, and returns its length.
    async fn read(&mut self) -> anyhow::Result<usize> {
        self.held_back.reserve(PIECE_BYTES);
        if let Ok(read) = timeout(SILENCE_REPORTED, self.output.read_buf(&mut self.held_back)).await {
            return Ok(read?);
        }

        let _wait = Wait::begin(format!("still waiting for libguestfs: {SILENCE_ADVICE}"));
        let read = timeout(SILENCE_MAX - SILENCE_REPORTED, self.output.read_buf(&mut self.held_back)).await;
        Ok(read.context("libguestfs does not answer")??)
    }

    /// `None` at the end of the command's output, whether it has succeeded or not.
    async fn next_output(&mut self) -> anyhow::Result<Option<Bytes>> {
        loop {
            // The appliance sees only a disk's error, and some of its tools then go on with what they have.
            if self.store_failure.has_changed().context("the backup is closed")? {
                bail!("{}", *self.store_failure.borrow());
            }

            if self.held_back.len() > self.marker.len() {
                let length = self.held_back.len() - self.marker.len();
                return Ok(Some(self.held_back.split_to(length).freeze()));
            }
            if self.held_back[..] == *self.marker.as_bytes() {
                self.held_back.clear();
                self.is_busy = false;
                return Ok(None);
            }

            if self.read().await? == 0 {
                bail!("guestfish has ended: {}", self.take_errors()?.unwrap_or_default());
            }
        }
    }

    /// `None` when the command has succeeded.
    pub async fn next_piece(&mut self) -> anyhow::Result<Option<Bytes>> {
        let piece = self.next_output().await?;
        if piece.is_none()
            && let Some(why) = self.take_errors()?
        {
            bail!("libguestfs cannot read it all: {why}");
        }
        Ok(piece)
    }

    /// The inner error is the command's own.
    pub async fn try_call(
        &mut self,
        command: &str,
        arguments: &[&[u8]],
    ) -> anyhow::Result<Result<Vec<u8>, String>> {
        self.send(command, arguments).await?;

        let mut output = Vec::new();
        while let Some(piece) = self.next_output().await? {
            output.extend_from_slice(&piece);
            ensure!(
                output.len() <= OUTPUT_BYTES_MAX,
                Refusal(format!("the listing is longer than {} MiB", OUTPUT_BYTES_MAX >> 20))
            );
        }

        Ok(self.take_errors()?.map_or(Ok(output), Err))
    }

    pub async fn call(&mut self, command: &str, arguments: &[&[u8]]) -> anyhow::Result<Vec<u8>> {
        self.try_call(command, arguments).await?.map_err(|why| anyhow!("libguestfs: {why}"))
    }

    /// A command's output without its last newline. `None` if the command has failed.
    pub async fn try_text(&mut self, command: &str, arguments: &[&[u8]]) -> anyhow::Result<Option<String>> {
        let output = self.try_call(command, arguments).await?.ok();
        Ok(output.map(|bytes| String::from_utf8_lossy(&bytes).trim_end_matches('\n').to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WaitStatus;
    use crate::tests::mutate;
    use rng::Rng;

    /// One without a process. The sender stands for its output.
    fn piped(store_failure: watch::Receiver<String>) -> (Guestfish, pipe::Sender) {
        let (input, _) = pipe::pipe().unwrap();
        let (child, output) = pipe::pipe().unwrap();
        let guestfish = Guestfish {
            input,
            output,
            errors: tempfile::tempfile().unwrap(),
            marker: format!("{}\n", backup_core::Id::of(b"marker")),
            held_back: BytesMut::new(),
            is_busy: false,
            store_failure,
            _process: Process(None),
            mounted: None,
        };
        (guestfish, child)
    }

    #[tokio::test(start_paused = true)]
    async fn a_hanging_libguestfs_is_reported_and_then_given_up() {
        let (_store, store_failure) = watch::channel(String::new());
        let (mut guestfish, _child) = piped(store_failure);
        let status = WaitStatus::default();
        let began = tokio::time::Instant::now();

        let look = async {
            tokio::time::sleep(SILENCE_REPORTED + Duration::from_secs(1)).await;
            status.get()
        };
        let (piece, advice) = tokio::join!(status.clone().watch(guestfish.next_piece()), look);

        assert!(advice.unwrap().contains("force_tcg"));
        assert_eq!(piece.unwrap_err().to_string(), "libguestfs does not answer");
        assert!(began.elapsed() >= SILENCE_MAX);
    }

    #[tokio::test]
    async fn output_of_any_bytes_in_any_pieces_ends_at_its_marker_and_never_without() {
        let (_store, store_failure) = watch::channel(String::new());
        let (mut guestfish, mut child) = piped(store_failure);
        let marker = guestfish.marker.clone();

        for seed in 0..500 {
            // A guest cannot know the marker, but this one comes close: it lacks only the newline.
            let mut rng = Rng::stream(seed, 0);
            let mut sent = mutate(&mut rng, marker.trim_end().repeat(3).as_bytes());
            sent.retain(|byte| *byte != b'\n');
            sent.truncate(rng.index(sent.len() + 1));

            let write = async {
                for piece in [&sent[..], marker.as_bytes()].concat().chunks(1 + rng.index(100)) {
                    child.write_all(piece).await.unwrap();
                    tokio::task::yield_now().await;
                }
            };
            let read = async {
                let mut received = Vec::new();
                while let Some(piece) = guestfish.next_piece().await.unwrap() {
                    received.extend(piece);
                }
                received
            };
            assert_eq!(tokio::join!(write, read).1, sent, "seed {seed}");
        }

        child.write_all(marker.trim_end().as_bytes()).await.unwrap();
        drop(child);
        assert!(guestfish.next_piece().await.is_err());
    }

    #[test]
    fn an_argument_cannot_end_its_quotes_or_its_line() {
        let line = command_line("ls0", &[b"/a\" | b\n!c\\", b"-\xff'"]).unwrap();
        assert_eq!(line, b"-ls0 \"/a\\x22 | b\\x0a!c\\x5c\" \"-\xff'\"");

        assert!(command_line("ls0", &[b"a\0b"]).is_err());
        assert!(command_line("ls0", &[&[b'\n'; 2100]]).is_err());
    }
}
