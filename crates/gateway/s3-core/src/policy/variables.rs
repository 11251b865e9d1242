//! Variables in a policy's resources and conditions, such as `${aws:username}`.

use super::{Policy, bad};
use crate::error::Result;
use s3_store::Store;

const OF_SENDER: [&str; 2] = ["aws:username", "aws:userid"];
/// The claims of a web identity's token that its session keeps. A policy names one as `ISSUER:CLAIM`, or as
/// `jwt:CLAIM` for any issuer.
pub const CLAIMS: [&str; 6] = ["sub", "aud", "azp", "email", "preferred_username", "upn"];

/// The texts before each variable, with its name. The last text has none. `None` if a brace stays open.
fn split(text: &str) -> Option<Vec<(&str, Option<&str>)>> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some((before, behind)) = rest.split_once("${") {
        let (name, after) = behind.split_once('}')?;
        parts.push((before, Some(name)));
        rest = after;
    }

    parts.push((rest, None));
    Some(parts)
}

fn is_claim(name: &str) -> bool {
    let is_issuer = |issuer: &str| !["", "aws", "s3", "sts"].contains(&issuer);
    name.rsplit_once(':').is_some_and(|(issuer, claim)| is_issuer(issuer) && CLAIMS.contains(&claim))
}

pub fn check(text: &str) -> Result<()> {
    let is_known = |name: &str| OF_SENDER.contains(&name) || is_claim(name);
    if split(text).is_some_and(|parts| parts.iter().filter_map(|(_, name)| *name).all(is_known)) {
        return Ok(());
    }
    Err(bad(format!("A variable in {text:?} is not known.")))
}

/// `None` if a variable has no value, or one that would act as a pattern.
pub fn fill(text: &str, value_of: impl Fn(&str) -> Option<String>) -> Option<String> {
    if !text.contains("${") {
        return Some(text.to_owned());
    }

    let mut filled = String::new();
    for (before, name) in split(text)? {
        filled.push_str(before);
        if let Some(name) = name {
            let is_plain = |value: &String| !is_claim(name) || !value.contains(['*', '?']);
            filled.push_str(&value_of(&name.to_ascii_lowercase()).filter(is_plain)?);
        }
    }

    Some(filled)
}

impl Policy {
    /// Release 0.5 cannot read a policy that has a claim as a variable.
    pub async fn check_level(text: &str, store: &Store) -> Result<()> {
        // Written anew, so that no escape hides a variable.
        let plain = serde_json::from_str::<serde_json::Value>(text).unwrap_or_default().to_string();
        if split(&plain).into_iter().flatten().filter_map(|(_, name)| name).any(is_claim) {
            store.require_level_5("A claim as a variable").await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_fills_its_variable_and_is_never_a_pattern() {
        let home = |subject: &'static str| fill("home/${jwt:sub}/*", |_| Some(subject.to_owned()));
        assert_eq!(home("${aws:userid}").as_deref(), Some("home/${aws:userid}/*"));
        assert_eq!([home("*"), home("o?e")], [None, None]);

        assert!(check("${id.example.com:8443/realms/a:email}-${aws:userid}").is_ok());
        assert!(["${aws:sub}", "${jwt:groups}", "${jwt:sub", "${}"].iter().all(|text| check(text).is_err()));
    }
}
