//! [`OwnerRecord`]: which [`Incarnation`] of a cloud owns its storage, and by which RADOS clients.
//!
//! A restored cloud and the one that it replaces share no log. But they share the storage, so the record lies
//! there, and changes only by compare-and-swap:
//!
//! - An incarnation that the record does not know takes it over. All that it knew are former ones for good.
//! - A client is entered before its first change. A former incarnation cannot enter one.
//! - A takeover makes all entered clients stale. The new owner blocklists them before its own first change.
//!
//! So each client of a former incarnation is blocklisted, or is never used.

use cloud_state::members::{Incarnation, JobClient};
use core::fmt;
use serde::{Deserialize, Serialize};

/// The owner of a cloud's storage.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct OwnerRecord {
    /// The owner, with all incarnations that it has superseded.
    pub owner: Incarnation,
    /// For the operator: where and when it took over.
    claimed_by: String,
    /// The owner's clients: the last one of each member and user. A member blocklists its own earlier ones.
    clients: Vec<JobClient>,
    /// Clients of former owners that are not blocklisted yet.
    stale: Vec<JobClient>,
}

/// Another incarnation has taken the storage over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Superseded {
    claimed_by: String,
}

impl fmt::Display for Superseded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a restored or recovered cloud has taken the storage over ({})", self.claimed_by)
    }
}

impl core::error::Error for Superseded {}

impl OwnerRecord {
    /// The record that `own` must store in place of the one that it has found.
    pub fn claim(
        found: Option<&OwnerRecord>,
        own: &Incarnation,
        claimed_by: &str,
    ) -> Result<OwnerRecord, Superseded> {
        let mut owner = own.clone();
        let mut stale = Vec::new();
        match found {
            Some(found) if found.owner.id == own.id => return Ok(found.clone()),
            Some(found) if found.owner.former.contains(&own.id) => {
                return Err(Superseded { claimed_by: found.claimed_by.clone() });
            }
            Some(found) => {
                owner.supersede(&found.owner);
                stale.extend(found.stale.iter().chain(&found.clients).cloned());
            }
            None => {}
        }

        Ok(OwnerRecord { owner, claimed_by: claimed_by.to_owned(), clients: Vec::new(), stale })
    }

    /// True for a client that the next owner will blocklist.
    pub fn has_client(&self, client: &JobClient) -> bool {
        self.clients.contains(client)
    }

    /// Enters a client of the owner.
    pub fn add_client(&mut self, client: &JobClient) {
        if !self.has_client(client) {
            self.clients.retain(|c| {
                (&c.member, &c.cluster, &c.user) != (&client.member, &client.cluster, &client.user)
            });
            self.clients.push(client.clone());
        }
    }

    /// The clients that must be blocklisted before this one changes anything: those in its cluster.
    pub fn stale_clients(&self, client: &JobClient) -> Vec<JobClient> {
        self.stale.iter().filter(|stale| stale.cluster == client.cluster).cloned().collect()
    }

    /// Those of all clusters.
    pub fn all_stale_clients(&self) -> &[JobClient] {
        &self.stale
    }

    /// These clients are blocklisted.
    pub fn forget(&mut self, blocklisted: &[JobClient]) {
        self.stale.retain(|stale| !blocklisted.contains(stale));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cloud_state::members::owner_object;

    fn incarnation(id: u64, former: &[u64]) -> Incarnation {
        Incarnation { id, former: former.iter().copied().collect() }
    }

    fn client(member: &str, cluster: Option<&str>, address: &str) -> JobClient {
        let member = member.to_owned();
        let address = address.to_owned();
        JobClient { member, cluster: cluster.map(str::to_owned), user: "client.cinder".into(), address }
    }

    #[test]
    fn in_any_order_of_starts_one_incarnation_remains_and_none_comes_back() {
        // The original, two restores of one backup, and a restore of the first restore's backup.
        let all = [incarnation(1, &[]), incarnation(2, &[1]), incarnation(3, &[1]), incarnation(4, &[1, 2])];
        for order in 0..4_usize.pow(6) {
            let mut record = None;
            let mut started = Vec::new();
            let mut owners = Vec::new();
            for own in (0..6).map(|step| &all[order / 4_usize.pow(step) % 4]) {
                started.push(own);
                if let Ok(claimed) = OwnerRecord::claim(record.as_ref(), own, "") {
                    assert!(owners.last() == Some(&own.id) || !owners.contains(&own.id), "{started:?}");
                    assert!(started.iter().all(|other| !other.former.contains(&own.id)), "{started:?}");
                    owners.push(own.id);
                    record = Some(claimed);
                }

                let may_work = |own: &&&Incarnation| OwnerRecord::claim(record.as_ref(), own, "").is_ok();
                let working: Vec<u64> = started.iter().filter(may_work).map(|own| own.id).collect();
                assert!(!working.is_empty() && working.iter().all(|id| *id == working[0]), "{started:?}");
            }
        }
    }

    #[test]
    fn a_former_owners_clients_stay_stale_until_they_are_blocklisted() {
        let a = client("a", None, "a2");
        let b = client("b", None, "b1");
        let far = client("a", Some("far"), "a3");
        let mut record = OwnerRecord::claim(None, &incarnation(1, &[]), "").unwrap();
        [&client("a", None, "a1"), &a, &b, &far].into_iter().for_each(|client| record.add_client(client));
        assert!(record.stale_clients(&a).is_empty());

        // The first successor dies before it has blocklisted anybody.
        let mut record = OwnerRecord::claim(Some(&record), &incarnation(2, &[1]), "").unwrap();
        let second = client("a", None, "second");
        let third = client("a", None, "third");
        record.add_client(&second);
        let mut record = OwnerRecord::claim(Some(&record), &incarnation(3, &[1]), "on host h").unwrap();
        record.add_client(&third);
        let stale = record.stale_clients(&third);
        assert_eq!(stale, [a, b, second]);
        record.forget(&stale);
        assert!(record.stale_clients(&third).is_empty());
        assert_eq!(record.stale_clients(&client("a", Some("far"), "x")), [far]);

        let refusal = OwnerRecord::claim(Some(&record), &incarnation(2, &[1]), "").unwrap_err();
        assert!(refusal.to_string().contains("on host h"));
    }

    #[test]
    fn the_stored_form_stays() {
        let mut record = OwnerRecord::claim(None, &incarnation(2, &[1]), "x").unwrap();
        record.add_client(&client("a", None, "192.0.2.1:0/7"));
        let text = r#"{"owner":{"id":2,"former":[1]},"claimed_by":"x","clients":[{"member":"a","user":"client.cinder","address":"192.0.2.1:0/7"}],"stale":[]}"#;
        assert_eq!(serde_json::to_string(&record).unwrap(), text);
        assert_ne!(owner_object(&[1; 32]), owner_object(&[2; 32]));
    }
}
