//! Keeps the tables of `docs/design/holders.md` equal to the decision. The script `cloud/holders` takes its
//! lists from there.

use crate::{Action, Command, Holder, Verdict};

fn row(cells: impl IntoIterator<Item = String>) -> String {
    format!("| {} |\n", Vec::from_iter(cells).join(" | "))
}

fn table(holders: &[Holder]) -> String {
    let titles = holders.iter().map(|holder| format!("{holder:?}"));
    let mut text = row(["Action".to_owned()].into_iter().chain(titles));
    text += &format!("{}|\n", "|---".repeat(holders.len() + 1));

    for action in Action::ALL {
        let cells = holders.iter().map(|holder| match action.verdict(*holder) {
            Verdict::Proceed => "goes on".to_owned(),
            Verdict::Wait => "waits".to_owned(),
            Verdict::Refuse => "refuses".to_owned(),
        });
        text += &row([format!("{action:?}")].into_iter().chain(cells));
    }
    text
}

fn table_of_commands(holders: &[Holder]) -> String {
    let titles = holders.iter().map(|holder| format!("{holder:?}"));
    let mut text = row(["Command".to_owned()].into_iter().chain(titles));
    text += &format!("{}|\n", "|---".repeat(holders.len() + 1));

    for command in Command::ALL {
        let cell =
            |holder: &Holder| if command.is_refused_by(*holder) { "refuses" } else { "goes on" }.into();
        text += &row([format!("{command:?}")].into_iter().chain(holders.iter().map(cell)));
    }
    text
}

#[test]
fn the_manual_has_each_verdict() {
    let page = include_str!("../../../../docs/design/holders.md");
    let (recorded, others): (Vec<_>, Vec<_>) = Holder::ALL.iter().partition(|holder| holder.is_recorded());

    let tables = [table(&recorded), table(&others), table_of_commands(&others)];
    let is_current = tables.iter().all(|table| page.contains(table));
    assert!(is_current, "docs/design/holders.md needs these tables:\n\n{}", tables.join("\n"));
}
