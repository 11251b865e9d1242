//! [`Peers`]: the connections between agents. Messages take their time, overtake each other, and get lost.

use host_state::migration::{Migration, PeerRequest, PeerResponse, PeerStep};
use libvirt_core::Ticket;
use rng::Rng;
use std::collections::BTreeMap;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);

/// One process of an agent: its host, and the number of its start.
pub type Process = (usize, u64);

/// Something that reaches an agent.
pub enum Delivery {
    /// With its token, and the secret that came along.
    Request(u64, String, PeerRequest),
    Response(Ticket, Result<PeerResponse, String>),
}

struct Call {
    from: Process,
    ticket: Ticket,
    timeout_at: Duration,
    is_finish: bool,
}

enum Message {
    Request(Process, String, PeerRequest),
    Response(PeerResponse),
}

pub struct Peers {
    rng: Rng,
    tokens: u64,
    calls: BTreeMap<u64, Call>,
    /// Each with its arrival and its call's token.
    messages: Vec<(Duration, u64, Message)>,
    /// Of a thousand messages so many are lost, and so many take up to twice the timeout.
    pub unreliable: u64,
    /// All that is sent before this time is lost.
    pub cut_until: Duration,
    /// A planted bug: a Finish without a response counts as refused.
    pub takes_silence_for_no: bool,
}

impl Peers {
    pub fn new(seed: u64) -> Peers {
        let (calls, messages) = Default::default();
        Peers {
            rng: Rng::stream(seed, 2),
            tokens: 0,
            calls,
            messages,
            unreliable: 0,
            cut_until: Duration::ZERO,
            takes_silence_for_no: false,
        }
    }

    fn send(&mut self, now: Duration, token: u64, message: Message) {
        let most = if self.rng.chance(self.unreliable) { 2 * TIMEOUT } else { Duration::ZERO };
        if self.cut_until <= now && !self.rng.chance(self.unreliable) {
            self.messages.push((now + self.rng.up_to(most), token, message));
        }
    }

    pub fn request(
        &mut self,
        now: Duration,
        from: Process,
        ticket: Ticket,
        part: Migration,
        request: PeerRequest,
        is_lost: bool,
    ) {
        let to = (part.peer.address.parse().unwrap(), part.peer.certificate.parse().unwrap());
        let is_finish = matches!(request.step, PeerStep::Finish { .. });
        self.tokens += 1;
        self.calls.insert(self.tokens, Call { from, ticket, timeout_at: now + TIMEOUT, is_finish });
        if !is_lost {
            self.send(now, self.tokens, Message::Request(to, part.secret, request));
        }
    }

    pub fn respond(&mut self, now: Duration, token: u64, response: PeerResponse) {
        self.send(now, token, Message::Response(response));
    }

    /// All that has reached a process by now.
    pub fn deliver(&mut self, now: Duration, to: Process) -> Vec<Delivery> {
        let calls = &self.calls;
        let has_come = |(at, token, message): &mut (Duration, u64, Message)| match message {
            Message::Request(target, ..) => *at <= now && *target == to,
            Message::Response(_) => *at <= now && calls.get(token).is_some_and(|call| call.from == to),
        };

        let mut all = Vec::new();
        for (_, token, message) in self.messages.extract_if(.., has_come).collect::<Vec<_>>() {
            all.extend(match message {
                Message::Request(_, secret, request) => Some(Delivery::Request(token, secret, request)),
                Message::Response(response) => {
                    self.calls.remove(&token).map(|call| Delivery::Response(call.ticket, Ok(response)))
                }
            });
        }

        self.calls.retain(|_, call| {
            let is_late = call.from == to && call.timeout_at <= now;
            let response = || match call.is_finish && self.takes_silence_for_no {
                true => Ok(PeerResponse::Failed("no response".into())),
                false => Err("no response".into()),
            };
            all.extend(is_late.then(|| Delivery::Response(call.ticket, response())));
            !is_late
        });
        all
    }
}
