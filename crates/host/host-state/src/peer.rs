//! The connections between the two agents of a live migration.
//!
//! The source opens each, by TLS. It sends a [`Hello`], and gets `true` or `false`. Then each [`Message`]
//! gets one response. On a connection for memory, QEMU's own stream follows instead.
//!
//! A frame is a length of four bytes, big-endian, and that much JSON.

use crate::migration::{PeerRequest, PeerStep};
use hostnet_core::connections::{self, Connection};
use serde::{Deserialize, Serialize};

/// Bytes of a frame from a peer that has not proven itself.
pub const HELLO_BYTES_MAX: usize = 1 << 10;
/// Bytes of any other frame.
pub const FRAME_BYTES_MAX: usize = 4 << 20;
/// So many connections fit into a frame.
pub const CONNECTIONS_MAX: usize = 10_000;

/// The first frame.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// As [`crate::migration::Migration::id`].
    pub migration: String,
    /// As [`crate::migration::Migration::secret`].
    pub secret: String,
    /// The guest's memory follows, not messages.
    pub is_memory: bool,
}

/// From the source to the target.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// Its response is a [`crate::migration::PeerResponse`]. That of the others is `null`.
    Request(PeerRequest),
    /// What the guest's security groups remember.
    Connections(Vec<Connection>),
    /// The end of the guest's console log.
    Console(String),
}

/// The length in a frame's head, unless it is over the limit.
pub fn length(head: [u8; 4], limit: usize) -> Option<usize> {
    usize::try_from(u32::from_be_bytes(head)).ok().filter(|length| *length <= limit)
}

/// A whole frame.
///
/// # Errors
/// When it is over [`FRAME_BYTES_MAX`].
pub fn frame(value: &impl Serialize) -> Result<Vec<u8>, String> {
    let json = serde_json::to_vec(value).map_err(|e| e.to_string())?;
    let length = u32::try_from(json.len()).ok().filter(|_| json.len() <= FRAME_BYTES_MAX);
    let length = length.ok_or_else(|| format!("a message of {} bytes is too long", json.len()))?;
    Ok([&length.to_be_bytes()[..], &json].concat())
}

const FUZZ_TAP: &str = "lot-a";

/// Reads frames as a target does. Whatever they say, `nft` gets only additions to the guest's own sets.
pub fn fuzz(mut data: &[u8]) {
    while let Some((head, rest)) = data.split_first_chunk() {
        let Some(length) = length(*head, FRAME_BYTES_MAX) else { return };
        let (json, rest) = rest.split_at(length.min(rest.len()));
        data = rest;
        drop(serde_json::from_slice::<Hello>(json));

        if let Ok(Message::Connections(all)) = serde_json::from_slice(json) {
            for line in connections::addition("t", &[FUZZ_TAP.to_owned()], &all).lines() {
                let (set, entries) = line.split_once(" { ").expect("a line has entries");
                assert!(set.starts_with("add element bridge t-flows") && set.ends_with(FUZZ_TAP), "{line}");
                assert!(!entries.contains([';', '{', '#']), "{line}");
            }
        }
    }
}

/// One frame of each kind.
pub fn samples() -> Vec<Vec<u8>> {
    let end = ([10, 0, 0, 1], 22).into();
    let set = format!("known4-to-{FUZZ_TAP}");
    let step = PeerStep::Prepare { xml: "<domain/>".into(), cookie: "<qemu-migration/>\0".into() };
    let frames = [
        frame(&Hello { migration: "1".into(), secret: "s".into(), is_memory: false }),
        frame(&Message::Request(PeerRequest { migration: "1".into(), step })),
        frame(&Message::Connections(vec![Connection { set, protocol: 6, from: end, to: end, seconds: 9 }])),
        frame(&Message::Console("login:".into())),
    ];
    frames.into_iter().flatten().collect()
}
