//! [`Gauge`]: a metric for Prometheus. Names and labels are those of openstack-exporter, so that its
//! dashboards and alerts work.

use crate::State;
use crate::compute::MeasuredUsage;
use crate::storage::Health;
use std::collections::BTreeMap;
use std::fmt::Write;

/// What metrics are read from. A copy is cheap, so a scrape can pause while the cloud goes on.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The committed state.
    pub state: State,
    /// By backend.
    pub backends: BTreeMap<String, Health>,
    pub usage: MeasuredUsage,
}

/// The values of a gauge's labels, in their order, and the number.
pub type Sample = (Vec<String>, f64);
/// The samples of a gauge. Each is computed when it is asked for.
pub type Samples<'a> = Box<dyn Iterator<Item = Sample> + 'a>;

#[derive(Clone, Copy, Debug)]
pub struct Gauge {
    /// Its name behind `openstack_`.
    pub name: &'static str,
    /// What it tells.
    pub help: &'static str,
    /// The names of its labels.
    pub labels: &'static [&'static str],
    /// Reads it.
    pub samples: fn(&Snapshot) -> Samples<'_>,
}

pub fn sample(labels: &[&str], value: impl Into<f64>) -> Sample {
    (labels.iter().map(|label| (*label).to_owned()).collect(), value.into())
}

/// The only sample of a gauge without labels.
pub fn count<'a>(n: usize) -> Samples<'a> {
    Box::new(std::iter::once((Vec::new(), n as f64)))
}

impl Gauge {
    /// A gauge without labels.
    pub const fn total(
        name: &'static str,
        help: &'static str,
        samples: fn(&Snapshot) -> Samples<'_>,
    ) -> Gauge {
        Gauge { name, help, labels: &[], samples }
    }

    /// Its text, in Prometheus' format: the head, and then a piece for each sample.
    pub fn lines<'a>(&'a self, snapshot: &'a Snapshot) -> impl Iterator<Item = String> + 'a {
        let Gauge { name, help, labels, samples } = self;
        let line = move |(values, number): Sample| {
            debug_assert_eq!(values.len(), labels.len(), "{name}");
            let mut line = format!("openstack_{name}");
            for (n, (label, value)) in labels.iter().zip(values).enumerate() {
                let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
                let _ = write!(line, "{}{label}=\"{value}\"", if n == 0 { '{' } else { ',' });
            }
            let _ = writeln!(line, "{} {number}", if labels.is_empty() { "" } else { "}" });
            line
        };

        let head = format!("# HELP openstack_{name} {help}\n# TYPE openstack_{name} gauge\n");
        std::iter::once(head).chain(samples(snapshot).map(line))
    }
}
