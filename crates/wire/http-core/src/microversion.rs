//! Microversions: a client names the version of an API whose rules it wants (`OpenStack-API-Version: compute
//! 2.89`); the answer says which one it got.

use crate::{Answer, Fault, Request};
use std::fmt;

/// A version such as 2.89. They compare as numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Microversion(pub u16, pub u16);

impl fmt::Display for Microversion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

/// The versions of one service.
#[derive(Clone, Copy, Debug)]
pub struct Microversions {
    /// Its name in the header: `compute`.
    pub service: &'static str,
    /// A header of its own from before there was a common one.
    pub old_header: Option<&'static str>,
    /// The lowest one; whoever names none gets it.
    pub min: Microversion,
    /// The highest one.
    pub max: Microversion,
}

impl Microversions {
    fn requested_version(&self, request: &Request) -> Option<String> {
        let of_service = |value: &str| {
            let rest = value.split(',').find_map(|v| v.trim().strip_prefix(self.service))?;
            // Gophercloud, and so Terraform, names the catalog's type: `volumev3 3.42`. Cinder takes that.
            Some(rest.split_once(char::is_whitespace).map_or(rest, |(_, version)| version).trim().to_owned())
        };
        let common = request.header("openstack-api-version").and_then(of_service);
        common.or_else(|| request.header(self.old_header?).map(|v| v.trim().to_owned()))
    }

    /// The version that a request wants.
    pub fn of(&self, request: &Request) -> Result<Microversion, Fault> {
        let Some(requested) = self.requested_version(request) else { return Ok(self.min) };
        if requested == "latest" {
            return Ok(self.max);
        }

        let number = |t: &str| t.bytes().all(|b| b.is_ascii_digit()).then(|| t.parse().ok()).flatten();
        let version = requested.split_once('.').and_then(|(a, b)| Some(Microversion(number(a)?, number(b)?)));
        let Some(version) = version else {
            let message = format!(
                "API Version String {requested} is of invalid format. Must be of format MajorNum.MinorNum."
            );
            return Err(Fault::bad_request(message));
        };

        if !(self.min..=self.max).contains(&version) {
            let message = format!(
                "Version {version} is not supported by the API. Minimum is {} and maximum is {}.",
                self.min, self.max
            );
            return Err(Fault::new(406, message));
        }

        Ok(version)
    }

    /// Tells in an answer which version it has.
    pub fn mark(&self, version: Microversion, answer: Answer) -> Answer {
        let answer = answer.with("openstack-api-version", format!("{} {version}", self.service));
        match self.old_header {
            Some(old) => answer
                .with(old, version.to_string())
                .with("vary", "OpenStack-API-Version, X-OpenStack-Nova-API-Version"),
            None => answer.with("vary", "OpenStack-API-Version"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method;

    const COMPUTE: Microversions = Microversions {
        service: "compute",
        old_header: Some("x-openstack-nova-api-version"),
        min: Microversion(2, 1),
        max: Microversion(2, 93),
    };

    fn of(headers: &[(&str, &str)]) -> Result<Microversion, u16> {
        let mut r = Request::new(Method::Get, "/");
        r.headers = headers.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        COMPUTE.of(&r).map_err(|f| f.status)
    }

    #[test]
    fn a_client_gets_the_version_that_it_names() {
        const NEW: &str = "openstack-api-version";
        assert_eq!(of(&[]), Ok(Microversion(2, 1)));
        assert_eq!(of(&[(NEW, "compute 2.89")]), Ok(Microversion(2, 89)));
        assert_eq!(of(&[(NEW, "volume 3.70, compute latest")]), Ok(Microversion(2, 93)));
        assert_eq!(of(&[(NEW, "computev21 2.42")]), Ok(Microversion(2, 42)));
        assert_eq!(of(&[(NEW, "volume 3.70")]), Ok(Microversion(2, 1)));
        assert_eq!(of(&[("x-openstack-nova-api-version", "2.9")]), Ok(Microversion(2, 9)));
        assert_eq!((of(&[(NEW, "compute 2.999")]), of(&[(NEW, "compute 1.9")])), (Err(406), Err(406)));

        for nonsense in ["compute x", "compute 2", "compute +2.1", "compute 2.99999", "compute 2.1.1"] {
            assert_eq!(of(&[(NEW, nonsense)]), Err(400), "{nonsense}");
        }

        let marked = COMPUTE.mark(Microversion(2, 9), Answer::empty(200));
        assert_eq!(marked.header(NEW), Some("compute 2.9"));
    }
}
