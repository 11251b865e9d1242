//! Monitors, pools, PGs, file systems and logs.

use super::cluster::{Cluster, tone, usage};
use http_core::time;
use observer::reports::Rates;
use observer::{Channel, Condition, Error};
use std::collections::BTreeMap;
use types::{OsdId, PoolId};
use web::{Action, Cell, Column, Page, Row, Section, Table, Tone, Visit, format};

pub async fn monitors(cluster: &Cluster) -> Result<Page, Error> {
    let quorum = cluster.observer.quorum().await?;
    let rows = quorum.monmap.mons.iter().map(|mon| {
        let state = match &mon.name {
            name if *name == quorum.quorum_leader_name => Cell::badge("Leader", Tone::Ok),
            name if quorum.quorum_names.contains(name) => Cell::badge("In quorum", Tone::Ok),
            _ => Cell::badge("Out of quorum", Tone::Bad),
        };
        let addresses = Cell::list(mon.public_addrs.addrvec.iter().map(|at| Cell::code(&at.addr)));
        Row::new("", [Cell::text(&mon.name), state, Cell::text(mon.rank.to_string()), addresses])
    });

    let columns = ["Name", "State", "Rank", "Addresses"].map(|name| Column(name, ""));
    Ok(Page::new("Monitors").with(Table::new("monitors", &columns, rows)))
}

fn traffic(rates: &Rates) -> [Cell; 2] {
    let bytes = rates.read_bytes_sec + rates.write_bytes_sec;
    [
        Cell::number(rates.read_op_per_sec + rates.write_op_per_sec),
        Cell::Number(format::bytes(bytes) + "/s", bytes),
    ]
}

pub async fn pools(cluster: &Cluster, visit: &Visit) -> Result<Page, Error> {
    const COLUMNS: [Column; 8] = [
        Column("Name", "name"),
        Column("Used for", "use"),
        Column("Copies", ""),
        Column("PGs", "pgs"),
        Column("Data", "data"),
        Column("Objects", "objects"),
        Column("IOPS", "iops"),
        Column("Throughput", "throughput"),
    ];

    let observer = &cluster.observer;
    let (map, df, rates) = tokio::join!(observer.map(), observer.df(), observer.pool_rates());
    let map = map?;
    let space =
        BTreeMap::from_iter(df.iter().flat_map(|df| &df.pools).map(|pool| (PoolId(pool.id), &pool.stats)));

    let rates =
        rates.iter().flat_map(|all| all.iter()).map(|pool| (PoolId(pool.pool_id), &pool.client_io_rate));
    let rates = BTreeMap::from_iter(rates);
    let none = || Cell::text("");
    let rows = map.pools.iter().map(|(id, pool)| {
        let [iops, throughput] = rates.get(id).map_or([none(), none()], |rates| traffic(rates));
        let cells = [
            Cell::text(map.pool_name(*id).unwrap_or_default()),
            Cell::list(pool.application_metadata.keys().map(Cell::text)),
            Cell::text(match mgr_core::shards::data_shards(&map, pool) {
                k if pool.is_erasure() => {
                    format!("erasure code {k}+{}, at least {}", pool.size.saturating_sub(k), pool.min_size)
                }
                _ => format!("{}, at least {}", pool.size, pool.min_size),
            }),
            Cell::number(pool.pg_num.into()),
            space.get(id).map_or_else(none, |space| usage(space.stored, space.capacity(), format::bytes)),
            space.get(id).map_or_else(none, |space| Cell::number(space.objects)),
            iops,
            throughput,
        ];
        Row::new("", cells)
    });

    let table = Table::new("pools", &COLUMNS, rows).empty("There is no pool yet.");
    Ok(Page::new("Pools").with(table.paged(visit)))
}

/// All PGs, or those of an OSD; the worst first.
pub async fn pgs(cluster: &Cluster, visit: &Visit, osd: Option<OsdId>) -> Result<Page, Error> {
    const COLUMNS: [Column; 5] = [
        Column("PG", ""),
        Column("State", "state"),
        Column("Pool", "pool"),
        Column("Acting OSDs", ""),
        Column("Up OSDs", ""),
    ];

    let table = cluster.observer.pgs().await?;
    let map = cluster.observer.map().await?;
    let (page, only) = match osd {
        Some(osd) => {
            let name = format!("osd.{}", osd.0);
            let page =
                Page::new(format!("PGs of {name}")).under(name, cluster.url(&format!("osds/{}", osd.0)));
            (page, Some(cluster.observer.pgs_of(osd).await?))
        }
        None => (Page::new("PGs"), None),
    };

    let pgs = table.pgs.iter().filter(|pg| only.as_ref().is_none_or(|only| only.contains(pg.pgid)));
    let mut pgs = Vec::from_iter(pgs.map(|pg| (Condition::of(&pg.state), pg)));
    pgs.sort_by_key(|(condition, _)| std::cmp::Reverse(*condition));

    let osds = |all: &[i32]| {
        let name = |osd: &i32| if OsdId(*osd) == OsdId::NONE { "none".to_owned() } else { osd.to_string() };
        Cell::text(Vec::from_iter(all.iter().map(name)).join(", "))
    };
    let rows = pgs.into_iter().map(|(condition, pg)| {
        let id = Cell::code(pg.pgid.to_string());
        let state = Cell::badge(&pg.state, tone(condition));
        let pool = Cell::text(map.pool_name(pg.pgid.pool).unwrap_or_default());
        Row::new("", [id, state, pool, osds(&pg.acting), osds(&pg.up)])
    });
    Ok(page.with(Table::new("PGs", &COLUMNS, rows).paged(visit)))
}

