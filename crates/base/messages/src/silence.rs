//! An OSD's report of the peers on other hosts that it does not reach. Only loligo's daemons know it, from
//! storage level 5 on.
//!
//! A report is a state, not an event: it replaces the last one of its sender. So a lost report needs no
//! withdrawal, and a new leader soon knows all that the old one knew.

use crate::macros::message;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::fmt;
use std::time::Duration;
use types::{Epoch, Fsid, OsdId};

/// One of the two heartbeat networks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum HbNet {
    /// The cluster network.
    Back,
    /// The public network.
    Front,
}

impl HbNet {
    /// Both, in the order in which they are pinged.
    pub const BOTH: [HbNet; 2] = [HbNet::Back, HbNet::Front];
}

impl fmt::Display for HbNet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            HbNet::Back => "cluster network",
            HbNet::Front => "public network",
        })
    }
}

/// What becomes of the pings to a peer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Silence {
    /// Not even the peer's kernel acknowledges them.
    Unreachable,
    /// Its kernel takes them, and the OSD does not answer.
    Unanswered,
    /// Only the small ones are answered.
    LargePingsLost { passing_bytes: u32, lost_bytes: u32 },
}

/// A peer that is silent on one network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SilentPeer {
    pub osd: OsdId,
    pub net: HbNet,
    pub silence: Silence,
    /// By the reporter's monotonic clock. It travels in whole milliseconds.
    pub silent_for: Duration,
    /// The peer's own pings still arrive on that network. So it lives, and the path to it is at fault.
    pub is_heard: bool,
    /// It has answered on that network since the later of the two booted.
    pub has_answered: bool,
}

impl Encode for SilentPeer {
    fn encode(&self, e: &mut Encoder) {
        let (code, passing_bytes, lost_bytes) = match self.silence {
            Silence::Unreachable => (0, 0, 0),
            Silence::Unanswered => (1, 0, 0),
            Silence::LargePingsLost { passing_bytes, lost_bytes } => (2, passing_bytes, lost_bytes),
        };

        e.put(&self.osd);
        e.bool(self.net == HbNet::Front);
        e.u8(code);
        e.u32(passing_bytes);
        e.u32(lost_bytes);
        e.u32(u32::try_from(self.silent_for.as_millis()).unwrap_or(u32::MAX));
        e.bool(self.is_heard);
        e.bool(self.has_answered);
    }
}

impl Decode for SilentPeer {
    const MIN_SIZE: usize = 20;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let osd = d.get()?;
        let net = if d.bool()? { HbNet::Front } else { HbNet::Back };
        let code = d.u8()?;
        let passing_bytes = d.u32()?;
        let lost_bytes = d.u32()?;
        let silent_for = Duration::from_millis(d.u32()?.into());
        let is_heard = d.bool()?;
        let has_answered = d.bool()?;

        let silence = match code {
            0 => Silence::Unreachable,
            1 => Silence::Unanswered,
            2 => Silence::LargePingsLost { passing_bytes, lost_bytes },
            _ => return Err(DencError::Invalid { what: "kind of silence", value: code.into() }),
        };
        Ok(SilentPeer { osd, net, silence, silent_for, is_heard, has_answered })
    }
}

message! {
    /// All peers that an OSD does not reach now. An OSD that is down names those that it waits for.
    MOsdSilence = LOLIGO_OSD_SILENCE, "loligo_osd_silence", 1/1 {
        /// Cluster.
        fsid: Fsid,
        /// The reporter's map, which names the incarnations that it speaks of.
        epoch: Epoch,
        peers: Vec<SilentPeer>,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Message;
    use denc::Features;

    #[test]
    fn a_report_keeps_its_bytes() {
        let peer = SilentPeer {
            osd: OsdId(7),
            net: HbNet::Front,
            silence: Silence::LargePingsLost { passing_bytes: 1200, lost_bytes: 1500 },
            silent_for: Duration::from_millis(2250),
            is_heard: true,
            has_answered: false,
        };
        let report = MOsdSilence { fsid: Fsid::default(), epoch: Epoch(9), peers: vec![peer] };

        let message = Message::new(&report, Features::ALL);
        assert_eq!(message.front[16..24], [9, 0, 0, 0, 1, 0, 0, 0]);
        assert_eq!(message.front[24..], [7, 0, 0, 0, 1, 2, 176, 4, 0, 0, 220, 5, 0, 0, 202, 8, 0, 0, 1, 0]);
        assert_eq!(message.decode(), Ok(report));
    }
}
