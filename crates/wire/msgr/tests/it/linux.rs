//! Recorded bytes of Linux 6.1's client with its defaults (messenger v1, cephx), fed to our accepting side.
//!
//! `golden/linux_v1_*.c2s` are what it sent to a monitor while it mapped an image, to one while it mounted a
//! file system, and its first requests to an OSD.

use bytes::{Bytes, BytesMut};
use messages::{MAuth, MMonGetVersion, MMonSubscribe, MOsdOp, MStatfs, Message, kinds};
use msgr::auth::{AuthedPeer, METHOD_CEPHX, MODE_CRC, ServerAuth, ServerStep, SessionKeys};
use msgr::{Endpoint, EndpointConfig, Event, Policy, SessionId, TransportId};
use std::net::SocketAddr;
use types::{EntityName, EntityType, Epoch, Utime};

const NOW: Utime = Utime::from_secs(1_000_000);
const TO_OSD: &[u8] = include_bytes!("../golden/linux_v1_osd.c2s");
/// Where the features stand in a client's stream: behind its banner and its address.
const FEATURES_AT: usize = 9 + 136;

/// The first byte of an authorizer that [`Trusting`] refuses.
const EXPIRED: u8 = 0xff;

/// Challenges as cephx does, and believes the answer. Without a key no signature is checked.
struct Trusting;

impl ServerAuth for Trusting {
    fn handle_request(&mut self, _: EntityType, method: u32, _: &[u32], ticket: Bytes) -> ServerStep {
        assert_eq!(method, METHOD_CEPHX);
        if ticket[0] == EXPIRED {
            return ServerStep::Bad { result: -13, allowed_methods: vec![], allowed_modes: vec![] };
        }
        ServerStep::More(Bytes::from_static(b"challenge"))
    }

    fn handle_more(&mut self, _: Bytes) -> ServerStep {
        let peer = AuthedPeer {
            entity: "client.host".into(),
            global_id: 4100,
            allow_all: true,
            caps: String::new(),
            expires: Utime::ZERO,
            login_challenge: 0,
        };
        ServerStep::Done { mode: MODE_CRC, payload: Bytes::new(), keys: SessionKeys::default(), peer }
    }
}

struct Server {
    endpoint: Endpoint,
    transport: TransportId,
    session: Option<SessionId>,
    received: Vec<Message>,
    written: Vec<u8>,
}

/// A daemon that has read `stream`, byte by byte.
fn serve(name: EntityName, stream: &[u8]) -> Server {
    let mut endpoint = Endpoint::new(crate::common::config(name), Box::new(|| 5));
    let transport = endpoint.accept(NOW, true, SocketAddr::from(([192, 0, 2, 2], 50000)));
    let mut session = None;
    let mut received = Vec::new();
    let mut buf = BytesMut::new();
    for byte in stream {
        buf.extend_from_slice(&[*byte]);
        endpoint.received(NOW, transport, &mut buf);
        while let Some(event) = endpoint.poll_event() {
            match event {
                Event::NeedServerAuth { .. } => {
                    endpoint.provide_server_auth(NOW, transport, Some(Box::new(Trusting)));
                    endpoint.received(NOW, transport, &mut buf);
                }
                Event::Accepted(id) => session = Some(id),
                Event::Message(_, message) => received.push(message),
                other => panic!("{other:?}"),
            }
        }
    }

    let written = endpoint.out(transport).unwrap().take_all();
    Server { endpoint, transport, session, received, written }
}

/// What a monitor understands of a stream.
fn read_by_monitor(stream: &[u8]) -> Vec<String> {
    let server = serve(EntityName::mon(0), stream);

    // The kernel's keepalive follows the handshake. Without the echo it leaves the monitor after 30 s.
    let keepalive = &stream[FEATURES_AT + 33 + 8..][..9];
    let echo = [&[15], &keepalive[1..]].concat();
    assert!(keepalive[0] == 14 && server.written.windows(9).any(|bytes| bytes == echo));

    let describe = |message: &Message| match message.header.kind {
        kinds::AUTH => {
            let auth: MAuth = message.decode().unwrap();
            assert_eq!(auth.monmap_epoch, Epoch(0));
            format!("auth {}", auth.protocol)
        }
        kinds::MON_SUBSCRIBE => {
            message.decode::<MMonSubscribe>().unwrap().what.into_keys().collect::<Vec<_>>().join(" ")
        }
        kinds::MON_GET_VERSION => format!("version {}", message.decode::<MMonGetVersion>().unwrap().what),
        _ => format!("statfs {}", message.decode::<MStatfs>().unwrap().data_pool.is_some()),
    };
    server.received.iter().map(describe).collect()
}

#[test]
fn a_monitor_reads_the_kernels_login_and_requests() {
    let rbd = read_by_monitor(include_bytes!("../golden/linux_v1_rbd_mon.c2s"));
    assert_eq!(rbd, ["auth 0", "auth 2", "monmap osdmap", "monmap osdmap", "version osdmap"]);
    let cephfs = read_by_monitor(include_bytes!("../golden/linux_v1_cephfs_mon.c2s"));
    assert_eq!(cephfs, ["auth 0", "auth 2", "mdsmap monmap osdmap", "statfs true"]);
}