/// Pools name their file systems, and `status` has the ranks. So this works without a right to the MDS map.
pub async fn file_systems(cluster: &Cluster) -> Result<Page, Error> {
    let observer = &cluster.observer;
    let (map, status, df) = tokio::join!(observer.map(), observer.status(), observer.df());
    let map = map?;
    let status = status?;
    let mut all = BTreeMap::<&String, [Vec<PoolId>; 2]>::new();
    for (id, pool) in map.pools.iter() {
        for (role, name) in pool.application_metadata.get("cephfs").into_iter().flatten() {
            all.entry(name).or_default()[usize::from(role == "data")].push(*id);
        }
    }

    let names =
        |pools: &[PoolId]| Cell::list(pools.iter().filter_map(|id| map.pool_name(*id)).map(Cell::text));
    let rows = all.iter().map(|(name, [metadata, data])| {
        let pools = df.iter().flat_map(|df| &df.pools).filter(|pool| data.contains(&PoolId(pool.id)));
        let stored = pools.map(|pool| pool.stats.stored).reduce(u64::saturating_add);
        Row::new(
            "",
            [Cell::text(*name), stored.map_or(Cell::text(""), Cell::bytes), names(metadata), names(data)],
        )
    });

    let columns = ["Name", "Data", "Metadata pool", "Data pools"].map(|name| Column(name, ""));
    let table = Table::new("file systems", &columns, rows);
    let page = Page::new("File systems").with(table.empty("There is none yet."));
    if all.is_empty() {
        return Ok(page);
    }

    let dump = if all.len() > 1 { observer.fs_dump().await.ok() } else { None };
    let rows = status.fsmap.by_rank.iter().map(|rank| {
        let known = dump.iter().flat_map(|dump| &dump.filesystems).find(|fs| fs.id == rank.filesystem_id);
        let name =
            known.map(|fs| &fs.mdsmap.fs_name).or(all.keys().next().copied().filter(|_| all.len() == 1));
        let name = name.cloned().unwrap_or_else(|| format!("number {}", rank.filesystem_id));
        let state = Cell::badge(&rank.status, if rank.status == "up:active" { Tone::Ok } else { Tone::Warn });
        Row::new("", [Cell::text(&rank.name), state, Cell::text(name), Cell::text(rank.rank.to_string())])
    });

    let columns = ["MDS", "State", "File system", "Rank"].map(|name| Column(name, ""));
    let ranks = Table::new("ranks", &columns, rows).empty("No MDS serves. Start one.");
    Ok(page.with(
        Section::new(format!("Metadata servers, and {} on standby", status.fsmap.standbys)).with(ranks),
    ))
}

pub async fn log(cluster: &Cluster, visit: &Visit, channel: Channel) -> Result<Page, Error> {
    let entries = cluster.observer.log(channel).await?;
    let rows = entries.iter().rev().map(|entry| {
        let level = match entry.priority.as_str() {
            "[ERR]" => Cell::badge("Error", Tone::Bad),
            "[WRN]" | "[SEC]" => Cell::badge("Warning", Tone::Warn),
            _ => Cell::badge("Info", Tone::Idle),
        };

        // Stock's monitors write their own time zone, as `+0100`.
        let parts = entry.stamp.split_at_checked(entry.stamp.len().saturating_sub(2));
        let time =
            parts.and_then(|(head, minutes)| time::parse(&format!("{head}:{minutes}"))).map(time::zulu);
        let time = time.map_or_else(|| Cell::text(&entry.stamp), |time| Cell::time(&time));
        Row::new("", [time, level, Cell::text(&entry.name), Cell::text(&entry.message)])
    });

    let columns =
        [Column("Time", ""), Column("Level", "level"), Column("From", "from"), Column("Message", "")];
    let page = match channel {
        Channel::Cluster => {
            Page::new("Cluster log").action(Action::link("Commands", cluster.url("log/commands")))
        }
        Channel::Audit => Page::new("Commands").under("Cluster log", cluster.url("log")),
    };
    Ok(page.with(Table::new("entries", &columns, rows).paged(visit)))
}
