//! A cluster's first page: health with advice, the servers that suffer, capacity and plots.

use super::cluster::{Cluster, tone, unknown};
use super::servers;
use askama::Template;
use observer::reports::{BackupStore, Health, Status};
use observer::{Condition, Error, HISTORY_SPAN};
use runtime::System;
use std::rc::Rc;
use steward_core::advice;
use web::{Action, Block, Cell, Column, Html, Meter, Page, Row, Section, Table, Tone, Visit, format};

/// Lines of a check's details, and of work under way.
const DETAILS_MAX: usize = 10;
/// What plots can show: seconds, and the same in words.
const SPANS: [(u64, &str); 3] = [(600, "10 minutes"), (3600, "1 hour"), (HISTORY_SPAN.as_secs(), "6 hours")];

/// A health check that fails.
#[derive(Debug)]
pub struct Check {
    pub(crate) badge: Cell,
    pub summary: String,
    /// What to do. Commands stand between backticks.
    pub(crate) advice: &'static str,
    pub(crate) details: Vec<String>,
}

#[derive(Template)]
#[template(path = "checks.html")]
struct Checks {
    checks: Vec<Check>,
}

fn cluster_checks(health: &Health) -> Vec<Check> {
    let mut all = Vec::from_iter(&health.checks);
    all.sort_by_key(|(_, check)| (check.muted, check.severity != "HEALTH_ERR"));

    let checks = all.into_iter().map(|(code, check)| {
        let mut details = Vec::from_iter(check.detail.iter().take(DETAILS_MAX).map(|d| d.message.clone()));
        if check.detail.len() > DETAILS_MAX {
            details.push(format!("and {} more", check.detail.len() - DETAILS_MAX));
        }

        let badge = match check.severity.as_str() {
            _ if check.muted => Cell::badge(format!("{code} (muted)"), Tone::Idle),
            "HEALTH_ERR" => Cell::badge(code, Tone::Bad),
            _ => Cell::badge(code, Tone::Warn),
        };
        Check { badge, summary: check.summary.message.clone(), advice: advice::for_check(code), details }
    });
    checks.collect()
}

fn verdict(status: &Result<Rc<Status>, Error>) -> Cell {
    match status.as_ref().map(|status| status.health.status.as_str()) {
        Ok("HEALTH_OK") => Cell::badge("Healthy", Tone::Ok),
        Ok("HEALTH_WARN") => Cell::badge("Warning", Tone::Warn),
        Ok(_) => Cell::badge("Error", Tone::Bad),
        Err(Error::Waiting) => Cell::badge("Waiting", Tone::Busy),
        Err(Error::Denied(_)) => Cell::badge("No right", Tone::Idle),
        Err(_) => Cell::badge("No answer", Tone::Bad),
    }
}

fn facts(cluster: &Cluster, status: &Status) -> Block {
    let osds = &status.osdmap;
    let pgs = &status.pgmap;
    let link = |text: String, page| Cell::link(text, cluster.url(page));
    let states = pgs.pgs_by_state.iter().map(|pgs| {
        Cell::badge(
            format!("{} {}", format::count(pgs.count), pgs.state_name),
            tone(Condition::of(&pgs.state_name)),
        )
    });

    let mut facts = vec![
        (
            "Monitors",
            link(
                format!("{} of {} in quorum", status.quorum_names.len(), status.monmap.num_mons),
                "monitors",
            ),
        ),
        (
            "OSDs",
            link(format!("{} of {} up, {} in", osds.num_up_osds, osds.num_osds, osds.num_in_osds), "osds"),
        ),
        (
            "Pools",
            link(format!("{}, with {} of data", pgs.num_pools, format::bytes(pgs.data_bytes)), "pools"),
        ),
        ("PGs", Cell::list(states)),
        ("FSID", Cell::code(&status.fsid)),
    ];

    facts.extend(status.progress_events.values().take(DETAILS_MAX).map(|event| {
        let what = event.message.lines().next().unwrap_or_default();
        ("Under way", Cell::text(format!("{what}: {:.0}%", 100.0 * event.progress)))
    }));
    Block::Facts(facts)
}

fn backup_stores(stores: &[BackupStore]) -> Section {
    let row = |store: &BackupStore| {
        let time = |seconds| Cell::time(&schedule::timestamp(seconds).to_string());
        let verified = match &store.verified {
            Some(last) if last.is_whole => Cell::list([Cell::badge("OK", Tone::Ok), time(last.time)]),
            Some(last) => Cell::list([Cell::badge("Damaged", Tone::Bad), time(last.time)]),
            None => Cell::badge("None yet", Tone::Idle),
        };
        Row::new(&store.name, [Cell::text(&store.name), verified])
    };

    let columns = [Column("Name", ""), Column("Last verification", "")];
    Section::new("Backup stores").with(Table::new("stores", &columns, stores.iter().map(row)))
}

