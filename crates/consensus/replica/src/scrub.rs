//! Scrubs: each member verifies its store, and the leader compares their states as of one index of the log.
//!
//! A store is replaced only if a majority of the voters has sound stores that agree. So a repair never takes
//! a member that the quorum needs, and never chooses between two states by chance.

use crate::transfer::Sum;
use crate::wire::text;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;

/// The checksum of a member's state, or the damage that its store has.
pub type Checked = Result<Sum, String>;

/// The messages of a scrub. They are sent from [`crate::Machine::SCRUB_LEVEL`] on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScrubMessage {
    /// The leader asks for a check of the state as of `index`.
    Request {
        round: u64,
        index: u64,
    },
    Reply {
        round: u64,
        checked: Checked,
    },
    /// The leader tells the member with this identity to replace its store.
    Repair {
        node: u64,
        why: String,
    },
}

/// The result of a scrub, at the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubReport {
    /// The members against whose stores nothing speaks.
    pub sound: Vec<String>,
    /// The members whose stores are damaged or differ, with the reasons.
    pub faulty: BTreeMap<String, String>,
    /// The voters that were not asked, or have not answered.
    pub unchecked: Vec<String>,
    /// The sound members are a majority, so the faulty ones replace their stores.
    pub has_majority: bool,
}

impl ScrubReport {
    /// Judges the answers of some of the `voters`.
    pub(crate) fn new(voters: &[String], answers: &BTreeMap<String, Checked>) -> ScrubReport {
        let sums = Vec::from_iter(voters.iter().filter_map(|name| answers.get(name)?.as_ref().ok()));
        let votes = |sum: &Sum| sums.iter().filter(|other| **other == sum).count();
        let has_majority = sums.iter().any(|sum| votes(sum) > voters.len() / 2);

        let mut report = ScrubReport { has_majority, ..ScrubReport::default() };
        for name in voters.iter().cloned() {
            match answers.get(&name) {
                None => report.unchecked.push(name),
                Some(Ok(sum)) if votes(sum) > voters.len() / 2 || votes(sum) == sums.len() => {
                    report.sound.push(name);
                }
                Some(Ok(Sum { keys, bytes, crc })) => {
                    let why = format!("its state differs ({keys} keys, {bytes} bytes, crc {crc:08x})");
                    report.faulty.insert(name, why);
                }
                Some(Err(damage)) => {
                    report.faulty.insert(name, damage.clone());
                }
            }
        }

        report
    }

    /// The report as a line for a log.
    pub fn line(&self) -> String {
        let mut parts = Vec::new();
        for (name, why) in &self.faulty {
            let outcome = if self.has_majority { "it is replaced" } else { "no majority can replace it" };
            parts.push(format!("mismatch in the store of {name}: {why}, and {outcome}"));
        }

        if !self.sound.is_empty() {
            parts.push(format!("ok on {}", self.sound.join(",")));
        }
        if !self.unchecked.is_empty() {
            parts.push(format!("not run on {}", self.unchecked.join(",")));
        }

        format!("scrub {}", parts.join("; "))
    }
}

impl Encode for ScrubMessage {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| match self {
            ScrubMessage::Request { round, index } => {
                e.u8(0);
                e.u64(*round);
                e.u64(*index);
            }
            ScrubMessage::Reply { round, checked: Ok(sum) } => {
                e.u8(1);
                e.u64(*round);
                e.u64(sum.keys);
                e.u64(sum.bytes);
                e.u32(sum.crc);
            }
            ScrubMessage::Reply { round, checked: Err(damage) } => {
                e.u8(2);
                e.u64(*round);
                e.put(damage);
            }
            ScrubMessage::Repair { node, why } => {
                e.u8(3);
                e.u64(*node);
                e.put(why);
            }
        });
    }
}

impl Decode for ScrubMessage {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("scrub", 1)?;
        Ok(match d.u8()? {
            0 => ScrubMessage::Request { round: d.u64()?, index: d.u64()? },
            1 => {
                let round = d.u64()?;
                let sum = Sum { keys: d.u64()?, bytes: d.u64()?, crc: d.u32()? };
                ScrubMessage::Reply { round, checked: Ok(sum) }
            }
            2 => ScrubMessage::Reply { round: d.u64()?, checked: Err(text(&mut d, "damage")?) },
            3 => ScrubMessage::Repair { node: d.u64()?, why: text(&mut d, "reason of a repair")? },
            kind => return Err(DencError::Invalid { what: "message of a scrub", value: kind.into() }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A digit stands for a state, `x` for a damaged store, and `-` for no answer.
    fn judge(members: &str) -> (String, bool) {
        let voters = Vec::from_iter(('a'..).take(members.len()).map(String::from));
        let mut answers = BTreeMap::new();
        for (name, store) in voters.iter().zip(members.chars()).filter(|(_, store)| *store != '-') {
            let sum = store.to_digit(10).map(|crc| Sum { crc, ..Sum::default() });
            answers.insert(name.clone(), sum.ok_or("rot".to_owned()));
        }

        let report = ScrubReport::new(&voters, &answers);
        (report.faulty.into_keys().collect(), report.has_majority)
    }

    #[test]
    fn a_store_is_replaced_only_beside_a_majority_that_agrees() {
        for (members, faulty, has_majority) in [
            ("1", "", true),
            ("x", "a", false),
            ("1x", "b", false),
            ("12", "ab", false),
            ("211", "a", true),
            ("11x", "c", true),
            ("1--", "", false),
            ("1x-", "b", false),
            ("1xx", "bc", false),
            ("123", "abc", false),
            ("1122", "abcd", false),
            ("1112x", "de", true),
            ("112--", "abc", false),
        ] {
            assert_eq!(judge(members), (faulty.to_owned(), has_majority), "{members}");
        }
    }
}
