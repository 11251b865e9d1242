//! [`block_on`]: from a command's plain `main` into its async code.
//!
//! Rust compiles an async function in each crate that polls it. So a command's crate calls this itself, and
//! exports only a plain function: its code is then compiled once, there, and beside that of other commands.

use std::pin::Pin;

/// Runs a command to its end on this thread, which may spawn local tasks.
pub fn block_on(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    run(Box::pin(command))
}

fn run(command: Pin<Box<dyn Future<Output = anyhow::Result<()>> + '_>>) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    tokio::task::LocalSet::new().block_on(&runtime, command)
}