fn plots(cluster: &Cluster, visit: &Visit) -> Section {
    let (seconds, span) =
        SPANS.into_iter().find(|(s, _)| visit.value("span") == s.to_string()).unwrap_or(SPANS[0]);
    let start = (System::now().as_secs_f64() as u64).saturating_sub(seconds) as u32;
    let plots = super::plots::of(&cluster.observer.history(start), start, seconds as u32, span);
    let others = SPANS.into_iter().filter(|(other, _)| *other != seconds);
    let links = others.map(|(seconds, span)| Action::link(span, format!("?span={seconds}")));
    links
        .fold(Section::new(format!("The last {}", span.trim_start_matches("1 "))), Section::action)
        .with(Html::of(&plots))
}

/// The cloud's other clusters. Their samplers keep the reports fresh, so none is waited for twice.
async fn others(clusters: &[Cluster]) -> Section {
    let mut waiting = Vec::new();
    for cluster in clusters.iter().filter(|cluster| cluster.fsid.is_some()).cloned() {
        waiting.push(runtime::spawn_local(async move {
            let name = Cell::link(cluster.fsid.clone().unwrap_or_default(), cluster.url(""));
            Row::new("", [name, verdict(&cluster.observer.status().await)])
        }));
    }

    let mut rows = Vec::new();
    for row in waiting {
        rows.extend(row.await);
    }

    Section::new("Other clusters").with(Table::new(
        "clusters",
        &[Column("FSID", ""), Column("Health", "")],
        rows,
    ))
}

pub async fn page(cluster: &Cluster, clusters: &[Cluster], cloud_checks: Vec<Check>, visit: &Visit) -> Page {
    let observer = &cluster.observer;
    let others = async {
        if cluster.fsid.is_none() && clusters.len() > 1 { Some(others(clusters).await) } else { None }
    };
    let (status, health, df, servers, others) =
        tokio::join!(observer.status(), observer.health(), observer.df(), servers::summary(cluster), others);
    let state = match verdict(&status) {
        Cell::Badge(_, Tone::Ok) if !cloud_checks.is_empty() => Cell::badge("Warning", Tone::Warn),
        state => state,
    };
    let mut page = Page::new("Health").state(state);
    let mut checks = health.as_ref().map(|health| cluster_checks(health)).unwrap_or_default();

    // A steward reports the same.
    if !health.as_ref().is_ok_and(|health| health.checks.contains_key("CLOUD_MEMBER_DOWN")) {
        checks.extend(cloud_checks);
    }

    match health {
        Ok(_) if checks.is_empty() => {
            page = page.with(Block::Notice(Tone::Ok, "All health checks pass.".into()))
        }
        Ok(_) => {}
        Err(e) => page = page.with(unknown(&e)),
    }

    if !checks.is_empty() {
        page = page.with(Html::of(&Checks { checks }));
    }

    if let Some(servers) = servers {
        page = page.with(servers);
    }

    if let Ok(status) = status {
        let meter = |label: String, used, total| Meter {
            label: Cell::text(label),
            used,
            limit: Some(total),
            format: format::bytes,
        };

        let mut meters =
            vec![meter("Raw capacity".into(), status.pgmap.bytes_used, status.pgmap.bytes_total)];
        if let Ok(df) = df {
            let classes = df.stats_by_class.iter().filter(|_| df.stats_by_class.len() > 1);
            meters
                .extend(classes.map(|(class, s)| {
                    meter(format!("Class {class}"), s.total_used_raw_bytes, s.total_bytes)
                }));

            let mut pools = Vec::from_iter(&df.pools);
            pools.sort_by_key(|pool| std::cmp::Reverse(pool.stats.stored));

            // The largest pools fill the row.
            let largest = pools.into_iter().take(3 - (meters.len() - 1) % 4);
            meters.extend(
                largest.map(|pool| {
                    meter(format!("Pool {}", pool.name), pool.stats.stored, pool.stats.capacity())
                }),
            );
        }

        page = page.with(Block::Meters(meters)).with(facts(cluster, &status));
        if !status.backup_stores.is_empty() {
            page = page.with(backup_stores(&status.backup_stores));
        }
    }

    others.into_iter().fold(page.with(plots(cluster, visit)), Page::with)
}
