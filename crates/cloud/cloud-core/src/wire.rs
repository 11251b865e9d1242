//! Messages between members: a request on its way to the leader, and its answer.

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use http_core::{Answer, Request};
use replica::Identity;

/// A request that changes something. The leader checks its token again: it takes no member's word for who
/// asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedRequest(pub Request);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedResponse(pub Answer);

/// The one client that a member forwards for: its own HTTP server. Each request proves itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edge;

impl Identity for Edge {
    fn is_same(&self, _: &Edge) -> bool {
        true
    }
}

impl Encode for Edge {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |_| {});
    }
}

impl Decode for Edge {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        d.open("edge", 1)?;
        Ok(Edge)
    }
}

impl Encode for ForwardedRequest {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.0);
    }
}

impl Decode for ForwardedRequest {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(ForwardedRequest(d.get()?))
    }
}

impl Encode for ForwardedResponse {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.0);
    }
}

impl Decode for ForwardedResponse {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(ForwardedResponse(d.get()?))
    }
}

replica::member_messages! {
    ForwardedRequest = 0x41a0, "cloud_asked";
    ForwardedResponse = 0x41a1, "cloud_told";
}

/// An answer as it is remembered.
pub(crate) fn packed(answer: &Answer) -> Bytes {
    denc::to_bytes(answer, denc::Features::ALL)
}
