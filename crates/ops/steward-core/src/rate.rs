//! [`Rate`]: a limit of bandwidth, such as `20MiB/s` or `100Mbit/s`.

use core::fmt;
use core::num::NonZeroU64;
use core::str::FromStr;
use serde::{Deserialize, Serialize};

/// Each with its bytes.
const UNITS: [(&str, u64); 8] = [
    ("KiB/s", 1 << 10),
    ("MiB/s", 1 << 20),
    ("GiB/s", 1 << 30),
    ("MB/s", 1_000_000),
    ("GB/s", 1_000_000_000),
    ("kbit/s", 125),
    ("Mbit/s", 125_000),
    ("Gbit/s", 125_000_000),
];

/// It keeps the unit that it was written in.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(try_from = "String", into = "String")]
pub struct Rate {
    count: u32,
    unit: usize,
}

impl Rate {
    pub fn bytes_per_second(self) -> NonZeroU64 {
        NonZeroU64::new(u64::from(self.count) * UNITS[self.unit].1).expect("zero is refused")
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Rate, String> {
        let (digits, name) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
        let count = digits.parse().ok().filter(|count| *count > 0);
        let unit = UNITS.iter().position(|(known, _)| *known == name.trim_start());

        count.zip(unit).map(|(count, unit)| Rate { count, unit }).ok_or_else(|| {
            let units = UNITS.map(|(name, _)| name).join(", ");
            format!("{text:?} is no rate: write a whole number above 0 and one of {units}")
        })
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.count, UNITS[self.unit].0)
    }
}

impl TryFrom<String> for Rate {
    type Error = String;

    fn try_from(text: String) -> Result<Rate, String> {
        text.parse()
    }
}

impl From<Rate> for String {
    fn from(rate: Rate) -> String {
        rate.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_says_whether_it_counts_bits_or_bytes() {
        for (text, bytes) in
            [("20MiB/s", 20 << 20), ("100Mbit/s", 12_500_000), ("4000000000GiB/s", 4_000_000_000 << 30)]
        {
            let rate: Rate = text.parse().unwrap();
            assert_eq!((rate.bytes_per_second().get(), rate.to_string().as_str()), (bytes, text));
        }
        for text in ["", "20", "20M", "20Mb/s", "0MiB/s", "-1MiB/s", "1.5MiB/s", "MiB/s", "99999999999KiB/s"]
        {
            assert!(text.parse::<Rate>().unwrap_err().contains("is no rate"), "{text}");
        }
    }
}
