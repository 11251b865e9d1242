//! [`Cluster`], and the cells that all its pages share.

use askama::Template;
use observer::{Condition, Error, Impact, Observer};
use std::rc::Rc;
use types::osdmap::state;
use types::{OsdId, OsdMap};
use web::{Block, Cell, Html, Tone, format};

/// A cluster that has pages.
#[derive(Clone)]
pub struct Cluster {
    /// `None` for the only one, or the cloud's own.
    pub fsid: Option<String>,
    /// Its reports.
    pub observer: Rc<Observer>,
    /// Its servers, in a cloud.
    pub impact: Option<Rc<Impact>>,
}

impl Cluster {
    /// The URL of one of its pages.
    pub(crate) fn url(&self, page: &str) -> String {
        match &self.fsid {
            None => format!("/dashboard/storage/{page}"),
            Some(fsid) => format!("/dashboard/storage/clusters/{}/{page}", format::escape(fsid)),
        }
    }

    pub(crate) fn osd_link(&self, osd: OsdId) -> Cell {
        Cell::link(format!("osd.{}", osd.0), self.url(&format!("osds/{}", osd.0)))
    }
}

/// In place of what a cluster has not reported.
pub fn unknown(error: &Error) -> Block {
    Block::Notice(if *error == Error::Waiting { Tone::Busy } else { Tone::Bad }, error.to_string())
}

pub fn osd_state(map: &OsdMap, osd: OsdId) -> Cell {
    let has = |bit| map.state_of(osd) & bit != 0;
    let (text, tone) = match (map.is_up(osd), map.is_in(osd)) {
        (false, _) if has(state::DESTROYED) => ("Destroyed", Tone::Idle),
        (false, true) => ("Down", Tone::Bad),
        (false, false) => ("Down and out", Tone::Bad),
        (true, _) if has(state::FULL) => ("Full", Tone::Bad),
        (true, _) if has(state::NEARFULL | state::BACKFILLFULL) => ("Nearly full", Tone::Warn),
        (true, false) => ("Out", Tone::Warn),
        (true, true) => ("Up", Tone::Ok),
    };
    Cell::badge(text, tone)
}

/// An OSD's host in the CRUSH tree.
pub fn osd_host(map: &OsdMap, osd: OsdId) -> Cell {
    Cell::text(map.crush.location(osd.0).remove("host").unwrap_or_default())
}

pub fn tone(condition: Condition) -> Tone {
    match condition {
        Condition::Redundant => Tone::Ok,
        Condition::Degraded => Tone::Warn,
        Condition::Blocked => Tone::Bad,
    }
}

/// What the PGs of some data mean for it.
pub fn condition(condition: Option<Condition>) -> Cell {
    let text = match condition {
        Some(Condition::Redundant) => "All copies",
        Some(Condition::Degraded) => "Fewer copies",
        Some(Condition::Blocked) => "I/O waits",
        None => "Unknown",
    };
    Cell::badge(text, condition.map_or(Tone::Idle, tone))
}

#[derive(Template)]
#[template(path = "usage.html")]
struct Usage {
    percent: u64,
    tone: &'static str,
    text: String,
}

/// A small bar with its amounts.
pub fn usage(used: u64, total: u64, amount: fn(u64) -> String) -> Cell {
    if total == 0 {
        return Cell::text("");
    }

    let percent = (u128::from(used) * 100).div_ceil(total.into()).min(100) as u64;
    bar(percent, format!("{} of {}", amount(used), amount(total)))
}

/// A bar that is so full.
pub fn percentage(percent: u64) -> Cell {
    bar(percent.min(100), format!("{percent} %"))
}

fn bar(percent: u64, text: String) -> Cell {
    let tone = match percent {
        0..85 => "",
        85..95 => "warn",
        _ => "bad",
    };

    // It sorts by its text, which begins with the percentage.
    Cell::List(vec![Html::of(&Usage { percent, tone, text })], format!("{percent:03}"))
}
