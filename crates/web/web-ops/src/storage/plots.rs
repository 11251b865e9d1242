//! [`Plots`] of a cluster's history, as SVG. Their size does not grow with the time that they show.

use askama::Template;
use observer::{SAMPLE_INTERVAL, Sample};
use std::fmt::Write;

const WIDTH: u32 = 720;
const HEIGHT: u32 = 200;
/// Of a line. A point is the mean of its samples.
const POINTS_MAX: u32 = 180;

#[derive(Clone, Copy)]
enum Unit {
    Count,
    BytesPerSecond,
    Milliseconds,
}

impl Unit {
    fn show(self, value: f32) -> String {
        match self {
            Unit::BytesPerSecond => format!("{}/s", web::format::bytes(value as u64)),
            Unit::Count => format!("{value:.0}"),
            Unit::Milliseconds => format!("{} ms", (value * 10.0).round() / 10.0),
        }
    }

    /// A round number above a peak, whose half is round, too.
    fn top(self, peak: f32) -> f32 {
        match self {
            Unit::BytesPerSecond => peak.max(2048.0).log2().ceil().exp2(),
            _ => {
                let decade = 10f32.powf(peak.max(1.0).log10().floor());
                [2.0, 4.0, 6.0]
                    .into_iter()
                    .map(|n| n * decade)
                    .find(|top| *top >= peak)
                    .unwrap_or(10.0 * decade)
            }
        }
    }
}

struct Line {
    label: &'static str,
    last: String,
    path: String,
}

struct Plot {
    title: &'static str,
    top: String,
    middle: String,
    peak: String,
    lines: Vec<Line>,
}

/// IOPS, throughput, latency and recovery.
#[derive(Template)]
#[template(path = "plots.html")]
pub struct Plots {
    span: &'static str,
    plots: Vec<Plot>,
}

type Series = (&'static str, fn(&Sample) -> f32);

/// The time that plots show, in seconds since 1970.
#[derive(Clone, Copy)]
pub struct Window {
    pub start: u32,
    pub seconds: u32,
}

impl Window {
    fn step(self) -> u32 {
        (self.seconds / POINTS_MAX).max(SAMPLE_INTERVAL.as_secs() as u32)
    }

    /// Times and values. Steps are counted from 1970, so that a line keeps its shape while it moves.
    fn points(self, samples: &[Sample], value: fn(&Sample) -> f32) -> Vec<(u32, f32)> {
        let steps = samples.chunk_by(|a, b| a.time / self.step() == b.time / self.step());
        let mean = |all: &[Sample]| (all[0].time, all.iter().map(value).sum::<f32>() / all.len() as f32);
        steps.map(mean).filter(|(_, value)| value.is_finite()).collect()
    }

    /// The line is broken where the cluster did not answer.
    fn path(self, points: &[(u32, f32)], top: f32) -> String {
        let mut path = String::new();
        for part in points.chunk_by(|a, b| b.0 - a.0 <= 3 * self.step()) {
            for (n, (time, value)) in part.iter().enumerate() {
                let x = (time.saturating_sub(self.start) * WIDTH / self.seconds).min(WIDTH);
                let y = (HEIGHT as f32 * (1.0 - value / top)).round();
                // `h0` makes a dot of a lone point.
                let _ = if n == 0 { write!(path, "M{x} {y}h0") } else { write!(path, "L{x} {y}") };
            }
        }
        path
    }

    fn plot(self, title: &'static str, unit: Unit, samples: &[Sample], series: &[Series]) -> Plot {
        let points: Vec<_> = series.iter().map(|(_, value)| self.points(samples, *value)).collect();
        let peak = points.iter().flatten().map(|(_, value)| *value).fold(0.0, f32::max);
        let top = unit.top(peak);
        let lines = series.iter().zip(&points).map(|((label, value), points)| {
            let last = samples.last().map(value).filter(|last| last.is_finite());
            Line {
                label,
                last: last.map_or("–".into(), |last| unit.show(last)),
                path: self.path(points, top),
            }
        });
        let lines = lines.collect();
        Plot { title, top: unit.show(top), middle: unit.show(top / 2.0), peak: unit.show(peak), lines }
    }
}

impl Plots {
    /// `span` says the window's length in words.
    pub fn new(samples: &[Sample], window: Window, span: &'static str) -> Plots {
        let plot = |title, unit, series: &[Series]| window.plot(title, unit, samples, series);
        let plots = vec![
            plot("IOPS", Unit::Count, &[("read", |s| s.iops[0]), ("write", |s| s.iops[1])]),
            plot(
                "Throughput",
                Unit::BytesPerSecond,
                &[("read", |s| s.throughput[0]), ("write", |s| s.throughput[1])],
            ),
            plot(
                "OSDs' commit latency",
                Unit::Milliseconds,
                &[("mean", |s| s.latency[0]), ("slowest", |s| s.latency[1])],
            ),
            plot("Recovery", Unit::BytesPerSecond, &[("copied", |s| s.recovery)]),
        ];
        Plots { span, plots }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(time: u32) -> Sample {
        Sample { time, iops: [time as f32, 0.0], ..Sample::default() }
    }

    #[test]
    fn a_line_has_a_gap_where_samples_are_missing() {
        let plots = Plots::new(&[0, 5, 100].map(sample), Window { start: 0, seconds: 360 }, "");
        assert_eq!(plots.plots[0].top, "200");
        assert_eq!(plots.plots[0].lines[0].path, "M0 200h0L10 195M200 100h0");
    }

    #[test]
    fn hours_take_no_more_points_than_minutes() {
        let samples: Vec<_> = (0..21_600).step_by(5).map(sample).collect();
        let plots = Plots::new(&samples, Window { start: 0, seconds: 21_600 }, "");
        assert_eq!(plots.plots[0].lines[0].path.matches(['M', 'L']).count(), POINTS_MAX as usize);
    }
}
