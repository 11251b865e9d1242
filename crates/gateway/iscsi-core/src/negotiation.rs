//! The operational keys of a login (RFC 7143, 13). The target offers none: it answers the initiator's.

use crate::pdu::Digests;
use crate::text;
use std::ops::RangeInclusive;

/// The most data of a PDU to the target.
pub const MAX_SEGMENT: u32 = 256 << 10;
/// The most immediate data. Every queued write may hold so much.
const FIRST_BURST: u32 = 128 << 10;
const LENGTHS: RangeInclusive<u32> = 512..=0xff_ffff;

/// What a session has agreed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameters {
    pub digests: Digests,
    /// The most data of a PDU to the initiator.
    pub max_segment: u32,
    pub max_burst: u32,
    pub first_burst: u32,
    pub immediate_data: bool,
}

impl Default for Parameters {
    fn default() -> Parameters {
        Parameters {
            digests: Digests::default(),
            max_segment: 8192,
            max_burst: 256 << 10,
            first_burst: 64 << 10,
            immediate_data: true,
        }
    }
}

fn within(value: &str, range: RangeInclusive<u32>) -> Option<u32> {
    text::number(value).filter(|n| range.contains(n))
}

fn boolean(value: &str) -> Option<bool> {
    match value {
        "Yes" => Some(true),
        "No" => Some(false),
        _ => None,
    }
}

/// Takes the initiator's first choice that is known.
fn digest(offer: &str, is_on: &mut bool) -> Option<String> {
    let choice = offer.split(',').find(|choice| matches!(*choice, "CRC32C" | "None"))?;
    *is_on = choice == "CRC32C";
    Some(choice.to_owned())
}

fn length(offer: &str, ours: u32, agreed: &mut u32) -> Option<String> {
    *agreed = within(offer, LENGTHS)?.min(ours);
    Some(agreed.to_string())
}

impl Parameters {
    /// Takes an offer, and appends its answer.
    pub fn answer(&mut self, key: &str, offer: &str, reply: &mut String) {
        let fixed = |is_valid: bool, value: &str| is_valid.then(|| value.to_owned());
        let answer = match key {
            "MaxRecvDataSegmentLength" => match within(offer, LENGTHS) {
                Some(length) => return self.max_segment = length,
                None => None,
            },
            "HeaderDigest" => digest(offer, &mut self.digests.header),
            "DataDigest" => digest(offer, &mut self.digests.data),
            "MaxBurstLength" => length(offer, scsi::MAX_TRANSFER, &mut self.max_burst),
            "FirstBurstLength" => length(offer, FIRST_BURST, &mut self.first_burst),
            "ImmediateData" => boolean(offer).map(|is_on| {
                self.immediate_data = is_on;
                offer.to_owned()
            }),
            // A whole first burst fits into a command's own PDU, so unsolicited Data-Out would gain nothing.
            "InitialR2T" | "DataPDUInOrder" | "DataSequenceInOrder" => fixed(boolean(offer).is_some(), "Yes"),
            "IFMarker" | "OFMarker" | "RDMAExtensions" => fixed(boolean(offer).is_some(), "No"),
            "IFMarkInt" | "OFMarkInt" => None,
            "MaxConnections" | "MaxOutstandingR2T" => fixed(within(offer, 1..=65535).is_some(), "1"),
            "ErrorRecoveryLevel" => fixed(within(offer, 0..=2).is_some(), "0"),
            "DefaultTime2Retain" => fixed(within(offer, 0..=3600).is_some(), "0"),
            "DefaultTime2Wait" => within(offer, 0..=3600).map(|seconds| seconds.to_string()),
            "iSCSIProtocolLevel" => within(offer, 0..=31).map(|level| level.min(1).to_string()),
            "TaskReporting" => fixed(offer.split(',').any(|choice| choice == "RFC3720"), "RFC3720"),
            _ => Some("NotUnderstood".to_owned()),
        };
        text::put(reply, key, answer.as_deref().unwrap_or("Reject"));
    }
}
