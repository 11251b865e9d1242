//! Whom an OSD refuses for the blocklist: also a replaced MDS or manager, and a request that waited for its
//! map.

use denc::Features;
use messages::{MOsdMap, MOsdOp, MOsdOpReply, Message, OsdOp};
use objstore::{CommitToken, ObjectStore};
use osd_core::{Net, OsdConfig, OsdCore, OsdEffect, OsdEvent, Peer, SessionId, Superblock};
use osd_ops::testing::MemStore;
use std::sync::Arc;
use std::time::Duration;
use types::host_identity::HostIdentity;
use types::osdmap::NewMap;
use types::{
    AddrType, EntityAddr, EntityName, EntityType, Epoch, Errno, Fsid, ObjectLocator, OsdId, PgId, PoolId,
    SpgId, Utime,
};

const FEATURES: Features = Features(types::features::SUPPORTED);
const FSID: Fsid = Fsid([1; 16]);

/// True if a request of this peer is refused, by an OSD whose first map blocklists 192.0.2.0/24 and host 1.
fn is_refused(name: EntityName, address: &str, comes_before_the_map: bool) -> bool {
    let (mut map, _) = NewMap::new(FSID, Utime::from_secs(1)).build_incremental(FEATURES);
    let range = EntityAddr::new(AddrType::Cidr, "192.0.2.0:0".parse().unwrap(), 24);
    Arc::make_mut(&mut map.range_blocklist).insert(range, Utime::from_secs(3600));
    let host = EntityAddr::new(AddrType::Any, "[100::1]:0".parse().unwrap(), 0);
    Arc::make_mut(&mut map.blocklist).insert(host, Utime::from_secs(3600));
    let maps = [(Epoch(1), map.to_bytes(FEATURES))].into();
    let maps = MOsdMap { fsid: FSID, oldest: Epoch(1), newest: Epoch(1), maps, ..MOsdMap::default() };

    let session = SessionId(1);
    let net = Net::Public;
    let peer = Box::new(Peer {
        name,
        entity: "client.admin".into(),
        addr: EntityAddr::new(AddrType::Any, address.parse().unwrap(), 5),
        features: FEATURES.0,
        allow_all: true,
        caps: String::new(),
    });
    let pg = SpgId::replicated(PgId::new(1, 0));
    let pool = ObjectLocator::pool(PoolId(1));
    let read = MOsdOp::new(pg, 0, Epoch(1), pool, "object".into(), vec![OsdOp::read(0, 1)]);
    let mut events = vec![
        OsdEvent::Opened { session, net, peer },
        OsdEvent::MonOpened,
        OsdEvent::MonMessage(Message::new(&maps, FEATURES)),
        OsdEvent::Committed(vec![CommitToken(1)]),
    ];
    let request = OsdEvent::Message { session, net, msg: Message::new(&read, FEATURES) };
    events.insert(if comes_before_the_map { 1 } else { events.len() }, request);

    let mut store = MemStore::default();
    let mut effects = Vec::new();
    let now = (Utime::ZERO, Duration::ZERO);
    store.queue(Superblock::mkfs(FSID, Fsid([2; 16]), OsdId(0)), CommitToken(0)).unwrap();
    let mut osd = OsdCore::load(OsdConfig::new(OsdId(0)), now, Box::new(|| 7), &mut store).unwrap();
    events.into_iter().for_each(|event| osd.handle(now, event, &mut store, &mut effects));
    let reply = effects.iter().find_map(|effect| match effect {
        OsdEffect::Send { msg, .. } => msg.decode::<MOsdOpReply>().ok(),
        _ => None,
    });
    let reply = reply.expect("an answer");
    assert_eq!(reply.ops.len(), 1, "Linux needs a result for each op");
    reply.result == Errno::ESHUTDOWN.negated()
}

#[test]
fn all_but_osds_are_refused_on_the_blocklist() {
    for kind in [EntityType::CLIENT, EntityType::MDS, EntityType::MGR, EntityType::OSD] {
        for is_early in [false, true] {
            assert_eq!(
                is_refused(EntityName::new(kind, 7), "192.0.2.9:0", is_early),
                kind != EntityType::OSD,
                "{kind:?}, {is_early}"
            );
            assert!(!is_refused(EntityName::new(kind, 7), "192.0.3.9:0", is_early));
        }
    }
}

#[test]
fn the_guests_of_a_fenced_host_are_refused_and_no_other_client_at_its_address() {
    let guest_of = |host| EntityName::client(HostIdentity::new(host).global_id(7));
    assert!(is_refused(guest_of(1), "192.0.3.9:0", false));
    assert!(!is_refused(guest_of(2), "192.0.3.9:0", false));
    assert!(!is_refused(EntityName::client(7), "192.0.3.9:0", false));
}
