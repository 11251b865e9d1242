//! `loligo-crowd`: many OSDs in one process, as the monitors and the manager see them: each with a cephx key,
//! sessions over TCP and messages of its own, and none with a store, heartbeats or clients. Drives
//! `cargo xtask scale`.
//!
//! Reads one JSON object a line from stdin and answers each with one on stdout, in order (`control`). Ends
//! with stdin. What the OSDs hold in common is kept once (`world`): the newest map, and where its PGs are.
//!
//! With `--cloud` it is many compute hosts instead, and their tenants (`cloud`).

mod build;
mod cloud;
mod control;
mod osd;
mod placement;
mod world;

fn run() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();

    // (RUST_LOG=debug shows what the sessions do.)
    tracing_subscriber::fmt()
        .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
        .with_writer(std::io::stderr)
        .init();
    runtime::daemon::raise_file_limit();

    let rt = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let tasks = tokio::task::LocalSet::new();
    match &args[..] {
        [conf] => tasks.block_on(&rt, control::serve(conf.clone())),
        [flag, openrc] if flag == "--cloud" => tasks.block_on(&rt, cloud::serve(openrc.clone())),
        _ => anyhow::bail!("usage: loligo-crowd CEPH.CONF | --cloud OPENRC"),
    }
}

fn main() -> std::process::ExitCode {
    match run() {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("loligo-crowd: {e:#}");
            std::process::ExitCode::FAILURE
        }
    }
}
