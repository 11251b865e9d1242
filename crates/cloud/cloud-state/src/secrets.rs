//! [`Secrets`]: the cloud's secret, and those that it has replaced.
//!
//! A replacement goes through [`Stage`]s, and enters the next one when every member has stored the last. So
//! no member meets a record or a peer whose secret it lacks.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How far the newest secret has come.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// It is accepted, and the one before it is used.
    Learn,
    /// It is used, and the one before it is accepted. All records are sealed anew.
    Use,
    /// Only it is used and accepted.
    Done,
}

/// Former secrets only open what a member's own log still has of their time.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq)]
pub struct Secrets {
    /// The oldest first; two at least unless the stage is `Done`.
    all: Vec<[u8; 32]>,
    /// Of the last.
    pub stage: Stage,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Secrets{:?}", self.version())
    }
}

impl From<&[u8; 32]> for Secrets {
    fn from(secret: &[u8; 32]) -> Secrets {
        Secrets { all: vec![*secret], stage: Stage::Done }
    }
}

impl From<&Secrets> for Secrets {
    fn from(secrets: &Secrets) -> Secrets {
        secrets.clone()
    }
}

impl Secrets {
    /// It grows with each step.
    pub fn version(&self) -> (usize, Stage) {
        (self.all.len(), self.stage)
    }

    /// The one that the cloud was made with. It tells clouds apart.
    pub fn first(&self) -> &[u8; 32] {
        &self.all[0]
    }

    /// The one in use.
    pub fn current(&self) -> &[u8; 32] {
        &self.all[self.all.len() - 1 - usize::from(self.stage == Stage::Learn)]
    }

    /// Those that make somebody a member.
    pub fn accepted(&self) -> &[[u8; 32]] {
        &self.all[self.all.len() - 1 - usize::from(self.stage != Stage::Done)..]
    }

    /// The oldest first.
    pub fn all(&self) -> &[[u8; 32]] {
        &self.all
    }

    /// At the start of a replacement.
    pub fn with(&self, new: [u8; 32]) -> Secrets {
        Secrets { all: [&self.all[..], &[new]].concat(), stage: Stage::Learn }
    }

    /// The file `secret`: a line for each, and during a replacement its stage.
    pub fn text(&self) -> String {
        let lines: String = self.all.iter().map(|secret| URL_SAFE_NO_PAD.encode(secret) + "\n").collect();
        lines + ["learn\n", "use\n", ""][self.stage as usize]
    }

    /// Reads [`Secrets::text`].
    pub fn parse(text: &str) -> Option<Secrets> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let (secrets, stage) = match words.split_last()? {
            (&"learn", secrets @ [_, _, ..]) => (secrets, Stage::Learn),
            (&"use", secrets @ [_, _, ..]) => (secrets, Stage::Use),
            _ => (&words[..], Stage::Done),
        };
        let all = secrets.iter().map(|word| URL_SAFE_NO_PAD.decode(word).ok()?.try_into().ok());
        Some(Secrets { all: all.collect::<Option<_>>()?, stage })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stage_uses_what_the_stage_before_accepts() {
        let mut secrets = Secrets::from(&[1; 32]);
        assert_eq!(secrets.text(), "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE\n", "as in release 0.2");

        for new in [[2; 32], [3; 32]] {
            for stage in [Stage::Learn, Stage::Use, Stage::Done] {
                let before = secrets.clone();
                secrets =
                    if stage == Stage::Learn { secrets.with(new) } else { Secrets { stage, ..secrets } };
                assert!(
                    before.accepted().contains(secrets.current()) && before.version() < secrets.version()
                );
                assert!(secrets.accepted().contains(before.current()));
                assert_eq!(Secrets::parse(&secrets.text().replace('\n', "\r\n")).as_ref(), Some(&secrets));
            }

            assert_eq!((secrets.accepted(), secrets.first()), (&[new][..], &[1; 32]));
        }

        for text in ["", "use", "AQ", &(Secrets::from(&[1; 32]).text() + "learn")] {
            assert_eq!(Secrets::parse(text), None);
        }
    }
}
