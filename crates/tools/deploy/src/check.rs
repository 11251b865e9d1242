//! Reads `cluster.toml`, and finds the errors that need no host: `deploy check`, and the start of `apply`.
//!
//! The current folder is the working folder.

use crate::initial;
use anyhow::ensure;
use cmdline::Output;
use deploy_core::doubts;
use deploy_core::spec::Spec;
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

/// Stands for a store's key that `apply` is going to make.
const FUTURE_KEY: &str = "key";

/// The file's contents, with its images' paths as seen from here. Otherwise its problems, each with the
/// file's name.
pub fn load(file: &Path) -> Result<Spec, Vec<String>> {
    let located = |problem: String| format!("{}: {}", file.display(), problem.trim_end());
    let bytes = std::fs::read(file).map_err(|e| e.to_string());
    let mut spec = bytes.and_then(|bytes| Spec::read(&bytes)).map_err(|problem| vec![located(problem)])?;

    let mut problems = Vec::new();
    for (name, image) in &mut spec.initial.images {
        *image = file.with_file_name("").join(&image).to_string_lossy().into_owned();
        problems.extend(initial::open_image(image).err().map(|e| format!("initial.images.{name}: {e:#}")));
    }

    problems.extend(unknown_time_zones(&spec));
    problems.extend(file_problems(&spec));
    if problems.is_empty() { Ok(spec) } else { Err(problems.into_iter().map(located).collect()) }
}

/// A workstation without tzdata cannot tell. The hosts check the zones again in any case.
fn unknown_time_zones(spec: &Spec) -> Vec<String> {
    let zones = jiff::tz::db();
    let mut problems = Vec::new();
    for (name, schedule) in spec.steward().schedules {
        let Some(zone) = schedule.timezone.filter(|zone| zone != "UTC") else { continue };
        if zones.get(&zone).is_err() && !zones.is_definitively_empty() {
            problems.push(format!(
                "[schedules.{name}]: this machine's tzdata lacks the time zone {zone:?}; write it as in \
                 \"Europe/Berlin\""
            ));
        }
    }
    problems
}

/// The files of the working folder that are missing, or whose text cannot be used.
fn file_problems(spec: &Spec) -> Vec<String> {
    let mut texts = BTreeMap::new();
    let mut problems = Vec::new();
    for name in spec.needed_files() {
        match std::fs::read_to_string(&name) {
            Ok(text) if text.trim().is_empty() => problems.push(format!("{name} is empty")),
            Ok(text) => _ = texts.insert(name, text),
            Err(e) if e.kind() == ErrorKind::NotFound => {
                problems.push(format!("{name} is missing: put it into the working folder"));
            }
            Err(e) => problems.push(format!("cannot read {name}: {e}")),
        }
    }
    if !problems.is_empty() {
        return problems;
    }

    let read = |name: &str| Some(std::fs::read_to_string(name).unwrap_or_else(|_| FUTURE_KEY.into()));
    problems.extend(spec.steward().entries(&read).err());
    if let Some(file) = spec.steward().dns_hook_file() {
        problems.extend(deploy_core::acme::dns_hook(file, &texts[file]).err());
    }
    problems.extend(spec.ldap.check_files(&texts).err());
    if let Some(openid) = &spec.openid {
        problems.extend(openid.section(&texts[&openid.client_secret_file], "ca").err());
    }
    problems
}

#[derive(Serialize)]
struct Verdict<'a> {
    file: String,
    is_ok: bool,
    problems: &'a [String],
    warnings: &'a [String],
}

/// `deploy check`.
pub fn run(file: &Path, output: Output) -> anyhow::Result<()> {
    let (problems, warnings) = match load(file) {
        Ok(spec) => (Vec::new(), doubts::of(&spec)),
        Err(problems) => (problems, Vec::new()),
    };
    let file = file.display().to_string();
    let verdict = Verdict { file, is_ok: problems.is_empty(), problems: &problems, warnings: &warnings };
    output.document(&verdict)?;

    for warning in &warnings {
        output.line(&format!("warning: {}: {warning}", verdict.file))?;
    }
    ensure!(verdict.is_ok, "{}", problems.join("\n"));
    output.line(&format!("{} has no errors. `apply --dry-run` also checks its hosts and disks", verdict.file))
}
