//! Alerts for `POST /api/v2/alerts` of Prometheus's Alertmanager.
//!
//! It knows an alert by its labels, keeps none across a restart, and resolves each at its `endsAt`. So every
//! request has all open alerts with a late end, and those that are over with an end that has passed.

use super::Request;
use crate::Origin;
use crate::advice::{Advice, Templates};
use crate::alerts::{Message, Problem};
use crate::notice::headline;
use crate::text::defuse_markup_and_domains;
use schedule::timestamp;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// In seconds. With Prometheus's few minutes, the death of the cluster would resolve its alerts.
const LIFETIME: i64 = 86_400;
/// Of an alert that nobody will repeat or end.
const SINGLE_LIFETIME: i64 = 300;
/// An end lies so far back. If it were still to come by Alertmanager's clock, the later end would hold.
const CLOCK_MARGIN: i64 = 60;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    labels: BTreeMap<&'static str, String>,
    annotations: BTreeMap<&'static str, String>,
}

impl Alert {
    pub fn new(problem: &Problem, origin: &Origin, templates: Templates) -> Alert {
        // The severities are those of the package's rules for Prometheus.
        let severity = if problem.is_error { "critical" } else { "warning" };
        let mut labels = BTreeMap::from([
            ("alertname", problem.code.clone()),
            ("cluster", origin.name.clone()),
            ("fsid", origin.fsid.clone()),
            ("severity", severity.to_owned()),
            ("subject", problem.subject.clone()),
        ]);
        labels.retain(|_, value| !value.is_empty());

        // Alertmanager's templates pass annotations on to chats as they are.
        let annotations = BTreeMap::from([
            ("summary", defuse_markup_and_domains(&headline(problem))),
            ("description", defuse_markup_and_domains(&problem.text)),
            ("advice", Advice::new(problem, origin, templates).inline()),
        ]);
        Alert { labels, annotations }
    }

    /// Of two starts for one alert, Alertmanager keeps the earlier.
    fn during(&self, start: i64, end: i64) -> Value {
        json!({
            "labels": self.labels,
            "annotations": self.annotations,
            "startsAt": timestamp(start).to_string(),
            "endsAt": timestamp(end).to_string(),
        })
    }
}

/// Holds the alerts that are `open`, and ends those `former` ones that are not among them.
pub fn request(open: &[Alert], former: &[Alert], now: i64) -> Request {
    let mut named: BTreeSet<_> = open.iter().map(|alert| &alert.labels).collect();
    let over = former.iter().filter(|&alert| named.insert(&alert.labels));
    let over = over.map(|alert| alert.during(now - CLOCK_MARGIN, now - CLOCK_MARGIN));

    let firing = open.iter().map(|alert| alert.during(now, now + LIFETIME));
    Request::json(Value::from_iter(firing.chain(over)).to_string())
}

pub(super) fn once(message: &Message, origin: &Origin, templates: Templates) -> Request {
    let alerts = message.problems.iter().map(|problem| Alert::new(problem, origin, templates));
    let firing = alerts.map(|alert| alert.during(message.time, message.time + SINGLE_LIFETIME));
    Request::json(Value::from_iter(firing).to_string())
}
