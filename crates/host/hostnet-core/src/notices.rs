//! [`Notices`]: reads nftables' netlink notifications, and finds other programs' changes to our tables.
//!
//! The kernel reports a transaction as one message for each object, in order, and then a new generation. Our
//! own transactions begin with [`signature`].

use crate::netlink;

/// `NFT_MSG_NEWGEN`.
const NEW_GENERATION: u8 = 15;
/// The attribute that names the table, in the messages of all kinds of objects.
const TABLE: u16 = 1;

pub(crate) fn signature_table(tag: &str) -> String {
    format!("{tag}-load")
}

/// The first lines of our own transactions: a table that comes and goes.
pub fn signature(tag: &str) -> String {
    format!("table bridge {0}\ndelete table bridge {0}\n", signature_table(tag))
}

/// Follows the notifications of one network namespace.
#[derive(Debug)]
pub struct Notices {
    signature: String,
    tables: Vec<String>,
    /// The transaction that is being reported is ours.
    is_own: bool,
}

impl Notices {
    /// Watches the tables with these names.
    pub fn new(tag: &str, tables: Vec<String>) -> Notices {
        Notices { signature: signature_table(tag), tables, is_own: false }
    }

    /// Reads the next datagram. True when it reports another program's change to a watched table.
    pub fn read(&mut self, datagram: &[u8]) -> bool {
        let mut is_changed = false;
        for message in netlink::messages(datagram) {
            if message.is(NEW_GENERATION) {
                self.is_own = false;
            } else if let Some(table) = message.name(TABLE) {
                self.is_own |= table == self.signature;
                is_changed |= !self.is_own && self.tables.iter().any(|name| name == table);
            }
        }

        is_changed
    }

    /// Notifications were lost, perhaps the end of our own transaction.
    pub fn overflowed(&mut self) {
        self.is_own = false;
    }
}

/// For fuzzing: a datagram goes to each reader of netlink.
pub fn fuzz(datagram: &[u8]) {
    Notices::new("t", vec!["t".to_owned()]).read(datagram);
    crate::balancer::counters::read(datagram, &mut Default::default());
    let _ = (netlink::error(datagram), netlink::has_deleted_link(datagram));
}

/// A transaction with a table, a counter's name and its nested numbers.
pub fn samples() -> Vec<Vec<u8>> {
    let mut batch = netlink::Batch::default();
    let numbers = [&[12, 0, 1, 0][..], &[7; 8]].concat();
    batch.add(NEW_GENERATION, [(TABLE, &b"t-load\0"[..])]);
    batch.add(0, [(TABLE, &b"t\0"[..]), (2, b"in-a\0"), (4, &numbers)]);
    vec![batch.finish()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::netlink::{ATTRIBUTE_HEADER, FAMILY_HEADER, MESSAGE_HEADER};

    const DELETE_RULE: u8 = 8;

    /// A message whose table is its second attribute.
    fn message(kind: u8, table: &str) -> Vec<u8> {
        let mut bytes = vec![0; MESSAGE_HEADER + FAMILY_HEADER];
        for (attribute, value) in [(2, "chain"), (TABLE, table)] {
            bytes.extend(((ATTRIBUTE_HEADER + value.len() + 1) as u16).to_ne_bytes());
            bytes.extend(attribute.to_ne_bytes());
            bytes.extend(value.bytes().chain([0]));
            bytes.resize(bytes.len().next_multiple_of(4), 0);
        }

        let length = bytes.len() as u32;
        bytes[..4].copy_from_slice(&length.to_ne_bytes());
        bytes[4..6].copy_from_slice(&u16::from_be_bytes([10, kind]).to_ne_bytes());
        bytes
    }

    #[test]
    fn only_other_programs_changes_to_watched_tables_count() {
        let mut notices = Notices::new("t", vec!["t".to_owned()]);
        let [ours, other, signature] = ["t", "t2", "t-load"].map(|table| message(DELETE_RULE, table));
        let end = message(NEW_GENERATION, "t");
        assert!(!notices.read(&[&other[..], &end].concat()));
        assert!(notices.read(&[&other[..], &ours, &end].concat()));

        // Our transaction spans datagrams, and ends with its generation.
        assert!(!notices.read(&signature) && !notices.read(&ours) && !notices.read(&end));
        assert!(notices.read(&ours));
        assert!(!notices.read(&signature));

        notices.overflowed();
        assert!(notices.read(&ours));
        assert!((0..ours.len()).all(|length| !notices.read(&ours[..length])));
        assert!(!notices.read(&[0; 64]));
    }
}
