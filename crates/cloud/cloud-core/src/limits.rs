//! Limits that hold for all services: how deeply a body nests, and how often a user may ask.

use http_core::Fault;
use std::collections::BTreeMap;
use std::time::Duration;
use types::Utime;

/// Levels of arrays and objects in a body. Real ones have fewer than ten. Free-form parts are stored inside
/// records, which must stay far below the 128 levels that the parser reads.
pub const DEPTH_MAX: usize = 32;

/// A user may spend the requests of so long a time at once.
const BURST: Duration = Duration::from_secs(10);

/// Refuses JSON that nests too deeply, without parsing it. What is not JSON is left to the parser.
pub fn check_depth(body: &[u8]) -> Result<(), Fault> {
    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut bytes = body.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => _ = bytes.next(),
            _ if is_in_string => {}
            b'[' | b'{' if depth == DEPTH_MAX => {
                let message = format!("The request's body is nested more than {DEPTH_MAX} levels deep.");
                return Err(Fault::bad_request(message));
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }

    Ok(())
}

/// A token bucket for each user who has asked lately, kept as the time at which it is full again (GCRA).
#[derive(Debug, Default)]
pub struct RateLimiter {
    full_at: BTreeMap<String, Utime>,
}

impl RateLimiter {
    /// Counts a request, or refuses it. A refused request costs the user nothing.
    pub fn admit(&mut self, now: Utime, user: &str, per_second: u32) -> Result<(), Fault> {
        let Some(cost) = Duration::from_secs(1).checked_div(per_second) else { return Ok(()) };
        let full_at = self.full_at.entry(user.to_owned()).or_insert(now);

        // The upper bound keeps a clock that was set back from locking users out.
        *full_at = (*full_at).clamp(now, now + BURST);
        if full_at.since(now) + cost > BURST {
            let message = format!("A user may make {per_second} requests a second. Ask again later.");
            return Err(Fault::new(429, message).kind("HTTPTooManyRequests").with("retry-after", "1"));
        }

        *full_at = *full_at + cost;
        Ok(())
    }

    /// Forgets the users whose buckets are full.
    pub fn expire(&mut self, now: Utime) {
        self.full_at.retain(|_, full_at| *full_at > now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_count_only_outside_of_strings() {
        let nested = |depth: usize, inner: &str| format!("{}{inner}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(check_depth(nested(DEPTH_MAX, r#""\"[[{{\\","[""#).as_bytes()).is_ok());
        assert!(check_depth(nested(DEPTH_MAX, r#""\\",{}"#).as_bytes()).is_err());
        assert!(check_depth(nested(1, &"{},".repeat(1000)).as_bytes()).is_ok());
    }

    #[test]
    fn a_bucket_refills_at_the_rate_and_is_then_forgotten() {
        let mut limiter = RateLimiter::default();
        let start = Utime::from_secs(1_800_000_000);
        let mut admitted = |at: Utime, user| (0..1000).filter(|_| limiter.admit(at, user, 5).is_ok()).count();
        assert_eq!([admitted(start, "a"), admitted(start, "a"), admitted(start, "b")], [50, 0, 50]);
        assert_eq!(admitted(start + Duration::from_secs(2), "a"), 10);

        let set_back = Utime::from_secs(1_700_000_000);
        assert_eq!([admitted(set_back, "a"), admitted(set_back + Duration::from_secs(1), "a")], [0, 5]);
        limiter.expire(start + BURST);
        assert!(limiter.full_at.is_empty());
    }
}
