//! [`CertificateRecord`]: a service's certificate from ACME, and when the next one is ordered.
//!
//! The keys of this module are written from storage level 5 on. They lie outside `steward/`, which the
//! cloud's web page may read.

use crate::Check;
use crate::acme::Acme;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use tls_core::acme::Service;
use tls_core::{Checked, Fingerprint};

pub const PREFIX: &str = "acme/";
/// With a digest: an account at a CA.
pub const ACCOUNTS: &str = "acme/accounts/";
/// With a service: its [`CertificateRecord`].
pub const RECORDS: &str = "acme/certificates/";
/// With a service: its certificate shall be renewed now.
pub const REQUESTS: &str = "acme/renew/";
/// The [`Challenges`] of the order that is under way.
pub const CHALLENGES: &str = "acme/challenges";
/// With a steward's name: its [`StewardReport`].
pub const REPORTS: &str = "acme/stewards/";

pub const FAILED: &str = "ACME_FAILED";
pub const EXPIRING: &str = "ACME_EXPIRING";

/// The seconds from the first, second, ... failure to the next order. Let's Encrypt allows five failed
/// validations of a name in an hour.
const PAUSES: [i64; 6] = [120, 600, 1800, 3600, 7200, 21_600];
/// The longest pause that a CA may ask for.
const PAUSE_MAX: i64 = 86_400;

/// A certificate that has passed the checks.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Issued {
    pub certificate: Checked,
    /// The names that were ordered. A CA may add others.
    pub names: BTreeSet<String>,
    pub directory: String,
    /// When it came, in seconds since 1970.
    pub time: i64,
}

impl Issued {
    pub fn end(&self) -> i64 {
        self.certificate.validity.not_after
    }

    fn lifetime(&self) -> i64 {
        self.end() - self.time
    }

    /// When a third of its lifetime is left: 30 days of 90.
    pub fn renewal(&self) -> i64 {
        self.end() - self.lifetime() / 3
    }
}

/// The orders since the last success. Each is stored as a failure before it begins, so a steward that an
/// order crashes does not run into the CA's rate limits.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Attempts {
    pub count: usize,
    pub is_running: bool,
    /// Why the last one that has ended failed.
    pub cause: Option<String>,
    /// The earliest time of the next one, unless the settings change.
    pub next: i64,
    pub settings: Fingerprint,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateRecord {
    /// It stays until the next one is whole.
    pub issued: Option<Issued>,
    pub attempts: Option<Attempts>,
}

impl CertificateRecord {
    pub fn key(service: &Service) -> String {
        format!("{RECORDS}{service}")
    }

    /// All records among the monitors' keys. One that cannot be read is empty, and so is ordered again.
    pub fn read_all(stored: &BTreeMap<String, String>) -> BTreeMap<Service, CertificateRecord> {
        let mut all = BTreeMap::new();
        for (key, text) in stored {
            if let Some(Ok(service)) = key.strip_prefix(RECORDS).map(str::parse) {
                all.insert(service, serde_json::from_str(text).unwrap_or_default());
            }
        }
        all
    }

    pub fn is_running(&self) -> bool {
        self.attempts.as_ref().is_some_and(|attempts| attempts.is_running)
    }

    /// Why the last order has failed, if it has.
    pub fn cause(&self) -> Option<&str> {
        self.attempts.as_ref()?.cause.as_deref()
    }

    /// True if a certificate for these names shall be ordered now.
    pub fn is_due(&self, settings: &Acme, names: &BTreeSet<String>, now: i64) -> bool {
        if let Some(attempts) = &self.attempts {
            // A pause above the longest shows that the clock was set back.
            let is_pausing = (1..=PAUSE_MAX).contains(&(attempts.next - now));
            return !is_pausing || attempts.settings != settings.digest();
        }

        self.issued.as_ref().is_none_or(|issued| {
            issued.names != *names || issued.directory != settings.directory || now >= issued.renewal()
        })
    }

    fn pause(&self, failures: usize) -> i64 {
        let pause = PAUSES[failures.clamp(1, PAUSES.len()) - 1];

        // A certificate that lasts a day must get several more tries in its last eight hours.
        let longest = self.issued.as_ref().map_or(pause, |issued| issued.lifetime() / 24);
        pause.min(longest).max(PAUSES[0])
    }

    pub fn begin(&mut self, settings: &Acme, now: i64) {
        let digest = settings.digest();
        let before = self.attempts.take();
        let failures =
            before.as_ref().filter(|before| before.settings == digest).map_or(0, |before| before.count);

        let count = failures + 1;
        let cause = before.and_then(|before| before.cause);
        let next = now + self.pause(count);
        self.attempts = Some(Attempts { count, is_running: true, cause, next, settings: digest });
    }

    /// `retry_after` is the number of seconds that the CA has asked us to wait.
    pub fn fail(&mut self, cause: String, retry_after: i64, now: i64) {
        let Some(attempts) = self.attempts.take() else { return };
        let next = now + self.pause(attempts.count).max(retry_after.min(PAUSE_MAX));
        self.attempts = Some(Attempts { is_running: false, cause: Some(cause), next, ..attempts });
    }

