//! Running `ip`, `bridge` and `nft`, and how that fails.

use std::io::{self, Write};
use std::process::{Command, Stdio};

/// Why the kernel is not as it should be.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// A program could not be run at all.
    #[error("{program}: {source}")]
    Program { program: &'static str, source: io::Error },
    /// It says that something is wrong.
    #[error("{program}: {message}")]
    Refused {
        program: &'static str,
        /// Its error output.
        message: String,
    },
    /// The plan names something that no command may get.
    #[error("the plan has the name {0:?}")]
    Name(String),
    /// All went well, and the kernel differs all the same.
    #[error("the kernel did not do: {0}")]
    Undone(String),
}

/// Runs a program with some input, and gives its output. Of a batch each line is tried, so a failure is not
/// the whole batch's: the next read of the kernel's state shows what is missing.
pub fn run(program: &'static str, args: &[&str], input: &str, is_batch: bool) -> Result<String, Failure> {
    let broken = |source| Failure::Program { program, source };
    let mut child = Command::new(program)
        .args(args)
        .env("LC_ALL", "C")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(broken)?;
    let mut stdin = child.stdin.take();
    let text = input.to_owned();

    // (Written on the side: a program that answers before it has read all would wait for us, and we for it.)
    let writer = std::thread::spawn(move || stdin.as_mut().map(|s| s.write_all(text.as_bytes())));
    let out = child.wait_with_output().map_err(broken)?;
    let _ = writer.join();
    let message = String::from_utf8_lossy(&out.stderr).trim().to_owned();
    if !out.status.success() && !is_batch {
        return Err(Failure::Refused { program, message });
    }

    if !message.is_empty() {
        tracing::debug!("{program}: {message}");
    }

    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}
