//! A small cluster for the tests: three hosts in two racks, each host with an OSD of each class.

use crush::{CrushMap, RuleMode};
use std::sync::Arc;
use takeover_core::NewOsd;
use types::osdmap::{NewMap, OsdMap, WEIGHT_IN, release, state};
use types::pool::flag;
use types::{Fsid, PgPool, PoolId, Utime};

pub const GIB: u64 = 1 << 30;
pub const SSD_RULE: u8 = 1;
const HOSTS: [(&str, &str); 3] = [("h1", "r1"), ("h2", "r1"), ("h3", "r2")];

pub fn map() -> OsdMap {
    let mut map = NewMap::new(Fsid::default(), Utime::ZERO).build();
    map.require_osd_release = release::REEF;
    map.set_max_osd(6);
    map.osd_state = Arc::new(vec![state::EXISTS | state::UP; 6]);
    map.osd_weight = Arc::new(vec![WEIGHT_IN; 6]);

    let crush = Arc::make_mut(&mut map.crush);
    for id in 0..6 {
        let (host, rack) = HOSTS[id as usize % 3];
        let location = [("host", host), ("rack", rack), ("root", "default")];
        let location = location.map(|(kind, name)| (kind.to_owned(), name.to_owned()));
        add_osd(crush, id, &location, if id < 3 { "hdd" } else { "ssd" });
    }
    crush.add_simple_rule("fast", "default", "host", Some("ssd"), RuleMode::Firstn).unwrap();

    add_pool(&mut map, "vms", "rbd");
    map
}

pub fn add_osd(crush: &mut CrushMap, id: i32, location: &[(String, String)], class: &str) {
    crush.insert_item(id, 0x1_0000, &format!("osd.{id}"), &location.iter().cloned().collect()).unwrap();
    crush.set_device_class(id, class).unwrap();
}

pub fn add_pool<'a>(map: &'a mut OsdMap, name: &str, application: &str) -> &'a mut PgPool {
    map.pool_max = map.pool_max.max(0) + 1;
    let id = PoolId(map.pool_max.into());
    let pool = PgPool {
        size: 3,
        min_size: 2,
        pg_num: 32,
        pgp_num: 32,
        pg_num_target: 32,
        flags: flag::HASHPSPOOL,
        application_metadata: [(application.to_owned(), Default::default())].into(),
        ..PgPool::default()
    };

    Arc::make_mut(&mut map.pool_names).insert(id, name.to_owned());
    Arc::make_mut(Arc::make_mut(&mut map.pools).entry(id).or_insert(Arc::new(pool)))
}

/// One hard disk of 100 GiB on each host.
pub fn new_osds() -> Vec<NewOsd> {
    let on_host = |(host, _): (&str, &str)| format!("{host}:/dev/sdc,class=hdd").parse().unwrap();
    HOSTS.map(|host| NewOsd { size: 100 * GIB, ..on_host(host) }).into()
}
