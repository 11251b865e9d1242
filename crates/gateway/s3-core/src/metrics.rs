//! [`Metrics`] of a gateway's requests, in Prometheus' text format.

use s3_store::Traffic;
use std::collections::BTreeMap;
use std::fmt::Write;

/// The upper bounds of the histogram, in microseconds.
const BOUNDS: [u64; 7] = [1_000, 5_000, 25_000, 100_000, 500_000, 2_500_000, 15_000_000];

/// The suffix of its name, further labels, and its value.
type Line = (&'static str, String, f64);

#[derive(Default)]
struct Sums {
    traffic: Traffic,
    statuses: BTreeMap<u16, u64>,
    micros: u64,
    within: [u64; BOUNDS.len()],
}

/// By operation. No label has a user's text.
#[derive(Default)]
pub struct Metrics(BTreeMap<&'static str, Sums>);

impl Metrics {
    pub fn count(&mut self, operation: &'static str, status: u16, traffic: &Traffic, micros: u64) {
        let sums = self.0.entry(operation).or_default();
        sums.traffic.add(traffic);
        *sums.statuses.entry(status).or_default() += 1;
        sums.micros += micros;
        sums.within.iter_mut().zip(BOUNDS).for_each(|(count, bound)| *count += u64::from(micros <= bound));
    }

    pub fn text(&self) -> String {
        let mut text = String::new();
        let mut family = |name: &str, kind: &str, help: &str, lines: &dyn Fn(&Sums) -> Vec<Line>| {
            _ = writeln!(text, "# HELP loligo_s3_{name} {help}\n# TYPE loligo_s3_{name} {kind}");
            for (operation, sums) in &self.0 {
                for (suffix, labels, value) in lines(sums) {
                    _ = writeln!(
                        text,
                        "loligo_s3_{name}{suffix}{{operation=\"{operation}\"{labels}}} {value}"
                    );
                }
            }
        };

        let one = |value: u64| vec![("", String::new(), value as f64)];
        family("requests_total", "counter", "Requests that were answered.", &|sums| {
            sums.statuses
                .iter()
                .map(|(status, count)| ("", format!(",status=\"{status}\""), *count as f64))
                .collect()
        });

        family("received_bytes_total", "counter", "Bytes in the bodies of requests.", &|sums| {
            one(sums.traffic.received)
        });
        family("sent_bytes_total", "counter", "Bytes that responses have announced.", &|sums| {
            one(sums.traffic.sent)
        });

        family("request_seconds", "histogram", "Time until a response begins.", &|sums| {
            let bounds =
                BOUNDS.iter().map(|micros| (*micros as f64 / 1e6).to_string()).chain(["+Inf".to_owned()]);
            let counts = sums.within.into_iter().chain([sums.traffic.requests]);
            let buckets = bounds
                .zip(counts)
                .map(|(bound, count)| ("_bucket", format!(",le=\"{bound}\""), count as f64));
            let totals = [("_sum", sums.micros as f64 / 1e6), ("_count", sums.traffic.requests as f64)];
            buckets.chain(totals.map(|(suffix, value)| (suffix, String::new(), value))).collect()
        });
        text
    }
}
