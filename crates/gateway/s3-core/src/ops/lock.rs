//! Object lock: a bucket's default, and the retention and legal hold of versions.

use crate::call::{Call, Right};
use crate::clock;
use crate::error::{Code, Error, Result};
use crate::large_objects::{DYNAMIC, STATIC};
use crate::ops::settings::{unset, update_object};
use crate::response::Response;
use crate::xml::Xml;
use s3_store::records::{Bucket, Limits, ObjectLock};
use s3_store::{Attributes, DAY_MS, Retention, Store};

pub const MODE: &str = "x-amz-object-lock-mode";
pub const UNTIL: &str = "x-amz-object-lock-retain-until-date";
pub const LEGAL_HOLD: &str = "x-amz-object-lock-legal-hold";
const YEARS_MAX: i64 = 100;
/// A client computes the longest retention by its own clock, which a signature allows to be so far ahead.
const SKEW_MS: u64 = 15 * 60_000;

pub fn mode_name(is_compliance: bool) -> &'static str {
    if is_compliance { "COMPLIANCE" } else { "GOVERNANCE" }
}

pub fn hold_name(is_on: bool) -> &'static str {
    if is_on { "ON" } else { "OFF" }
}

/// Which of two names a text is.
fn parse(text: &str, name: fn(bool) -> &'static str) -> Result<bool> {
    let found = [false, true].into_iter().find(|flag| name(*flag) == text);
    found.ok_or_else(|| Error::malformed(format!("{text:?} is neither {} nor {}.", name(true), name(false))))
}

fn enabled(bucket: &Bucket) -> Result<()> {
    bucket.lock.as_ref().map(drop).ok_or_else(|| Error::bad_request("The bucket has no object lock."))
}

fn retention(call: &Call, mode: Option<&str>, until: Option<&str>) -> Result<Option<Retention>> {
    let (is_compliance, until) = match (mode, until) {
        (None, None) => return Ok(None),
        (Some(mode), Some(until)) => {
            (parse(mode, mode_name)?, clock::parse_iso(until).filter(|until| *until > call.store.now()))
        }
        _ => return Err(Error::invalid("A retention has a mode and a date.")),
    };

    Ok(Some(Retention {
        is_compliance,
        until: until
            .ok_or_else(|| Error::invalid("A retention ends at a time of ISO 8601 in the future."))?,
    }))
}

/// Refuses a retention of so many milliseconds, if the operator allows none so long.
fn check_length(limits: &Limits, length: u64) -> Result<()> {
    match limits.retention_days {
        Some(days) if length > u64::from(days) * DAY_MS + SKEW_MS => {
            let message = format!("The operator allows retentions of at most {days} days.");
            Err(Error::new(Code::InvalidRetentionPeriod, message))
        }
        _ => Ok(()),
    }
}

/// What a new version's headers ask for.
pub async fn requested(call: &Call) -> Result<(Option<Retention>, Option<bool>)> {
    // A header is no XML that could be malformed.
    let invalid = |error: Error| Error::invalid(error.message);
    let retention = retention(call, call.head.header(MODE), call.head.header(UNTIL)).map_err(invalid)?;
    let legal_hold = call.head.header(LEGAL_HOLD).map(|text| parse(text, hold_name).map_err(invalid));
    let legal_hold = legal_hold.transpose()?;

    for (_, action) in
        [(retention.is_some(), "PutObjectRetention"), (legal_hold.is_some(), "PutObjectLegalHold")]
            .iter()
            .filter(|requested| requested.0)
    {
        enabled(call.bucket())?;
        call.check(call.subject(), action, Right::Owner)?;
    }

    if let Some(retention) = &retention {
        check_length(&call.store.config().await?.limits, retention.until.saturating_sub(call.store.now()))?;
    }
    Ok((retention, legal_hold))
}

fn default_days(lock: &ObjectLock) -> Option<u32> {
    // With as many leap days as so many years can have.
    lock.days.or(lock.years.map(|years| years * 365 + years.div_ceil(4)))
}

/// The retention of a new version that names none. The bucket's rule may be older than the operator's limit.
pub async fn by_default(store: &Store, bucket: &Bucket) -> Result<Option<Retention>> {
    let Some(lock) = &bucket.lock else { return Ok(None) };
    let Some(days) = default_days(lock) else { return Ok(None) };

    let days = days.min(store.config().await?.limits.retention_days.unwrap_or(days));
    Ok(Some(Retention { is_compliance: lock.is_compliance, until: store.now() + u64::from(days) * DAY_MS }))
}

