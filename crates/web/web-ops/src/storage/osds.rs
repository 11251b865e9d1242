//! OSDs: their CRUSH tree, and the page of one.

use super::cluster::{Cluster, osd_state, unknown, usage};
use super::servers;
use askama::Template;
use mgr_core::hierarchy::{self, Node};
use observer::Error;
use observer::reports::OsdSpace;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::osdmap::flag;
use types::{OsdId, OsdMap};
use web::{Action, Block, Cell, Column, Html, Page, Row, Section, Table, Tone, Visit, format};

#[derive(Template)]
#[template(path = "node.html")]
struct Indented<'a> {
    depth: usize,
    kind: &'a str,
    name: &'a Cell,
}

/// The map, with the OSDs' reports if the manager has them.
struct Osds {
    map: Rc<OsdMap>,
    space: BTreeMap<i32, OsdSpace>,
    latency_ns: BTreeMap<i32, u64>,
}

impl Osds {
    async fn of(cluster: &Cluster) -> Result<Osds, Error> {
        let observer = &cluster.observer;
        let (map, df, perf) = tokio::join!(observer.map(), observer.osd_df(), observer.osd_perf());
        let space =
            df.iter().flat_map(|df| df.nodes.iter().chain(&df.stray)).map(|osd| (osd.id, osd.clone()));
        let infos = perf.iter().flat_map(|perf| &perf.osdstats.osd_perf_infos);
        let latency_ns = infos.map(|osd| (osd.id, osd.perf_stats.commit_latency_ns)).collect();
        Ok(Osds { map: map?, space: space.collect(), latency_ns })
    }

    fn usage(&self, osds: &[i32]) -> Cell {
        let sum = |kib: fn(&OsdSpace) -> u64| {
            osds.iter().filter_map(|osd| self.space.get(osd)).map(kib).sum::<u64>() << 10
        };
        usage(sum(|space| space.kb_used), sum(|space| space.kb), format::bytes)
    }

    fn latency(&self, osd: OsdId) -> Cell {
        let ns = self.latency_ns.get(&osd.0).filter(|_| self.map.is_up(osd));
        ns.map_or(Cell::text(""), |ns| Cell::Number(format!("{:.1} ms", *ns as f64 / 1e6), *ns))
    }

    fn row(&self, cluster: &Cluster, node: &Node) -> Row {
        let crush = &self.map.crush;
        let osd = OsdId(node.id);
        let none = || Cell::text("");
        let below = crush.devices_under(node.id);
        let (kind, name, state) = if node.id >= 0 {
            ("", cluster.osd_link(osd), osd_state(&self.map, osd))
        } else {
            let kind = crush.item_type(node.id).and_then(|kind| crush.type_name(kind)).unwrap_or_default();
            let down = below.iter().filter(|osd| !self.map.is_up(OsdId(**osd))).count();
            let state = match down {
                0 => none(),
                _ if down == below.len() => Cell::badge("All down", Tone::Bad),
                _ => Cell::badge(format!("{down} of {} down", below.len()), Tone::Warn),
            };
            (kind, Cell::text(crush.shown_name(node.id)), state)
        };

        let indented = Html::of(&Indented { depth: node.depth, kind, name: &name });
        let cells = [
            Cell::List(vec![indented], name.plain().to_owned()),
            state,
            Cell::text(crush.device_class(node.id).unwrap_or_default()),
            Cell::text(format!("{:.3}", node.weight)),
            self.usage(&below),
            self.space.get(&node.id).map_or_else(none, |space| Cell::number(space.pgs)),
            self.latency(osd),
        ];
        Row::new(node.id.to_string(), cells)
    }
}

pub async fn tree(cluster: &Cluster, visit: &Visit) -> Result<Page, Error> {
    const COLUMNS: [Column; 7] = [
        Column("Name", ""),
        Column("State", "state"),
        Column("Class", ""),
        Column("Weight", ""),
        Column("Space", "space"),
        Column("PGs", "pgs"),
        Column("Commit latency", "latency"),
    ];

    let osds = Osds::of(cluster).await?;
    let map = &osds.map;
    let nodes = hierarchy::walk(&map.crush, &map.crush.roots(false));
    let nodes = nodes.into_iter().chain(hierarchy::strays(map).into_iter().map(Node::stray));
    let table = Table::new("OSDs", &COLUMNS, nodes.map(|node| osds.row(cluster, &node)));
    let table = table.empty("There is no OSD yet. \"loligo deploy osd create\" makes one.").paged(visit);

    let flags = flag::names(map.flags);
    let flags =
        Vec::from_iter(flags.split(',').filter(|name| name.starts_with("no") || name.starts_with("pause")));
    let page = Page::new("OSDs");
    let page = if flags.is_empty() { page } else { page.state(Cell::badge(flags.join(", "), Tone::Warn)) };
    Ok(page.with(table))
}

pub async fn one(cluster: &Cluster, visit: &Visit, osd: OsdId) -> Result<Page, Error> {
    let (osds, pgs) = tokio::join!(Osds::of(cluster), cluster.observer.pgs_of(osd));
    let osds = osds?;
    let map = &osds.map;
    if !map.exists(osd) {
        return Err(Error::Failed(format!("There is no osd.{}.", osd.0)));
    }

    let location =
        map.crush.above(osd.0).into_iter().map(|(kind, name)| Cell::text(format!("{kind} {name}")));
    let address = map.addrs(osd).and_then(|all| all.0.first()?.sock).map(|at| at.to_string());
    let mut facts = vec![
        ("Place", Cell::list(location)),
        ("Class", Cell::text(map.crush.device_class(osd.0).unwrap_or_default())),
        ("Address", Cell::code(address.unwrap_or_default())),
        ("Space", osds.usage(&[osd.0])),
        ("Commit latency", osds.latency(osd)),
    ];

    if let Ok(pgs) = &pgs {
        let label = if map.is_up(osd) { "PGs" } else { "PGs when it went down" };
        facts.push((
            label,
            Cell::link(format::count(pgs.len() as u64), cluster.url(&format!("osds/{}/pgs", osd.0))),
        ));
    }

    let since =
        map.xinfo(osd).map(|info| info.down_stamp).filter(|at| map.is_down(osd) && at.as_secs_f64() > 0.0);
    facts.extend(since.map(|at| ("Down since", Cell::time(&http_core::time::zulu(at)))));

    let page =
        Page::new(format!("osd.{}", osd.0)).under("OSDs", cluster.url("osds")).state(osd_state(map, osd));
    let page = page.action(Action::link("Its log entries", cluster.url(&format!("log?q=osd.{}", osd.0))));
    let page = page.with(Block::Facts(facts));
    if cluster.impact.is_none() {
        return Ok(page);
    }

    let section = Section::new("Servers with data on it");
    Ok(page.with(match pgs {
        Ok(pgs) => servers::list(cluster, &[pgs], visit).await.into_iter().fold(section, Section::with),
        Err(e) => section.with(unknown(&e)),
    }))
}
