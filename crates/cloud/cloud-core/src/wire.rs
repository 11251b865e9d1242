//! Messages between members: a request on its way to the leader, and its answer.

use bytes::Bytes;
use cloud_state::image::Flow;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use http_core::{Answer, Request};
use replica::Identity;

/// The encoding of an answer has no field for a flow, so in the log and between members it is a header.
const FLOW_HEADER: &str = "loligo-flow";

/// An answer, with the transfer of a file that the client's member has to carry out for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientResponse {
    pub answer: Answer,
    pub flow: Option<Flow>,
}

impl From<Answer> for ClientResponse {
    fn from(answer: Answer) -> ClientResponse {
        ClientResponse { answer, flow: None }
    }
}

impl Encode for ClientResponse {
    fn encode(&self, e: &mut Encoder) {
        let Some(flow) = &self.flow else {
            e.put(&self.answer);
            return;
        };

        let json = serde_json::to_string(flow).expect("a flow is JSON");
        let mut answer = self.answer.clone();
        answer.headers.insert(0, (FLOW_HEADER.to_owned(), json));
        e.put(&answer);
    }
}

impl Decode for ClientResponse {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let mut answer: Answer = d.get()?;
        let Some(at) = answer.headers.iter().position(|(name, _)| name == FLOW_HEADER) else {
            return Ok(answer.into());
        };

        let (_, json) = answer.headers.remove(at);
        Ok(ClientResponse { answer, flow: serde_json::from_str(&json).ok() })
    }
}

/// A request that changes something. The leader checks its token again: it takes no member's word for who
/// asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedRequest(pub Request);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedResponse(pub ClientResponse);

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
pub(crate) fn packed(response: &ClientResponse) -> Bytes {
    denc::to_bytes(response, denc::Features::ALL)
}
