//! [`WrittenBytes`]: what the data pool must hold.

use crate::model::Node;
use std::collections::BTreeMap;

/// The bytes that clients have written and not truncated. By file and end, each has its object and offset.
#[derive(Default)]
pub struct WrittenBytes(pub BTreeMap<(Node, u64), (String, u64)>);

impl WrittenBytes {
    pub fn record(&mut self, file: Node, end: u64, object: String, offset: u64) {
        self.0.insert((file, end), (object, offset));
    }

    pub fn truncate(&mut self, file: Node, size: u64) {
        self.0.retain(|(node, end), _| *node != file || *end <= size);
    }
}
