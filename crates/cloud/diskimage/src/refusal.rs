//! Reasons why a file is refused.
//!
//! Where Glance has words for the same thing, they are Glance's: users and programs know them.

use crate::Format;
use std::fmt;

/// One reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The file is not of the format that its owner names.
    #[error("Image disk_format {declared} does not match stream data {found}")]
    Mismatch {
        /// The format that the owner names.
        declared: Format,
        /// The format that the bytes show.
        found: Format,
    },
    /// The file could be taken for several formats. Two programs might see two disks in it.
    #[error("Multiple formats detected: {}", names(.0))]
    Polyglot(Vec<Format>),
    /// There is no reader for this format.
    #[error("format {0} is not supported")]
    Foreign(Format),
    /// There is no reader for this version of the format.
    #[error("version {1} of {0} is not supported")]
    Version(Format, u64),
    /// The rest of the disk is in another file: a backing file, or the parent of a difference.
    #[error("the image has a backing file")]
    BackingFile,
    /// The disk's bytes are in another file.
    #[error("the image keeps its data in another file")]
    DataFile,
    /// The disk is encrypted inside of the image.
    #[error("the image is encrypted")]
    Encrypted,
    /// Incompatible features of qcow2 that nobody has heard of here: its feature bits.
    #[error("the image needs unknown features ({0:#x})")]
    UnknownFeatures(u64),
    /// A VMDK of a type that is not one whole file.
    #[error("VMDK type {0:?} is not supported")]
    VmdkType(String),
    /// A line in a VMDK's descriptor that is not understood, or names other files.
    #[error("the VMDK descriptor has a line that is not allowed: {0:?}")]
    VmdkLine(String),
    /// The image was not closed. A log in it would have to be replayed first.
    #[error("the image was not closed cleanly, its log must be replayed first")]
    Unclean,
    /// A part of the format is not as it must be.
    #[error("malformed: {0}")]
    Malformed(&'static str),
    /// The file ends before its own tables say so.
    #[error("the file is cut off")]
    CutOff,
    /// The tables use more bytes than the file has: some are used again and again.
    #[error("parts of the file are used more than once")]
    UsedTwice,
    /// A compressed part does not give its bytes back.
    #[error("a compressed part of the image is damaged")]
    Damaged,
}

fn names(formats: &[Format]) -> String {
    formats.iter().map(|f| f.name()).collect::<Vec<_>>().join(",")
}

/// All reasons that are known, at least one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused(pub Vec<Refusal>);

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [one @ (Refusal::Mismatch { .. } | Refusal::Polyglot(_))] = &self.0[..] {
            return one.fmt(f);
        }
        let reasons: Vec<String> = self.0.iter().map(Refusal::to_string).collect();
        write!(f, "Image failed safety checks: {}", reasons.join(", "))
    }
}

impl std::error::Error for Refused {}

impl From<Refusal> for Refused {
    fn from(reason: Refusal) -> Refused {
        Refused(vec![reason])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_read_the_words_that_glance_has() {
        let mismatch = Refusal::Mismatch { declared: Format::Qcow2, found: Format::Raw };
        assert_eq!(
            Refused::from(mismatch).to_string(),
            "Image disk_format qcow2 does not match stream data raw"
        );

        let both = Refusal::Polyglot(vec![Format::Qcow2, Format::Gpt]);
        assert_eq!(Refused::from(both).to_string(), "Multiple formats detected: qcow2,gpt");

        let two = Refused(vec![Refusal::BackingFile, Refusal::Encrypted]);
        assert_eq!(
            two.to_string(),
            "Image failed safety checks: the image has a backing file, the image is encrypted"
        );
    }
}
