//! [`Notices`]: reads nftables' netlink notifications, and finds other programs' changes to our tables.
//!
//! The kernel reports a transaction as one message for each object, in order, and then a new generation. Our
//! own transactions begin with [`signature`].

/// Lengths of `nlmsghdr`, `nfgenmsg` and `nlattr`.
const MESSAGE_HEADER: usize = 16;
const FAMILY_HEADER: usize = 4;
const ATTRIBUTE_HEADER: usize = 4;
/// `NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWGEN`.
const NEW_GENERATION: u16 = 10 << 8 | 15;
/// The attribute that names the table, in the messages of all kinds of objects.
const TABLE: u16 = 1;

fn signature_table(tag: &str) -> String {
    format!("{tag}-load")
}

/// The first lines of our own transactions: a table that comes and goes.
pub fn signature(tag: &str) -> String {
    format!("table bridge {0}\ndelete table bridge {0}\n", signature_table(tag))
}

fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}

fn table_of(message: &[u8]) -> Option<&[u8]> {
    let mut rest = message.get(MESSAGE_HEADER + FAMILY_HEADER..)?;
    loop {
        let length = usize::from(u16_at(rest, 0)?);
        let value = rest.get(ATTRIBUTE_HEADER..length)?;
        if u16_at(rest, 2)? == TABLE {
            return value.strip_suffix(b"\0");
        }
        rest = rest.get(length.next_multiple_of(4)..)?;
    }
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
    pub fn read(&mut self, mut datagram: &[u8]) -> bool {
        let mut is_changed = false;
        while let Some(length) = datagram.first_chunk().map(|bytes| u32::from_ne_bytes(*bytes) as usize) {
            let Some(message) = datagram.get(..length).filter(|_| length >= MESSAGE_HEADER) else { break };
            if u16_at(message, 4) == Some(NEW_GENERATION) {
                self.is_own = false;
            } else if let Some(table) = table_of(message) {
                self.is_own |= table == self.signature.as_bytes();
                is_changed |= !self.is_own && self.tables.iter().any(|name| name.as_bytes() == table);
            }
            datagram = datagram.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
        is_changed
    }

    /// Notifications were lost, perhaps the end of our own transaction.
    pub fn overflowed(&mut self) {
        self.is_own = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELETE_RULE: u16 = 10 << 8 | 8;

    /// A message whose table is its second attribute.
    fn message(kind: u16, table: &str) -> Vec<u8> {
        let mut bytes = vec![0; MESSAGE_HEADER + FAMILY_HEADER];
        for (attribute, value) in [(2, "chain"), (TABLE, table)] {
            bytes.extend(((ATTRIBUTE_HEADER + value.len() + 1) as u16).to_ne_bytes());
            bytes.extend(attribute.to_ne_bytes());
            bytes.extend(value.bytes().chain([0]));
            bytes.resize(bytes.len().next_multiple_of(4), 0);
        }
        let length = bytes.len() as u32;
        bytes[..4].copy_from_slice(&length.to_ne_bytes());
        bytes[4..6].copy_from_slice(&kind.to_ne_bytes());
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
