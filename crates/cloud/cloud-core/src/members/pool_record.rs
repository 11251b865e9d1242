//! [`PoolRecord`]: an [`OwnerRecord`] for the clients of one pool, from format level 5 on.
//!
//! Two incarnations need not share the pool of images, which has the first record: a member may have none, or
//! another one. So each further pool has a record too, and two that change the same pool meet there.

use super::ownership::{OwnerRecord, Superseded};
use cloud_state::members::Incarnation;
use cloud_state::vault::mac;
use serde::{Deserialize, Serialize};

/// The owner of one pool.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PoolRecord {
    /// The FSID of the cloud's own cluster, once a member that has one has claimed the record.
    home: Option<String>,
    /// Its clients are those that have worked in the pool.
    pub record: OwnerRecord,
}

/// Compute hosts may write to these pools. They must not be able to stop the cloud by a record of their own.
fn signature(secret: &[u8; 32], json: &[u8]) -> [u8; 32] {
    mac(secret, &[b"pool record", json])
}

impl PoolRecord {
    /// The record that `own` must store in place of the one that it has found.
    ///
    /// `None` if that is of a cloud on another cluster. A trial restore onto new storage still names the
    /// other clusters of its original, and neither of the two may shut the other out.
    pub fn claim(
        found: Option<&PoolRecord>,
        own: &Incarnation,
        home: Option<&str>,
        claimed_by: &str,
    ) -> Result<Option<PoolRecord>, Superseded> {
        let found_home = found.and_then(|found| found.home.as_deref());
        if found_home.zip(home).is_some_and(|(found, own)| found != own) {
            return Ok(None);
        }

        let record = OwnerRecord::claim(found.map(|found| &found.record), own, claimed_by)?;
        Ok(Some(PoolRecord { home: home.or(found_home).map(str::to_owned), record }))
    }

    /// The stored form.
    pub fn sign(&self, secret: &[u8; 32]) -> Vec<u8> {
        let json = serde_json::to_vec(self).expect("a record is JSON");
        [&signature(secret, &json)[..], &json].concat()
    }

    /// `None` for anything that no copy of this cloud has written.
    pub fn verify(text: &[u8], secret: &[u8; 32]) -> Option<PoolRecord> {
        let (found, json) = text.split_first_chunk::<32>()?;
        if *found != signature(secret, json) {
            return None;
        }

        serde_json::from_slice(json).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(
        found: Option<&PoolRecord>,
        id: u64,
        home: Option<&str>,
    ) -> Result<Option<PoolRecord>, Superseded> {
        PoolRecord::claim(found, &Incarnation { id, former: (1..id).collect() }, home, "x")
    }

    #[test]
    fn a_restored_cloud_supersedes_members_with_and_without_a_cluster_of_their_own() {
        for homes in [[None, None], [None, Some("own")], [Some("own"), None], [Some("own"); 2]] {
            let first = claim(None, 1, homes[0]).unwrap();
            let second = claim(first.as_ref(), 2, homes[1]).unwrap();
            assert!(claim(second.as_ref(), 1, homes[0]).is_err(), "{homes:?}");
        }
    }

    #[test]
    fn a_trial_on_new_storage_and_its_original_leave_each_other_alone() {
        let original = claim(None, 1, Some("own")).unwrap();
        let kept = claim(original.as_ref(), 1, None).unwrap();
        assert_eq!(claim(kept.as_ref(), 2, Some("trial")), Ok(None));

        let trial = claim(None, 2, Some("trial")).unwrap();
        assert_eq!(claim(trial.as_ref(), 1, Some("own")), Ok(None));
    }

    #[test]
    fn only_the_clouds_secret_makes_a_record() {
        let record = claim(None, 2, Some("own")).unwrap().unwrap();
        let mut text = record.sign(&[1; 32]);
        let json = r#"{"home":"own","record":{"owner":{"id":2,"former":[1]},"claimed_by":"x","clients":[],"stale":[]}}"#;
        assert_eq!(&text[32..], json.as_bytes());
        assert_eq!(PoolRecord::verify(&text, &[1; 32]), Some(record));

        assert_eq!(PoolRecord::verify(&text, &[2; 32]), None);
        assert_eq!(PoolRecord::verify(&text[..20], &[1; 32]), None);
        text.push(b' ');
        assert_eq!(PoolRecord::verify(&text, &[1; 32]), None);
    }
}
