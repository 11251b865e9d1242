//! The commands of `loligo s3`.

use crate::args::{Args, Command};
use crate::session::Session;
use crate::{limits, master_key, oidc, projects, serve};
use anyhow::{Context, ensure};
use cmdline::Output;
use runtime::say;
use s3_store::Report;
use std::io::IsTerminal;

/// Runs `loligo s3`.
pub fn main(args: Args) -> anyhow::Result<()> {
    runtime::block_on(run(args))
}

async fn run(Args { cluster, command }: Args) -> anyhow::Result<()> {
    match command {
        Command::Serve(args) => serve::run(cluster, args).await,
        Command::Init { data_pool, master_key } => {
            let key = master_key.map(|path| {
                std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
            });
            cluster.init(data_pool.as_deref(), key.transpose()?.as_deref()).await?;
            Ok(say::line("S3 is prepared. Keep a copy of `loligo s3 master-key` outside the cluster.")?)
        }
        Command::Check { repair, output } => check(&cluster.open().await?, repair, output).await,
        Command::AddClass { class, pool } => cluster.open().await?.add_class(&class, &pool).await,
        Command::Oidc(command) => oidc::run(&cluster.open().await?.store, command).await,
        Command::JoinCloud { openrc, endpoint } => {
            let openrc = cluster.ceph.dir.openrc(openrc.as_deref());
            cluster.open().await?.join_cloud(&openrc, &endpoint).await
        }
        Command::MasterKey => Ok(say::line(cluster.open().await?.master_key().trim())?),
        Command::ReplaceMasterKey { file, output } => {
            master_key::replace(&cluster.open().await?, &file, output).await
        }
        Command::Limits(command) => limits::run(&cluster.open().await?.store, command).await,
        Command::DeletedProjects { output } => projects::report(&cluster.open().await?, output).await,
        Command::Ca => Ok(say::line(cluster.open().await?.ca().await?.chain.trim())?),
    }
}

async fn check(session: &Session, repairs: bool, output: Output) -> anyhow::Result<()> {
    let counts = |report: &Report| {
        format!("{} buckets, {} objects, {} chunks", report.buckets, report.objects, report.chunks)
    };
    let is_terminal = std::io::stderr().is_terminal();
    let show = |text: &str| _ = is_terminal.then(|| eprint!("\r\x1b[K{text}"));
    let report = session.store.check(repairs, &|report| show(&counts(report))).await;
    show("");

    let report = report?;
    let damaged = report.damage.len();
    let orphans = report.orphans.len();
    if output.json {
        output.document(&report)?;
    } else {
        let orphan = if report.is_repaired { "removed" } else { "orphan" };
        let findings = report
            .damage
            .iter()
            .map(|line| ("damaged", line))
            .chain(report.orphans.iter().map(|line| (orphan, line)));

        findings
            .into_iter()
            .try_for_each(|(kind, line)| say::line(&format!("{kind}: {}", line.escape_debug())))?;
        say::line(&format!(
            "{}, {} pending; {damaged} damaged, {orphans} orphans",
            counts(&report),
            report.pending
        ))?;
    }

    ensure!(damaged == 0, "data is missing; orphans are kept, since they may be part of it");
    ensure!(orphans == 0 || report.is_repaired, "`loligo s3 check --repair` removes the orphans");
    Ok(())
}