pub async fn get_default(call: &mut Call) -> Result<Response> {
    let lock =
        call.bucket().lock.as_ref().ok_or_else(|| unset(Code::ObjectLockConfigurationNotFoundError))?;
    let mut xml = Xml::new("ObjectLockConfiguration");
    xml.put("ObjectLockEnabled", "Enabled").list("Rule", lock.days.or(lock.years), |xml, _| {
        xml.nest("DefaultRetention", |xml| {
            xml.put("Mode", mode_name(lock.is_compliance)).each("Days", lock.days).each("Years", lock.years)
        })
    });

    Ok((&mut xml).into())
}

pub async fn put_default(call: &mut Call) -> Result<Response> {
    let mut lock = ObjectLock::default();
    if call.document.trimmed_text("ObjectLockEnabled") != Some("Enabled") {
        return Err(Error::malformed("ObjectLockEnabled is Enabled."));
    } else if let Some(rule) = call.document.child("Rule") {
        let default = rule.need("DefaultRetention")?;
        let period = |name, max: i64| match default.value::<i64>(name)? {
            Some(count) if !(1..=max).contains(&count) => {
                Err(Error::new(Code::InvalidRetentionPeriod, format!("{name} is 1 to {max}.")))
            }
            count => Ok(count.map(|count| count as u32)),
        };

        let is_compliance = parse(default.need("Mode")?.text.trim(), mode_name)?;
        lock = ObjectLock {
            is_compliance,
            days: period("Days", YEARS_MAX * 365)?,
            years: period("Years", YEARS_MAX)?,
        };

        if lock.days.is_some() == lock.years.is_some() {
            return Err(Error::malformed("DefaultRetention has either Days or Years."));
        }
    }

    let days = default_days(&lock).unwrap_or(0);
    check_length(&call.store.config().await?.limits, u64::from(days) * DAY_MS)?;

    let apply = |bucket: &mut Bucket| {
        bucket.lock = Some(lock.clone());
        if bucket.versioning == Some(true) {
            Ok(())
        } else {
            Err(Error::new(Code::InvalidBucketState, "Object lock needs versioning."))
        }
    };
    call.store.update_bucket(call.bucket(), &apply).await.map(|()| Response::empty(200))
}

fn unlocked() -> Error {
    Error::new(Code::NoSuchObjectLockConfiguration, "The version has no such lock.")
}

pub async fn get_retention(call: &mut Call) -> Result<Response> {
    enabled(call.bucket())?;
    let Retention { is_compliance, until } =
        call.version().attributes.retention.clone().ok_or_else(unlocked)?;
    Ok(Xml::new("Retention")
        .put("Mode", mode_name(is_compliance))
        .put("RetainUntilDate", clock::iso(until))
        .into())
}

/// A manifest can be older than its bucket's object lock.
fn check_lockable(attributes: &Attributes) -> Result<()> {
    if attributes.headers.iter().any(|(name, _)| name == STATIC || name == DYNAMIC) {
        return Err(Error::bad_request(
            "A lock on a manifest would not protect its segments. Lock a copy of the object.",
        ));
    }
    Ok(())
}

/// The store refuses a retention that would weaken the present one.
pub async fn put_retention(call: &mut Call) -> Result<Response> {
    enabled(call.bucket())?;
    let new =
        retention(call, call.document.trimmed_text("Mode"), call.document.trimmed_text("RetainUntilDate"))?;
    let config = call.store.config().await?;

    let change = |attributes: &mut Attributes| {
        // One that is older than the operator's limit may be repeated.
        if let Some(retention) = new.as_ref().filter(|_| new != attributes.retention) {
            check_lockable(attributes)?;
            check_length(&config.limits, retention.until.saturating_sub(call.store.now()))?;
        }
        attributes.retention.clone_from(&new);
        Ok(())
    };
    update_object(call, ("PutObjectRetention", Right::Owner), 200, &change).await
}

pub async fn get_legal_hold(call: &mut Call) -> Result<Response> {
    enabled(call.bucket())?;
    Ok(Xml::new("LegalHold")
        .put("Status", hold_name(call.version().attributes.legal_hold.ok_or_else(unlocked)?))
        .into())
}

pub async fn put_legal_hold(call: &mut Call) -> Result<Response> {
    enabled(call.bucket())?;
    let is_on = parse(call.document.need("Status")?.text.trim(), hold_name)?;
    let change = |attributes: &mut Attributes| {
        if is_on {
            check_lockable(attributes)?;
        }
        attributes.legal_hold = Some(is_on);
        Ok(())
    };
    update_object(call, ("PutObjectLegalHold", Right::Owner), 200, &change).await
}
