//! The graphs of a server or a host.

use super::item::Item;
use super::resource::Outcome;
use super::session::Session;
use crate::plots::{Plots, Unit, Window};
use crate::{Action, Html, Live, Page, Visit};
use cloud_api::compute::operator::UsagePoint;
use cloud_api::compute::servers::Server;
use std::time::Duration;

const SPANS: [(u32, &str); 3] = [(3600, "1 hour"), (86_400, "1 day"), (604_800, "1 week")];
/// Seconds between two samples of a host.
const INTERVAL: u32 = 30;

/// How many seconds the visit asks for.
pub fn seconds(visit: &Visit) -> u32 {
    span(visit).0
}

fn span(visit: &Visit) -> (u32, &'static str) {
    SPANS.into_iter().find(|(s, _)| visit.value("span") == s.to_string()).unwrap_or(SPANS[0])
}

/// Fills a page with the graphs of some [`seconds`]. `memory` labels that line.
pub fn graphs(mut page: Page, visit: &Visit, points: &[UsagePoint], memory: &'static str) -> Page {
    let (seconds, span) = span(visit);
    let line = |label, value: fn(&UsagePoint) -> u64| {
        (label, points.iter().map(|point| (point.time as u32, value(point) as f32)).collect())
    };

    let window =
        Window { start: runtime::System::now().sec.saturating_sub(seconds), seconds, interval: INTERVAL };
    let plots = vec![
        window.plot("Processors", Unit::Percent, &[line("busy", |p| p.cpu_percent)]),
        window.plot("Memory", Unit::Bytes, &[line(memory, |p| p.memory)]),
        window.plot("Disks", Unit::BytesPerSecond, &[line("read", |p| p.read), line("write", |p| p.written)]),
        window.plot("Network", Unit::BytesPerSecond, &[line("in", |p| p.received), line("out", |p| p.sent)]),
    ];

    for (other, label) in SPANS.into_iter().filter(|(other, _)| *other != seconds) {
        page = page.action(Action::link(label, format!("?span={other}")));
    }
    page.with(Html::of(&Plots { span, plots })).live(Live::Every(Duration::from_secs(INTERVAL.into())))
}

/// `url` is that of the server's page.
pub(super) async fn page(s: &Session, visit: &Visit, server: &Server, url: String) -> Outcome {
    let points = s.api.server_usage(&server.id, seconds(visit)).await?.usage;
    Ok(graphs(Page::new("Graphs").under(server.name(), url), visit, &points, "on its host").into())
}