    pub fn checks(&self, service: &Service, now: i64) -> Vec<Check> {
        let mut checks = Vec::new();
        if let Some(Attempts { cause: Some(cause), next, .. }) = &self.attempts {
            let next = schedule::timestamp(*next);
            let message = format!("{service} has got no new certificate (next try at {next}): {cause}");
            checks.push(Check::warning(FAILED, message));
        }

        // Of 90 days, these are the last 22 and the last 7.
        if let Some(issued) = &self.issued
            && issued.end() - now < issued.lifetime() / 4
        {
            let verb = if now > issued.end() { "has ended" } else { "ends" };
            let message =
                format!("{service} has a certificate that {verb} at {}", schedule::timestamp(issued.end()));
            let is_error = issued.end() - now < issued.lifetime() / 12;
            checks.push(Check { is_error, ..Check::warning(EXPIRING, message) });
        }

        checks
    }
}

/// A TXT record for the DNS challenge.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct TxtRecord {
    /// With the final dot.
    pub name: String,
    pub value: String,
}

/// What an order shows to the CA. It is stored, so that each steward answers, and a new leader cleans up.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Challenges {
    /// The order's URL.
    pub order: String,
    /// The response for each token.
    pub http: BTreeMap<String, String>,
    pub dns: Vec<TxtRecord>,
}

/// What a steward tells the leader about its own host.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct StewardReport {
    /// The order whose HTTP challenges it has seen.
    pub order: Option<String>,
    /// Why it cannot answer them.
    pub listen_error: Option<String>,
    /// Why its web page lacks the certificate.
    pub dashboard_error: Option<String>,
}

impl StewardReport {
    /// All reports among the monitors' keys, by steward.
    pub fn read_all(stored: &BTreeMap<String, String>) -> BTreeMap<&str, StewardReport> {
        let mut all = BTreeMap::new();
        for (key, text) in stored {
            if let Some(steward) = key.strip_prefix(REPORTS) {
                all.insert(steward, serde_json::from_str(text).unwrap_or_default());
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tls_core::{Identity, Validity};

    const DAY: i64 = 86_400;

    fn settings(directory: &str) -> Acme {
        Acme { directory: directory.into(), ..Acme::default() }
    }

    fn names(name: &str) -> BTreeSet<String> {
        [name.to_owned()].into()
    }

    fn issued_for(seconds: i64) -> CertificateRecord {
        let identity = Identity { chain: "chain".into(), key: "key".into() };
        let certificate = Checked { identity, validity: Validity { names: vec![], not_after: seconds } };
        let issued = Issued { certificate, names: names("a"), directory: "ca".into(), time: 0 };
        CertificateRecord { issued: Some(issued), attempts: None }
    }

    /// The minutes at which orders begin before the certificate ends, if all fail.
    fn failing_orders(mut record: CertificateRecord) -> Vec<i64> {
        let issued = record.issued.clone().unwrap();
        let mut minutes = Vec::new();
        for now in (issued.renewal()..issued.end()).step_by(120) {
            if record.is_due(&settings("ca"), &names("a"), now) {
                record.begin(&settings("ca"), now);
                record.fail("no".into(), 0, now);
                minutes.push((now - issued.renewal()) / 60);
            }
        }

        assert_eq!(record.issued, Some(issued));
        minutes
    }

    #[test]
    fn a_certificate_is_renewed_in_its_last_third_and_for_other_names_or_another_ca() {
        let record = issued_for(90 * DAY);
        assert!(!record.is_due(&settings("ca"), &names("a"), 60 * DAY - 1));
        assert!(record.is_due(&settings("ca"), &names("a"), 60 * DAY));
        assert!(record.is_due(&settings("ca"), &names("b"), 0));
        assert!(record.is_due(&settings("other"), &names("a"), 0));
    }

    #[test]
    fn failures_back_off_within_the_lifetime() {
        assert_eq!(failing_orders(issued_for(9 * DAY))[..8], [0, 2, 12, 42, 102, 222, 582, 942]);
        assert_eq!(failing_orders(issued_for(DAY))[..7], [0, 2, 12, 42, 102, 162, 222]);
    }

    #[test]
    fn the_pause_follows_the_ca_and_ends_with_new_settings() {
        let mut record = CertificateRecord::default();
        record.begin(&settings("ca"), 0);
        assert!(!record.is_due(&settings("ca"), &names("a"), 1), "a crash must count as a failure");

        record.fail("rate limit".into(), 5000, 0);
        assert!(!record.is_due(&settings("ca"), &names("a"), 4999));
        assert!(record.is_due(&settings("ca"), &names("a"), 5000));
        assert!(record.is_due(&settings("other"), &names("a"), 1));
        assert!(record.is_due(&settings("ca"), &names("a"), -DAY));
    }

    #[test]
    fn the_end_is_a_warning_and_then_an_error() {
        let severities = |day: i64| {
            let checks = issued_for(90 * DAY).checks(&Service::S3, day * DAY);
            Vec::from_iter(checks.iter().map(|check| check.is_error))
        };
        assert!(severities(67).is_empty());
        assert_eq!(severities(68), [false]);
        assert_eq!(severities(83), [true]);
    }
}
