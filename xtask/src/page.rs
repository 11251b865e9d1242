//! Pages that tasks write figures into, between two marks; what stands around them is written by hand and
//! stays.

use crate::build::Profile;
use crate::procfs;
use std::fs;
use std::process::Command;

/// The page with all figures.
const DOC: &str = "docs/develop/benchmarks.md";

/// Rounds of a benchmark. Fewer give no median worth the name, so their figures do not go into the page.
pub const ROUNDS: usize = 3;

/// The head of the table of aims, with which a task's report ends. The page gets only the figures before it.
pub const AIMS: &str = "\n| figure | aim | measured | |\n|---|---|---|---|\n";

/// What a program prints, trimmed; nothing when it cannot run.
pub fn output_of(program: &str, args: &[&str]) -> String {
    let out = Command::new(program).args(args).output();
    out.map(|o| String::from_utf8_lossy(&o.stdout).trim().to_owned()).unwrap_or_default()
}

/// This machine in one line.
pub fn machine() -> String {
    let model = procfs::field("cpuinfo", "model name").unwrap_or_default();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let gib = procfs::bytes("meminfo", "MemTotal").unwrap_or(0) >> 30;
    format!("{cores} cores ({model}), {gib} GiB, Linux {}", output_of("uname", &["-r"]))
}

/// Puts `text` between the marks of `task` in the page; a page without them gets them at its end.
fn into_page(page: &str, task: &str, text: &str) -> String {
    let begin = format!("<!-- {task}:begin (written by `cargo xtask {task}`) -->");
    let end = format!("<!-- {task}:end -->");
    let figures = text.split_once(AIMS).map_or(text, |(figures, _)| figures);
    let block = format!("{begin}\n{figures}{end}");
    match (page.find(&begin), page.find(&end)) {
        (Some(a), Some(b)) if a < b => format!("{}{block}{}", &page[..a], &page[b + end.len()..]),
        _ => format!("{}\n\n{block}\n", page.trim_end()),
    }
}

/// The first paragraph of a benchmark's figures. `peer` is empty, or a sentence about the other program.
pub fn conditions(peer: &str, profile: Profile, flags: &str) -> String {
    let machine = format!("Measured on {}. {peer}", machine());
    format!("{} loligo's `{}` build, `{flags}`.\n\n", machine.trim_end(), profile.name())
}

/// Puts a task's figures into the page.
pub fn write(task: &str, text: &str) -> anyhow::Result<()> {
    Ok(fs::write(DOC, into_page(&fs::read_to_string(DOC)?, task, text))?)
}

/// Prints a task's figures, and puts them into the page if they are of enough rounds.
pub fn publish(task: &str, text: &str, rounds: usize) -> anyhow::Result<()> {
    println!("\n{text}");
    if rounds < ROUNDS {
        println!("{DOC} stays as it is: its figures need {ROUNDS} rounds.");
        return Ok(());
    }
    write(task, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_keeps_what_stands_around_the_marks() {
        let first = into_page("# P\n\nby hand\n", "bench", "one\n");
        let second = into_page(&format!("{first}\nmore by hand\n"), "bench", "two\n");
        assert!(second.starts_with("# P\n\nby hand\n") && second.ends_with("more by hand\n"));
        assert!(second.contains("two\n") && !second.contains("one\n"));
    }

    #[test]
    fn aims_stay_out_of_the_page() {
        let report = format!("figures\n{AIMS}| speed | 2 | 1.50 | aim not reached |\n");
        assert_eq!(into_page("# P\n", "bench", &report), into_page("# P\n", "bench", "figures\n"));
    }
}
