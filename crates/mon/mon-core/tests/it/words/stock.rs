//! Every command's texts and JSON, compared with what stock 16.2.15 answered to the same requests in the same
//! order (`scenario.rs`).
//!
//! `golden/words/differences.txt` lists where we differ and why: under each reason the requests, with stock's
//! lines (`-`) and ours (`+`); long differences end in a sum (`~`). An entry that says anything but the
//! difference as it is now fails the test, so none outlives its reason.
//!
//! New requests: write them into a file of `golden/words`, let `record.py` ask stock, then run this test with
//! `LOLIGO_RECORD` naming its output. `LOLIGO_RECORD=differences` writes the list anew; new differences come
//! under the reason `?`, which does not pass.

use crate::words::cluster::Cluster;
use crate::words::diff::{diff, short};
use crate::words::scenario::{Answer, File, Step, files, show};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// What a list of differences has: reasons in their order; under each the requests with the lines that
/// differ.
type Reasons = Vec<(String, Vec<(String, Vec<String>)>)>;

const UNKNOWN: &str = "# ?";

fn list_path() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/words/differences.txt")
}

fn listed() -> Reasons {
    let mut reasons: Reasons = Vec::new();
    let mut in_reason = false;
    for line in std::fs::read_to_string(list_path()).unwrap_or_default().lines().filter(|l| !l.is_empty()) {
        let Some((reason, requests)) = reasons.last_mut().filter(|_| in_reason || !line.starts_with('#'))
        else {
            reasons.push((line.to_owned(), Vec::new()));
            in_reason = true;
            continue;
        };

        if line.starts_with('#') {
            *reason += "\n";
            *reason += line;
        } else if line.starts_with(['-', '+', '~']) {
            requests.last_mut().expect("a request before its lines").1.push(line.to_owned());
            in_reason = false;
        } else {
            requests.push((line.to_owned(), Vec::new()));
            in_reason = false;
        }
    }

    reasons
}

fn write(reasons: &Reasons) {
    let mut text = String::new();
    for (reason, requests) in reasons.iter().filter(|(_, requests)| !requests.is_empty()) {
        text += &format!("{reason}\n\n");
        for (request, lines) in requests {
            text += &format!("{request}\n{}\n\n", lines.join("\n"));
        }
    }

    std::fs::write(list_path(), text).expect("the list is written");
}

/// Puts what `record.py` heard into the files.
fn take_answers(files: &mut [File], heard: &str) {
    for line in std::fs::read_to_string(heard).expect("what record.py wrote").lines() {
        let v: serde_json::Value = serde_json::from_str(line).expect("a line of record.py");
        let file = files.iter_mut().find(|f| v["file"] == f.name()).expect("a file that was asked");
        let mut answers = v["answers"].as_array().expect("answers").iter();
        for entry in &mut file.entries {
            let Step::Request(request) = &entry.step else { continue };
            let heard = answers.next().and_then(|a| a.as_array()).expect("an answer for each request");
            let answers: Vec<Answer> = heard.iter().map(answer).collect();
            entry.answer = show(request.formats(), &answers);
        }

        std::fs::write(&file.path, file.text()).expect("the file is written");
    }
}

fn answer(v: &serde_json::Value) -> Answer {
    let hex = v[2].as_str().expect("hex");
    let byte = |i| u8::from_str_radix(&hex[i..i + 2], 16).expect("hex");
    Answer {
        ret: v[0].as_i64().expect("a code") as i32,
        outs: v[1].as_str().expect("a status text").to_owned(),
        out: (0..hex.len()).step_by(2).map(byte).collect(),
    }
}

