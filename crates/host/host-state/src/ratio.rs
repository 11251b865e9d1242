//! [`Ratio`]: how many times a host gives out what it has, as Nova's `cpu_allocation_ratio` and
//! `ram_allocation_ratio`.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// In hundredths, and written as a number such as 1.5.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(try_from = "f64", into = "f64")]
pub struct Ratio(u16);

const EXPECTED: &str = "an allocation ratio is a number from 0.1 to 100, with at most two decimals";

impl Ratio {
    pub const ONE: Ratio = Ratio(100);
    pub const FOUR: Ratio = Ratio(400);

    /// Rounded down, as Placement does it.
    pub fn of(self, amount: u64) -> u64 {
        (amount as f64 * f64::from(self)) as u64
    }
}

impl From<Ratio> for f64 {
    fn from(ratio: Ratio) -> f64 {
        f64::from(ratio.0) / 100.0
    }
}

impl TryFrom<f64> for Ratio {
    type Error = &'static str;

    fn try_from(number: f64) -> Result<Ratio, &'static str> {
        let hundredths = (number * 100.0).round();
        let is_exact = (hundredths - number * 100.0).abs() < 1e-6;
        if is_exact && (10.0..=10_000.0).contains(&hundredths) {
            Ok(Ratio(hundredths as u16))
        } else {
            Err(EXPECTED)
        }
    }
}

impl FromStr for Ratio {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Ratio, &'static str> {
        text.parse::<f64>().map_err(|_| EXPECTED)?.try_into()
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f64::from(*self).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_kept_exactly_or_refused() {
        for text in ["0.1", "1", "1.15", "1.5", "16", "100"] {
            let ratio: Ratio = text.parse().unwrap();
            assert_eq!(ratio.to_string(), text);
            assert_eq!(
                serde_json::from_str::<Ratio>(&serde_json::to_string(&ratio).unwrap()).unwrap(),
                ratio
            );
        }

        for text in ["0", "-1", "0.09", "1.005", "101", "1,5", "150%", "NaN", "inf", ""] {
            assert_eq!(text.parse::<Ratio>(), Err(EXPECTED), "{text}");
        }
    }
}
