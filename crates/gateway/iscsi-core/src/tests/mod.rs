//! The protocol's machines, PDU by PDU. `tests/clients/iscsi` has real gateways.

mod login;
mod session;

use crate::fuzz;
use crate::records::Export;

#[test]
fn the_fuzzers_samples_pass_whole_and_cut_off() {
    type Run = fn(&[u8]);
    let targets: [(Run, _); 3] = [
        (fuzz::login, fuzz::login_samples()),
        (fuzz::session, fuzz::session_samples()),
        (fuzz::records, fuzz::record_samples()),
    ];

    for (run, samples) in targets {
        samples.iter().for_each(|sample| (0..=sample.len()).step_by(3).for_each(|end| run(&sample[..end])));
    }
}

#[test]
fn an_export_is_stored_as_its_format_says() {
    let text = |text: &str| [&(text.len() as u32).to_le_bytes(), text.as_bytes()].concat();
    let versioned = |body: Vec<u8>| [&[1, 1], &(body.len() as u32).to_le_bytes()[..], &body].concat();
    let login =
        [text("user"), text("a long secret"), vec![1], text("target"), text("another secret"), vec![0, 0]];
    let image = [2i64.to_le_bytes().into(), text(""), text("1a"), text("disk")];
    let logins = [vec![1, 0, 0, 0], versioned(login.concat())];
    let export =
        versioned([text("iqn.2025-01.example:disk"), image.concat(), text("s1"), logins.concat()].concat());
    assert_eq!(fuzz::record_samples()[0], export);

    let export: Export = denc::from_bytes(&export.into()).unwrap();
    assert!(export.logins.contains_key("user") && !format!("{export:?}").contains("secret"));
}