#[test]
fn every_command_answers_as_stock_does() {
    let mut files = files();
    let record = std::env::var("LOLIGO_RECORD").ok();
    if let Some(heard) = record.as_ref().filter(|r| *r != "differences") {
        take_answers(&mut files, heard);
    }

    let mut cluster = Cluster::new();
    let mut differences: Vec<(String, Vec<String>)> = Vec::new();
    let mut times: BTreeMap<String, u32> = BTreeMap::new();
    for file in &files {
        for entry in &file.entries {
            let request = match &entry.step {
                Step::Request(request) => request,
                Step::Do(what) => {
                    cluster.step(what);
                    continue;
                }
                Step::Remark => continue,
            };

            let answers: Vec<Answer> =
                request.formats().iter().map(|f| cluster.send(request, &request.command_in(f))).collect();
            let lines = short(diff(&entry.answer, &show(request.formats(), &answers)));
            let commands = format!("{} {}", file.name(), entry.lines[0]);
            let n = times.entry(commands.clone()).or_default();
            *n += 1;
            if !lines.is_empty() {
                differences.push((format!("@{n} {commands}"), lines));
            }
        }
    }

    let listed = listed();
    if record.is_some() {
        let mut reasons: Reasons = listed.iter().map(|(r, _)| (r.clone(), Vec::new())).collect();
        for (request, lines) in differences {
            let known = |(_, requests): &(String, Vec<(String, Vec<String>)>)| {
                requests.iter().any(|(r, _)| *r == request)
            };
            let at = listed.iter().position(known).unwrap_or_else(|| {
                reasons.iter().position(|(r, _)| r == UNKNOWN).unwrap_or_else(|| {
                    reasons.push((UNKNOWN.to_owned(), Vec::new()));
                    reasons.len() - 1
                })
            });
            reasons[at].1.push((request, lines));
        }

        write(&reasons);
        return;
    }

    let mut wrong = Vec::new();
    if listed.iter().any(|(reason, _)| reason == UNKNOWN) {
        wrong.push("differences.txt has differences without a reason".to_owned());
    }

    let mut known: BTreeMap<String, Vec<String>> = listed.into_iter().flat_map(|(_, r)| r).collect();
    for (request, lines) in differences {
        match known.remove(&request) {
            Some(known) if known == lines => {}
            Some(_) => wrong.push(format!("{request} (not as it is listed)\n{}", lines.join("\n"))),
            None => wrong.push(format!("{request}\n{}", lines.join("\n"))),
        }
    }

    wrong.extend(known.keys().map(|request| format!("{request}: no difference any more, but it is listed")));
    assert!(wrong.is_empty(), "{} answers are not as stock's:\n\n{}", wrong.len(), wrong.join("\n\n"));
}

#[test]
fn every_command_is_covered() {
    let files = files();
    let commands: BTreeSet<String> = files
        .iter()
        .flat_map(|f| &f.entries)
        .filter_map(|e| match &e.step {
            Step::Request(r) => {
                serde_json::from_str::<serde_json::Value>(&r.command).expect("JSON")["prefix"]
                    .as_str()
                    .map(str::to_owned)
            }
            _ => None,
        })
        .collect();

    // Stock has no answer to our own commands: `tests/it/levels.rs` asks them.
    let of_stock = mon_core::table::prefixes().into_iter().filter(|p| !p.starts_with("format-level "));

    // Ceph 16 lacks these: `tests/it/releases.rs` and `tests/clients/osd/read_balancer.sh` run them.
    let of_stock = of_stock.filter(|p| !p.contains("pg-upmap-primary"));

    // And these: `tests/it/ciphers.rs` runs them.
    let of_stock = of_stock
        .filter(|p| !["mon set", "auth wipe-rotating-service-keys", "auth cipher-status"].contains(p));

    // Volumes need an MDS: `tests/clients/fs/volumes_stock.sh` compares their commands with stock's.
    let of_stock = of_stock.filter(|p| mon_core::rights::py_module(p) != Some("volumes"));

    // NFS needs OSDs and an MDS: `tests/clients/nfs/stock.sh` compares its commands with stock's.
    let of_stock = of_stock.filter(|p| mon_core::rights::py_module(p) != Some("nfs"));

    // These need disks and a steward: `tests/clients/steward` runs them.
    let of_stock = of_stock
        .filter(|p| !matches!(mon_core::rights::py_module(p), Some("devicehealth" | "snap_schedule")));
    let of_stock = of_stock.filter(|p| !p.ends_with("-life-expectancy") && *p != "config-key swap");

    // These need mirrored pools: `tests/clients/rbd/failover.sh` runs them.
    let of_stock = of_stock.filter(|p| !p.starts_with("rbd mirror snapshot schedule "));
    let missing: Vec<&str> = of_stock.filter(|p| !commands.contains(*p)).collect();
    assert!(missing.is_empty(), "no file of golden/words asks {missing:?}");
}
