//! The plots of a cluster's history.

use observer::{SAMPLE_INTERVAL, Sample};
use web::plots::{Plots, Unit, Window};

/// IOPS, throughput, latency and recovery. `span` says `seconds` in words.
pub fn of(samples: &[Sample], start: u32, seconds: u32, span: &'static str) -> Plots {
    let window = Window { start, seconds, interval: SAMPLE_INTERVAL.as_secs() as u32 };
    let line =
        |label, value: fn(&Sample) -> f32| (label, samples.iter().map(|s| (s.time, value(s))).collect());
    let throughput = [line("read", |s| s.throughput[0]), line("write", |s| s.throughput[1])];

    let latency = [line("mean", |s| s.latency[0]), line("slowest", |s| s.latency[1])];
    let plots = vec![
        window.plot("IOPS", Unit::Count, &[line("read", |s| s.iops[0]), line("write", |s| s.iops[1])]),
        window.plot("Throughput", Unit::BytesPerSecond, &throughput),
        window.plot("OSDs' commit latency", Unit::Milliseconds, &latency),
        window.plot("Recovery", Unit::BytesPerSecond, &[line("copied", |s| s.recovery)]),
    ];
    Plots { span, plots }
}
