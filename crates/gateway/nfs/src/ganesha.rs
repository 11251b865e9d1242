//! [`Ganesha`]: one process of `ganesha.nfsd`. It dies with the daemon, and logs into the daemon's log.

use crate::folder::Folder;
use crate::ipv6;
use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, getpid, getppid, kill_process, set_parent_process_death_signal};
use std::io::{self, BufRead, BufReader};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

const PROGRAM: &str = "ganesha.nfsd";

/// What Ganesha's log tells. It has no other way to confirm a reload without D-Bus.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Event {
    Started,
    Reloaded,
    ReloadFailed,
}

const EVENTS: [(&str, Event); 4] = [
    ("NFS SERVER INITIALIZED", Event::Started),
    ("Reread exports complete", Event::Reloaded),
    ("Error while parsing new configuration file", Event::ReloadFailed),
    ("Error while parsing EXPORT entries", Event::ReloadFailed),
];

/// Fails with the advice to install Ganesha.
pub fn check_installed() -> anyhow::Result<()> {
    let found = Command::new(PROGRAM).arg("-v").output();
    found
        .map(drop)
        .with_context(|| format!("cannot run {PROGRAM}: `apt install nfs-ganesha nfs-ganesha-ceph`"))
}

/// Runs until the process has closed its output.
fn relay_log(output: impl io::Read, events: &mpsc::UnboundedSender<Event>) {
    for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        // The log has the time, host and process already.
        let message = line.split_once("] ").map_or(&*line, |(_, message)| message);
        match message.split_once(" :EVENT :") {
            Some((_, text)) => tracing::info!("ganesha: {}", text.trim()),
            // It misses D-Bus at each start, and needs none.
            None if message.contains(" :DBUS :") => tracing::debug!("ganesha: {message}"),
            None if [":FATAL :", ":MAJ :", ":CRIT :"].iter().any(|level| message.contains(level)) => {
                tracing::warn!("ganesha: {message}");
            }
            None => tracing::info!("ganesha: {message}"),
        }

        // The fields are function, component, level and text. A path in the text must not pass for an event.
        let text = message.splitn(4, " :").nth(3).unwrap_or_default().trim_start();
        if let Some((_, event)) = EVENTS.iter().find(|(start, _)| text.starts_with(start)) {
            // Without a listener the process ends soon.
            let _ = events.send(*event);
        }
    }
}

/// Dropping it kills the process.
pub struct Ganesha {
    child: Child,
    events: mpsc::UnboundedReceiver<Event>,
}

impl Ganesha {
    /// It must be called on the main thread: the child dies when the calling thread ends.
    pub fn spawn(folder: &Folder, epoch: u32, node: u32, uses_ipv6: bool) -> anyhow::Result<Ganesha> {
        let mut command = Command::new(PROGRAM);
        command.args([
            "-F",
            "-L",
            "STDERR",
            "-N",
            "NIV_EVENT",
            "-p",
            "ganesha.pid",
            "-E",
            &epoch.to_string(),
            "-I",
            &node.to_string(),
        ]);
        command.arg("-f").arg(folder.ganesha_conf());
        command.current_dir(&folder.path).env_remove("CEPH_ARGS").process_group(0);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());

        let daemon = getpid();
        let bind_to_daemon = move || {
            // The daemon's right to change addresses is not for the process that clients talk to.
            // SAFETY: this call takes no pointer.
            unsafe { libc::prctl(libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_CLEAR_ALL, 0_u64, 0_u64, 0_u64) };
            if !uses_ipv6 {
                ipv6::refuse_sockets();
            }

            set_parent_process_death_signal(Some(Signal::KILL))?;
            if getppid() == Some(daemon) { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
        };
        // SAFETY: the closure makes only system calls, and allocates nothing.
        unsafe { command.pre_exec(bind_to_daemon) };

        let mut child = command.spawn().with_context(|| format!("cannot run {PROGRAM}"))?;
        let output = child.stderr.take().expect("it is piped");
        let (sender, events) = mpsc::unbounded_channel();
        let ganesha = Ganesha { child, events };
        std::thread::Builder::new().name("ganesha-log".into()).spawn(move || relay_log(output, &sender))?;
        Ok(ganesha)
    }

    fn signal(&mut self, signal: Signal) {
        // After it is reaped, its pid may be another's.
        if matches!(self.child.try_wait(), Ok(None)) {
            let _ = kill_process(Pid::from_child(&self.child), signal);
        }
    }

    async fn expect(&mut self, expected: Event) -> anyhow::Result<()> {
        loop {
            match self.events.recv().await {
                Some(event) if event == expected => return Ok(()),
                Some(Event::ReloadFailed) => bail!("Ganesha refuses its new configuration"),
                Some(_) => {}
                None => bail!("Ganesha has ended"),
            }
        }
    }

    /// Waits until it has mounted its exports, and listens.
    pub async fn started(&mut self) -> anyhow::Result<()> {
        self.expect(Event::Started).await
    }

    /// Waits until it follows its configuration file again.
    pub async fn reload(&mut self) -> anyhow::Result<()> {
        while self.events.try_recv().is_ok() {}
        self.signal(Signal::HUP);
        self.expect(Event::Reloaded).await
    }

    pub async fn ended(&mut self) {
        while self.events.recv().await.is_some() {}
    }

    /// Gives it some time to write back what it has cached, and then kills it.
    pub async fn stop(mut self, patience: Duration) {
        const KILL_TIMEOUT: Duration = Duration::from_secs(1);

        if !patience.is_zero() {
            self.signal(Signal::TERM);
            let _ = timeout(patience, self.ended()).await;
        }

        self.signal(Signal::KILL);
        let deadline = Instant::now() + KILL_TIMEOUT;
        while matches!(self.child.try_wait(), Ok(None)) && Instant::now() < deadline {
            sleep(Duration::from_millis(5)).await;
        }
    }
}

impl Drop for Ganesha {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

/// Calls NFSv4's procedure NULL, and reads the start of the reply.
async fn call_null(address: SocketAddr) -> io::Result<()> {
    // Record mark, xid, call, RPC version, program, version, procedure, and twice AUTH_NONE.
    const CALL: [u32; 11] = [0x8000_0028, 1, 0, 2, 100_003, 4, 0, 0, 0, 0, 0];

    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(CALL.map(u32::to_be_bytes).as_flattened()).await?;
    stream.read_exact(&mut [0; 28]).await.map(drop)
}

/// Fails when the server at this address has stopped answering.
pub async fn keep_probing(address: SocketAddr) -> anyhow::Result<()> {
    const INTERVAL: Duration = Duration::from_secs(5);
    const SILENCE_MAX: Duration = Duration::from_secs(30);

    let mut answered = Instant::now();
    loop {
        sleep(INTERVAL).await;
        if let Ok(Ok(())) = timeout(INTERVAL, call_null(address)).await {
            answered = Instant::now();
        }
        ensure!(answered.elapsed() < SILENCE_MAX, "Ganesha has not answered for {SILENCE_MAX:?}");
    }
}