#[test]
fn an_osd_takes_the_kernels_features_and_names_itself_in_replies() {
    let osd = EntityName::new(EntityType::OSD, 7);
    let mut server = serve(osd, TO_OSD);
    let requests: Vec<MOsdOp> = server.received.iter().map(|message| message.decode().unwrap()).collect();
    assert_eq!(requests.len(), 4);
    assert!(requests.iter().all(|request| request.oid.starts_with(b"rbd_")), "{requests:?}");

    server.endpoint.send(NOW, server.session.unwrap(), crate::common::msg(1));
    let reply = server.endpoint.out(server.transport).unwrap().take_all();
    // Behind the tag, two numbers, type, priority, version, three lengths and the data's offset.
    let sender = Bytes::copy_from_slice(&reply[1 + 16 + 6 + 12 + 2..][..9]);
    assert_eq!(denc::from_bytes::<EntityName>(&sender).unwrap(), osd);
}

fn up_to_first_authorizer() -> Vec<u8> {
    let length = u32::from_le_bytes(TO_OSD[FEATURES_AT + 28..][..4].try_into().unwrap());
    TO_OSD[..FEATURES_AT + 33 + length as usize].to_vec()
}

/// The kernel keeps an authorizer for as long as the service's secret is the same, which outlasts the ticket.
#[test]
fn after_an_expired_authorizer_a_new_one_is_taken_on_the_same_socket() {
    let mut stream = up_to_first_authorizer();
    stream[FEATURES_AT + 33] = EXPIRED;
    stream.extend(&TO_OSD[FEATURES_AT..]);
    let server = serve(EntityName::new(EntityType::OSD, 7), &stream);
    assert_eq!((server.received.len(), server.written[9 + 2 * 136]), (4, 11), "the tag BADAUTHORIZER");
}

#[test]
fn a_client_with_the_old_signatures_is_refused() {
    const CEPHX_V2: u8 = 1 << (61 % 8);
    let mut stream = up_to_first_authorizer();
    stream[FEATURES_AT + 7] &= !CEPHX_V2;
    let server = serve(EntityName::new(EntityType::OSD, 7), &stream);
    assert_eq!((server.session, server.written[9 + 2 * 136]), (None, 12), "the tag FEATURES");
}

/// A transport to an MDS on which a client sends a connect without authorizer. Returns it, and the reply with
/// all that follows.
fn connect_to_mds(endpoint: &mut Endpoint, connect_seq: u32) -> (TransportId, Vec<u8>) {
    let transport = endpoint.accept(NOW, true, SocketAddr::from(([192, 0, 2, 2], 50000)));
    endpoint.out(transport).unwrap().take_all();
    let mut stream = TO_OSD[..FEATURES_AT + 33].to_vec();

    // Its count of connects, the protocol of an MDS, no method and no authorizer.
    stream[FEATURES_AT + 16..][..16].copy_from_slice(&[connect_seq, 32, 0, 0].map(u32::to_le_bytes).concat());
    endpoint.received(NOW, transport, &mut stream[..].into());
    (transport, endpoint.out(transport).unwrap().take_all())
}

/// The kernel never opens a lossy connection to an MDS again: its mount would hang after one broken socket.
#[test]
fn a_session_with_an_mds_outlives_its_socket() {
    const REPLY_LEN: usize = 26;
    let config = crate::common::config(EntityName::new(EntityType::MDS, 0));
    let config =
        EndpointConfig { default_policy: Policy::stateful_server(), require_authorizer: false, ..config };
    let mut endpoint = Endpoint::new(config, Box::new(|| 5));
    let (_, reply) = connect_to_mds(&mut endpoint, 1);
    assert_eq!(reply[0], 2, "an unknown session is reset");

    let (first, reply) = connect_to_mds(&mut endpoint, 0);
    assert_eq!((reply[0], reply[REPLY_LEN - 1]), (13, 0), "ready, and not lossy");
    let Some(Event::Accepted(session)) = endpoint.poll_event() else { panic!("no session") };
    (1..=2).for_each(|tid| assert!(endpoint.send(NOW, session, crate::common::msg(tid))));
    let ack_of_first = [&0u64.to_le_bytes()[..], &[8], &1u64.to_le_bytes()].concat();
    endpoint.received(NOW, first, &mut ack_of_first[..].into());
    endpoint.lost(NOW, first);

    let (_, reply) = connect_to_mds(&mut endpoint, 1);
    let resent = &reply[REPLY_LEN + 8..];
    assert_eq!((reply[0], resent[0], &resent[1..9]), (13, 7, &2u64.to_le_bytes()[..]));
    let events: Vec<Event> = std::iter::from_fn(|| endpoint.poll_event()).collect();
    assert!(matches!(events[..], [Event::Close { .. }, Event::Resumed(resumed)] if resumed == session));
}
