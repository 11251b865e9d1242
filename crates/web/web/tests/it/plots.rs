//! The lines of plots.

use web::Html;
use web::plots::{POINTS_MAX, Plot, Plots, Unit, Window};

fn plot(seconds: u32, times: impl Iterator<Item = u32>) -> Plot {
    let series = [("", times.map(|time| (time, time as f32)).collect())];
    Window { start: 0, seconds, interval: 5 }.plot("", Unit::Count, &series)
}

#[test]
fn a_line_has_a_gap_where_samples_are_missing() {
    let plot = plot(360, [0, 5, 100].into_iter());
    assert_eq!((&*plot.top, &*plot.lines[0].path), ("200", "M0 200h0L10 195M200 100h0"));
}

#[test]
fn hours_take_no_more_points_than_minutes() {
    let plot = plot(21_600, (0..21_600).step_by(5));
    assert_eq!(plot.lines[0].path.matches(['M', 'L']).count(), POINTS_MAX as usize);
}

#[test]
fn a_plot_has_clock_times_and_the_value_of_each_point() {
    let start = 1_800_000_000;
    let series = [("", vec![(start + 40, 40.0), (start + 60, 60.0)])];
    let plot = Window { start, seconds: 3600, interval: 5 }.plot("", Unit::Count, &series);
    assert_eq!(plot.lines[0].values, "1800000040=40;1800000060=60;");

    let html = Html::of(&Plots { span: "1 hour", plots: vec![plot] }).to_string();
    assert!(
        html.contains(r#"<time datetime="2027-01-15T08:30:00Z" data-format="clock">08:30 UTC<"#),
        "{html}"
    );
}
