//! Entry points for fuzzing. Bytes from other OSDs and from the store must never cause a panic.

use crate::acks::PgAcks;
use crate::info::PgInfo;
use crate::msg::PgMessage;
use crate::offline::{ExportReader, ExportWriter, Record};
use crate::space::SpaceMessage;
use bytes::Bytes;
use messages::{Message, Payload};

/// A peer message: the first two bytes say how much of the rest is the front.
pub fn fuzz_pg_message(data: &[u8]) {
    let Some((head, rest)) = data.split_first_chunk::<2>() else { return };
    let cut = usize::from(u16::from_le_bytes(*head)).min(rest.len());
    let msg = Message {
        front: Bytes::copy_from_slice(&rest[..cut]),
        data: Bytes::copy_from_slice(&rest[cut..]),
        ..Message::default()
    };

    if let Ok(m) = PgMessage::decode_parts(&msg) {
        // A decoded message encodes to bytes that decode to the same message.
        let again = Message::new(&m, denc::Features::ALL);
        assert_eq!(again.decode::<PgMessage>().as_ref(), Ok(&m));
    }
}

/// The small messages between OSDs: acknowledgements, and space reservations.
pub fn fuzz_pg_acks(data: &[u8]) {
    let msg = Message { front: Bytes::copy_from_slice(data), ..Message::default() };
    if let Ok(m) = PgAcks::decode_parts(&msg) {
        let again = Message::new(&m, denc::Features::ALL);
        assert_eq!(again.decode::<PgAcks>().as_ref(), Ok(&m));
    }

    if let Ok(m) = SpaceMessage::decode_parts(&msg) {
        let again = Message::new(&m, denc::Features::ALL);
        assert_eq!(again.decode::<SpaceMessage>().as_ref(), Ok(&m));
    }
}

/// Stored metadata.
pub fn fuzz_pg_meta(data: &[u8]) {
    let b = Bytes::copy_from_slice(data);
    let _ = denc::from_bytes_exact::<PgInfo>(&b);
    let _ = denc::from_bytes_exact::<crate::scrub_msg::ScrubRecord>(&b);
    let _ = denc::from_bytes::<osd_ops::inconsistent::InconsistentObject>(&b);
    let _ = denc::from_bytes::<osd_ops::inconsistent::InconsistentSnapset>(&b);
    let _ = denc::from_bytes_exact::<crate::kept::KeptCopy>(&b);
    let _ = crate::persist::decode_entry(&b);
    let _ = denc::from_bytes_exact::<Vec<crate::log::LogDup>>(&b);
    let _ = denc::from_bytes_exact::<Vec<crate::info::PastInterval>>(&b);
}

/// An export. It is read as it is, and as records behind 16-bit lengths, which get right checksums.
pub fn fuzz_pg_export(data: &[u8]) {
    let mut sealed = Vec::new();
    let mut writer = ExportWriter::without_header(&mut sealed).expect("memory");
    let mut rest = data;
    while let Some((len, tail)) = rest.split_first_chunk::<2>() {
        let body;
        (body, rest) = tail.split_at(usize::from(u16::from_le_bytes(*len)).min(tail.len()));
        writer.frame(body).expect("memory");
    }

    for file in [data, &sealed] {
        if let Ok(mut reader) = ExportReader::new(file) {
            while reader.read().is_ok_and(|record| record != Record::End) {}
        }
    }
}
