//! When a schedule runs and what it keeps: as fields of its form, and in words.
//!
//! The style sheet shows only those fields of the calendar that its kind needs.

use http_core::Fault;
use schedule::{Calendar, Retention, Span, TimeZone};
use std::collections::BTreeSet;
use steward_core::Schedule;
use web::{Field, Form};

const KINDS: [(&str, &str); 5] = [
    ("hourly", "Hourly"),
    ("daily", "Daily"),
    ("weekly", "Weekly"),
    ("monthly", "Monthly"),
    ("every", "At an interval"),
];
const WEEKDAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
const UNITS: [(&str, &str); 5] =
    [("s", "seconds"), ("m", "minutes"), ("h", "hours"), ("d", "days"), ("w", "weeks")];
const HOURLY: Calendar = Calendar::Every(Span::from_secs(3600), 0);

/// The fields and labels of [`Retention::rules`], in their order.
const RULES: [(&str, &str); 7] = [
    ("keep_last", "Keep the last"),
    ("keep_minutely", "Keep minutely"),
    ("keep_hourly", "Keep hourly"),
    ("keep_daily", "Keep daily"),
    ("keep_weekly", "Keep weekly"),
    ("keep_monthly", "Keep monthly"),
    ("keep_yearly", "Keep yearly"),
];

fn clock(time: jiff::civil::Time) -> String {
    format!("{:02}:{:02}", time.hour(), time.minute())
}

fn weekday(day: i8) -> &'static str {
    WEEKDAYS[day.rem_euclid(7) as usize]
}

/// Its number, and one of [`UNITS`].
fn split(span: Span) -> (String, (&'static str, &'static str)) {
    let mut count = span.to_string();
    let unit = UNITS.into_iter().find(|(letter, _)| count.ends_with(letter)).unwrap_or(UNITS[0]);
    count.pop();
    (count, unit)
}

pub fn describe_calendar(schedule: &Schedule) -> String {
    let zone = schedule.timezone.as_deref().unwrap_or("UTC");
    match schedule.when {
        when if when == HOURLY => "Hourly".to_owned(),
        Calendar::Every(span, _) => match split(span) {
            (count, (_, unit)) if count == "1" => format!("Every {}", unit.trim_end_matches('s')),
            (count, (_, unit)) => format!("Every {count} {unit}"),
        },
        Calendar::Daily(time) => format!("Daily at {} {zone}", clock(time)),
        Calendar::Weekly(day, time) => format!("{}s at {} {zone}", weekday(day), clock(time)),
        Calendar::Monthly(day, time) => format!("Monthly on day {day} at {} {zone}", clock(time)),
    }
}

pub fn describe_retention(mut keep: Retention) -> String {
    let rules = keep.rules().into_iter().filter(|(_, count)| **count > 0);
    let rules = Vec::from_iter(rules.map(|(name, count)| match name {
        "last" => format!("the last {count}"),
        _ => format!("{count} {name}"),
    }));
    if rules.is_empty() { "Keeps all".to_owned() } else { format!("Keeps {}", rules.join(", ")) }
}

/// UTC, and then this host's zones that are named after a place. `present` is among them in any case.
fn zones(present: &str) -> Vec<String> {
    let is_place = |name: &String| {
        name.split_once('/')
            .is_some_and(|(region, _)| !["Etc", "posix", "right", "SystemV"].contains(&region))
    };
    let mut zones: BTreeSet<String> =
        jiff::tz::db().available().map(|name| name.to_string()).filter(is_place).collect();
    zones.insert(present.to_owned());
    zones.remove("UTC");
    ["UTC".to_owned()].into_iter().chain(zones).collect()
}

pub fn calendar_fields(schedule: &Schedule) -> [Field; 7] {
    let mut day_of_week = 6;
    let mut day_of_month = 1;
    let mut interval = Span::from_secs(6 * 3600);
    let (kind, time) = match schedule.when {
        when if when == HOURLY => ("hourly", None),
        Calendar::Every(span, _) => {
            interval = span;
            ("every", None)
        }
        Calendar::Daily(time) => ("daily", Some(time)),
        Calendar::Weekly(day, time) => {
            day_of_week = day;
            ("weekly", Some(time))
        }
        Calendar::Monthly(day, time) => {
            day_of_month = day;
            ("monthly", Some(time))
        }
    };

    let (count, (unit, _)) = split(interval);
    let days = (1..=31).map(|day: u8| (day.to_string(), day.to_string()));
    let zone = schedule.timezone.as_deref().unwrap_or("UTC");
    let zones = zones(zone).into_iter().map(|zone| (zone.clone(), zone));
    [
        Field::select("repeat", "Repeat", KINDS).value(kind),
        Field::select("weekday", "Day of the week", WEEKDAYS.map(|day| (day, day)))
            .value(weekday(day_of_week)),
        Field::select("monthday", "Day of the month", days)
            .value(day_of_month)
            .hint("Or a shorter month's last."),
        Field::number("interval", "Every", 1).value(count),
        Field::select("interval_unit", "Unit", UNITS).value(unit),
        Field::time("clock", "Time").value(time.map_or("02:30".to_owned(), clock)).about(&["time of day"]),
        Field::select("timezone", "Time zone", zones).value(zone).about(&["time zone"]),
    ]
}

pub fn read_calendar(form: &Form, old: Calendar) -> Result<Calendar, Fault> {
    let time = form.get("clock");
    let text = match form.get("repeat") {
        "hourly" => return Ok(HOURLY),
        "every" => {
            let span = format!("{}{}", form.get("interval"), form.get("interval_unit")).parse();
            let span = span.map_err(|_| Fault::bad_request("This interval is too long."))?;

            // An interval may count from an instant of its own, which the form does not show.
            let start = if let Calendar::Every(_, start) = old { start } else { 0 };
            return Ok(Calendar::Every(span, start));
        }
        "weekly" => format!("weekly {} {time}", form.get("weekday")),
        "monthly" => format!("monthly {} {time}", form.get("monthday")),
        kind => format!("{kind} {time}"),
    };
    text.parse().map_err(|_| Fault::bad_request("Choose a day, and a time of day such as 02:30."))
}

pub fn read_zone(form: &Form, old: &Schedule) -> Result<Option<String>, Fault> {
    match form.get("timezone") {
        zone if old.timezone.as_deref() == Some(zone) => Ok(old.timezone.clone()),
        "UTC" => Ok(None),
        zone if TimeZone::get(zone).is_ok() => Ok(Some(zone.to_owned())),
        _ => Err(Fault::bad_request("There is no such time zone.")),
    }
}

/// The rule for minutes has a field only if it is in use.
pub fn retention_fields(mut keep: Retention) -> Vec<Field> {
    let mut fields = Vec::new();
    for ((name, label), (rule, count)) in RULES.into_iter().zip(keep.rules()) {
        let field = Field::number(name, label, 1).optional();
        let field = match rule {
            "minutely" if *count == 0 => continue,
            "last" => field.hint(
                "Each run deletes what these numbers do not keep. With none at all, everything is kept.",
            ),
            "daily" => field.hint("The newest of each of so many days."),
            _ => field,
        };
        fields.push(if *count > 0 { field.value(*count) } else { field });
    }
    fields
}

pub fn read_retention(form: &Form) -> Result<Retention, Fault> {
    let mut keep = Retention::default();
    for ((name, label), (_, count)) in RULES.into_iter().zip(keep.rules()) {
        let too_large = |_| Fault::bad_request(format!("The number in \"{label}\" is too large."));
        *count = form.number(name).unwrap_or(0).try_into().map_err(too_large)?;
    }
    Ok(keep)
}
