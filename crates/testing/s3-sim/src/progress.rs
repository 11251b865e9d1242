//! What the remaining gateways must finish by themselves, while the lasting faults go on.

use crate::notifications::{TOPICS, missing_change};
use crate::workload::Client;
use crate::world::{INDEX_POOL, SECOND, World};
use bytes::Bytes;
use cls::s3::table::TASKS;
use cls::s3::{Detail, LAYOUT, Layout, Read, Reply, Row, Scan, decode, encode};
use rados_core::{Answer, Ask, Object, Op};
use s3_store::Part;
use std::time::Duration;

/// Seconds. It outlasts the longest outage, pin and skew together, several times.
const PATIENCE: u64 = 1800;

fn read(world: &World, shard: &str, op: Op) -> Answer {
    world.serve(&Ask::new(Object::new(INDEX_POOL, shard.to_owned()), op.flags, op.ops))
}

fn needs_stalled_chunk(world: &World, row: &Row) -> bool {
    let parts: Vec<Part> = if row.holds_data { decode(&row.payload).expect("parts") } else { Vec::new() };
    let mut chunks =
        parts.iter().flat_map(|part| (0..part.blob.chunks()).map(|chunk| part.blob.object(chunk)));
    chunks.any(|chunk| world.lasting.get().is_stalled(&chunk))
}

/// A split, or a row of garbage, a lease or an event, that needs no stalled chunk.
fn work_in_shard(world: &World, shard: &str) -> Option<String> {
    let stored = read(world, shard, Op::read().get_xattr(LAYOUT.as_bytes()));
    let layout: Layout = decode(&stored.output(0)).expect("a layout");
    if layout.split.is_some() || layout.is_retired {
        return Some(format!("{shard} is not settled: {layout:?}"));
    }

    let scan = Scan { prefix: vec![TASKS].into(), max: u32::MAX, detail: Detail::Holds, ..Scan::default() };
    let input = encode(&Read { position: Bytes::new(), scans: vec![scan] });
    let answer = read(world, shard, Op::read().call(cls::s3::CLASS.name, "read", &input));
    let reply: Reply = decode(&answer.output(0)).expect("a reply");

    for (key, row) in reply.found.into_iter().flat_map(|found| found.rows) {
        if !needs_stalled_chunk(world, &row.expect("no name is rolled up")) {
            return Some(format!("{shard} keeps the task {key:?}"));
        }
    }
    None
}

fn unfinished_work(Client { world, records, .. }: &Client) -> Option<String> {
    let has_topics = !records.notifications.borrow().is_empty();
    for topic in TOPICS {
        if has_topics
            && world.lasting.get().dead_webhook != Some(topic)
            && let Some(change) = missing_change(world, topic, &records.received.borrow())
        {
            return Some(format!("the topic {topic} is not notified of {change:?}"));
        }
    }

    let objects = world.objects(INDEX_POOL);
    objects.iter().filter(|name| name.starts_with("index.")).find_map(|shard| work_in_shard(world, shard))
}

/// The clients have ended. Waits until the gateways have done all that does not depend on a failed part.
pub async fn demand(auditor: &Client) {
    let end = auditor.world.now() + PATIENCE * SECOND;
    while let Some(work) = unfinished_work(auditor) {
        assert!(auditor.world.now() < end, "no progress beside a lasting fault: {work}");
        auditor.store.io.pause(Duration::from_secs(10)).await;
    }
}
