//! [`Plots`] of figures over time, as SVG. Their size does not grow with the time that they show.

use askama::Template;
use http_core::time;
use std::fmt::Write;
use types::Utime;

const WIDTH: u32 = 720;
const HEIGHT: u32 = 200;
/// Of a line. A point is the mean of its samples.
pub const POINTS_MAX: u32 = 180;

/// What a plot measures.
#[derive(Clone, Copy)]
pub enum Unit {
    Count,
    Percent,
    Bytes,
    BytesPerSecond,
    Milliseconds,
}

impl Unit {
    fn show(self, value: f32) -> String {
        match self {
            Unit::BytesPerSecond => format!("{}/s", crate::format::bytes(value as u64)),
            Unit::Bytes => crate::format::bytes(value as u64),
            Unit::Percent => format!("{value:.0} %"),
            Unit::Count => format!("{value:.0}"),
            Unit::Milliseconds => format!("{} ms", (value * 10.0).round() / 10.0),
        }
    }

    /// A round number above a peak, whose half is round, too.
    fn top(self, peak: f32) -> f32 {
        match self {
            Unit::Bytes | Unit::BytesPerSecond => peak.max(2048.0).log2().ceil().exp2(),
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

pub struct Line {
    label: &'static str,
    last: String,
    pub path: String,
    /// Each point as `TIME=TEXT;`. The script shows the one under the pointer.
    pub values: String,
}

/// A clock time below a plot. The script shows it in the browser's zone.
struct Tick {
    iso: String,
    utc: String,
}

/// Lines over one axis.
pub struct Plot {
    title: &'static str,
    pub top: String,
    middle: String,
    peak: String,
    pub lines: Vec<Line>,
    window: Window,
}

/// Plots of one [`Window`].
#[derive(Template)]
#[template(path = "plots.html")]
pub struct Plots {
    /// The window's length, in words.
    pub span: &'static str,
    /// From left to right.
    pub plots: Vec<Plot>,
}

/// A line's label, and its times and values in order.
pub type Series = (&'static str, Vec<(u32, f32)>);

/// The time that plots show.
#[derive(Clone, Copy)]
pub struct Window {
    /// In seconds since 1970.
    pub start: u32,
    /// Its length.
    pub seconds: u32,
    /// Seconds between two samples.
    pub interval: u32,
}

impl Window {
    fn step(self) -> u32 {
        (self.seconds / POINTS_MAX).max(self.interval)
    }

    /// Its start, its middle and its end.
    fn ticks(&self) -> [Tick; 3] {
        [0, self.seconds / 2, self.seconds].map(|offset| {
            let plain = time::plain(Utime::from_secs(self.start + offset));
            let shown = if self.has_days() { &plain[5..16] } else { &plain[11..16] };
            Tick { iso: format!("{plain:.19}Z"), utc: format!("{} UTC", shown.replace('T', " ")) }
        })
    }

    fn has_days(&self) -> bool {
        self.seconds >= 86_400
    }

    /// Steps are counted from 1970, so that a line keeps its shape while it moves.
    fn points(self, samples: &[(u32, f32)]) -> Vec<(u32, f32)> {
        let steps = samples.chunk_by(|a, b| a.0 / self.step() == b.0 / self.step());
        let mean =
            |all: &[(u32, f32)]| (all[0].0, all.iter().map(|one| one.1).sum::<f32>() / all.len() as f32);
        steps.map(mean).filter(|(_, value)| value.is_finite()).collect()
    }

    /// The line is broken where samples are missing.
    fn path(self, points: &[(u32, f32)], top: f32) -> String {
        let mut path = String::new();
        for part in points.chunk_by(|a, b| b.0.abs_diff(a.0) <= 3 * self.step()) {
            for (n, (time, value)) in part.iter().enumerate() {
                let x = time.saturating_sub(self.start).min(self.seconds) * WIDTH / self.seconds;
                let y = (HEIGHT as f32 * (1.0 - value / top)).round();
                // `h0` makes a dot of a lone point.
                let _ = if n == 0 { write!(path, "M{x} {y}h0") } else { write!(path, "L{x} {y}") };
            }
        }

        path
    }

    /// A plot of some lines.
    pub fn plot(self, title: &'static str, unit: Unit, series: &[Series]) -> Plot {
        let points: Vec<_> = series.iter().map(|(_, samples)| self.points(samples)).collect();
        let peak = points.iter().flatten().map(|(_, value)| *value).fold(0.0, f32::max);
        let top = unit.top(peak);
        let lines = series.iter().zip(&points).map(|((label, samples), points)| {
            let last = samples.last().map(|last| last.1).filter(|last| last.is_finite());
            let mut values = String::new();
            for (time, value) in points {
                let _ = write!(values, "{time}={};", unit.show(*value));
            }

            Line {
                values,
                label,
                last: last.map_or("–".into(), |last| unit.show(last)),
                path: self.path(points, top),
            }
        });

        let lines = lines.collect();
        Plot {
            title,
            top: unit.show(top),
            middle: unit.show(top / 2.0),
            peak: unit.show(peak),
            lines,
            window: self,
        }
    }
}
