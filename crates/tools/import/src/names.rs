//! The names that an operator gives: pairs like `--network vmbr0=office`, and this cloud's resources.

use crate::target::Target;
use anyhow::{bail, ensure};
use cloud_api::IdOf;
use cloud_client::Resource;

pub fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=')
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .ok_or("expected two names and =")
}

pub fn mapped<'a>(pairs: &'a [(String, String)], key: &str) -> Option<&'a str> {
    pairs.iter().find(|(from, _)| from == key).map(|(_, to)| to.as_str())
}

pub fn check_pairs(flag: &str, pairs: &[(String, String)]) -> anyhow::Result<()> {
    for (from, to) in pairs {
        ensure!(mapped(pairs, from) == Some(to.as_str()), "{flag} has two values for {from}");
    }
    Ok(())
}

/// A note for each pair whose first name the VM does not use. It is no refusal, since a script gives all its
/// VMs the same pairs.
pub fn unmatched_pairs(flag: &str, pairs: &[(String, String)], used: &[&str]) -> Vec<String> {
    let mut notes = Vec::new();
    for (from, to) in pairs {
        if !used.contains(&from.as_str()) {
            notes.push(format!("{flag} {from}={to} has no effect: nothing of this VM is on {from}."));
        }
    }
    notes
}

/// The id of what has this name or id.
pub async fn find<R: Resource>(target: &Target, name_or_id: &str) -> anyhow::Result<IdOf<R>> {
    let plural = R::COLLECTION.many;
    let named = target.api.list::<R>(&[("name", name_or_id)]).await?;
    match &named[..] {
        [one] => Ok(one.id()),
        [] => {
            let id = IdOf::<R>::from(name_or_id);
            ensure!(target.api.show(&id).await.is_ok(), "none of the {plural} is called {name_or_id}");
            Ok(id)
        }
        _ => bail!("several {plural} are called {name_or_id}: give an id"),
    }
}
