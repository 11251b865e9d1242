//! The operator's program that publishes TXT records. Its arguments are those of lego's provider `exec`.

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use std::io::{Read, Seek};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use steward_core::acme::DNS_HOOK;
use steward_core::certificates::TxtRecord;
use tokio::time::{Instant, sleep};

const TIMEOUT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(50);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;

/// Ends a hook that is given up, with its children.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
            _ = self.0.wait();
        }
    }
}

async fn run(dir: &Path, verb: &str, record: &TxtRecord) -> anyhow::Result<()> {
    let program = std::path::absolute(dir.join(DNS_HOOK))?;
    let mut output = tempfile::tempfile()?;
    let mut command = Command::new(&program);
    command.args([verb, &record.name, &record.value]).current_dir(dir).process_group(0);
    command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output.try_clone()?);

    let child = command.spawn().with_context(|| format!("cannot run {}", program.display()))?;
    let mut hook = Running(child);
    let began = Instant::now();
    let status = loop {
        if let Some(status) = hook.0.try_wait()? {
            break status;
        }
        ensure!(began.elapsed() < TIMEOUT, "the DNS hook has not ended in {} seconds", TIMEOUT.as_secs());
        sleep(POLL).await;
    };
    if status.success() {
        return Ok(());
    }

    let mut printed = Vec::new();
    output.rewind()?;
    output.take(OUTPUT_BYTES_MAX).read_to_end(&mut printed)?;
    let printed = String::from_utf8_lossy(&printed);
    let last_line = printed.trim().lines().next_back().unwrap_or("it has printed nothing");
    bail!("the DNS hook fails at `{verb} {}` ({status}): {last_line:.300}", record.name)
}

pub async fn present(dir: &Path, record: &TxtRecord) -> anyhow::Result<()> {
    run(dir, "present", record).await
}

pub async fn clean_up(dir: &Path, record: &TxtRecord) -> anyhow::Result<()> {
    run(dir, "cleanup", record).await
}
