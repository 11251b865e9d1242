//! The file that `member add` writes and `join` reads.

use crate::folder::{self, CommonFiles, MemberFile};
use crate::invitations::Invitation;
use anyhow::ensure;
use cloud_core::members::Member;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeSet;
use std::io::Read;

/// All that a new member needs.
#[derive(Serialize, Deserialize, PartialEq, Eq)]
pub(crate) struct JoinFile {
    pub member: MemberFile,
    #[serde(flatten)]
    pub access: Access,
}

/// How the new member gets the cloud's secret and options.
#[derive(Serialize, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Access {
    /// Before format level 5, a join file has them.
    Files(CommonFiles),
    Invitation(Invitation),
}

impl JoinFile {
    /// It has a few addresses, and `cloud.conf`.
    const BYTES_MAX: u64 = 1 << 20;

    pub fn read(from: impl Read) -> anyhow::Result<JoinFile> {
        let mut bytes = Vec::new();
        from.take(Self::BYTES_MAX + 1).read_to_end(&mut bytes)?;
        ensure!(bytes.len() as u64 <= Self::BYTES_MAX, "it has more than {} bytes", Self::BYTES_MAX);
        let join: JoinFile = folder::parse_json(str::from_utf8(&bytes)?)?;
        ensure!(join.member.own().is_some(), "it lacks the member's own addresses");

        let mut names = BTreeSet::new();
        for member in &join.member.members {
            ensure!(names.insert(&member.name), "it names the member {:?} twice", member.name);
        }
        if let Access::Files(files) = &join.access {
            files.secret()?;
        }
        Ok(join)
    }
}

/// A fuzz target. A file that is accepted is complete, has one record of each member, and survives being
/// written again.
pub fn fuzz(data: &[u8]) {
    let Ok(join) = JoinFile::read(data) else { return };
    assert!(join.member.own().is_some());
    if let Access::Files(files) = &join.access {
        assert!(files.secret().is_ok());
    }

    let names = BTreeSet::from_iter(join.member.members.iter().map(|m| &m.name));
    assert_eq!(names.len(), join.member.members.len(), "a member has two records");

    let written = serde_json::to_vec_pretty(&join).expect("a join file is JSON");
    assert!(JoinFile::read(&written[..]).is_ok_and(|again| again == join), "it changes when it is written");

    let whole = data.trim_ascii_end();
    assert!(JoinFile::read(&whole[..whole.len() - 1]).is_err(), "it is accepted without its end");
}

/// Join files for [`fuzz`].
pub fn samples() -> Vec<Vec<u8>> {
    let member = |name, ip: &str| {
        let ip: std::net::IpAddr = ip.parse().expect("an address");
        Member::new(name, (ip, 5000).into(), (ip, 5001).into())
    };
    let members = [Member { node: Some(7), ..member("a", "2001:db8::1") }, member("b", "192.0.2.2")];
    let file = |options: Option<&str>| {
        let files = json!({"secret": "A".repeat(43), "options": options});
        json!({"member": {"name": "b", "members": members}, "files": files})
    };

    let invitation = json!({"from": "192.0.2.1:5000", "ca": null, "key": "0".repeat(64)});

    vec![
        file(None).to_string().into(),
        json!({"member": {"name": "b", "members": members}, "invitation": invitation}).to_string().into(),
        format!("\u{feff}{:#}\r\n", file(Some("[token]\nexpiration = 60\n"))).into(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_join_file_is_whole_or_refused() {
        let is_read = |text: &str| JoinFile::read(text.as_bytes()).is_ok();
        let samples = Vec::from_iter(samples().into_iter().map(|bytes| String::from_utf8(bytes).unwrap()));
        assert!(samples.iter().all(|text| is_read(text)));

        let text = &samples[0];
        assert!((0..text.len()).all(|end| !is_read(&text[..end])));
        assert!(!is_read(&text.replacen("AA", "A", 1)) && !is_read(&text.replacen("\"b\"", "\"c\"", 1)));
        assert!(!is_read(&text.replacen("\"a\"", "\"b\"", 1)), "a member has two records");
        assert!(JoinFile::read(std::io::repeat(b' ')).is_err_and(|e| e.to_string().contains("more than")));
    }
}
