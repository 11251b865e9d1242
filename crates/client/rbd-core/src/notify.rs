//! [`News`]: messages among the clients of one image, by notifies of its header
//! (`librbd/WatchNotifyTypes.h`).

use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use rados_core::pool::Replies;
use rados_core::{Pool, Rados};
use std::time::Duration;
use types::Errno;
use types::rbd::SnapNamespace;

/// Version of the messages that we write.
const VERSION: u8 = 7;

/// A notify is answered within that time, or not at all.
pub(crate) const NOTIFY: Duration = Duration::from_secs(5);
/// By default, so many notifies outlast the watch of a client that does not answer.
const ATTEMPTS: usize = 10;
/// The result of work whose client has lost the lock. The next owner has to go on.
pub(crate) const ERESTART: i32 = 85;

/// A client that has the image open: its global id, and the cookie of its watch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientId {
    /// The client's global id in the cluster.
    pub gid: u64,
    /// The cookie of its watch on the header.
    pub handle: u64,
}

impl Encode for ClientId {
    fn encode(&self, e: &mut Encoder) {
        e.u64(self.gid);
        e.u64(self.handle);
    }
}

impl Decode for ClientId {
    const MIN_SIZE: usize = 16;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(ClientId { gid: d.u64()?, handle: d.u64()? })
    }
}

/// A request that one client sent and another carries out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId {
    /// The client that sent the request.
    pub client: ClientId,
    /// Its number there.
    pub request: u64,
}

impl Encode for RequestId {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.client);
        e.u64(self.request);
    }
}

impl Decode for RequestId {
    const MIN_SIZE: usize = 24;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(RequestId { client: d.get()?, request: d.u64()? })
    }
}

/// Work that the owner of the exclusive lock does for others.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Work {
    Flatten,
    Resize {
        size: u64,
        may_shrink: bool,
    },
    SnapCreate {
        name: String,
        namespace: SnapNamespace,
        flags: u64,
    },
    SnapRemove {
        name: String,
        namespace: SnapNamespace,
    },
    SnapRename {
        id: u64,
        name: String,
    },
    SnapProtect {
        name: String,
    },
    SnapUnprotect {
        name: String,
    },
    RebuildObjectMap,
    Rename {
        name: String,
    },
    UpdateFeatures {
        bits: u64,
        on: bool,
    },
    Migrate,
    Sparsify {
        piece: u64,
    },
    /// Without a value, the key is removed.
    Metadata {
        key: String,
        value: Option<String>,
    },
}

/// A message among an image's clients, sent as a notify on its header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum News {
    /// Somebody got the exclusive lock.
    Acquired(ClientId),
    /// Somebody let it go.
    Released(ClientId),
    /// Somebody wants it; by force, if need be.
    Requested(ClientId, bool),
    /// The header changed.
    HeaderUpdated,
    /// How far a request is: done, of all.
    Progress(RequestId, u64, u64),
    /// A request's result: 0 or a negated errno.
    Complete(RequestId, i32),
    /// A request. Older clients give no number, and want the result as the reply.
    Work(Option<RequestId>, Work),
    /// A snapshot will be taken: file systems and the like shall come to rest.
    Quiesce(RequestId),
    /// It was taken.
    Unquiesce(RequestId),
    /// Anything else.
    Unknown(u32),
}

impl Encode for News {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(VERSION, 1, |e| match self {
            News::Acquired(c) => head(e, 0, c),
            News::Released(c) => head(e, 1, c),
            News::Requested(c, force) => {
                head(e, 2, c);
                e.bool(*force);
            }
            News::HeaderUpdated => e.u32(3),
            News::Progress(id, done, all) => {
                head(e, 4, id);
                e.u64(*done);
                e.u64(*all);
            }
            News::Complete(id, result) => {
                head(e, 5, id);
                e.i32(*result);
            }
            News::Work(id, work) => encode_work(e, id.unwrap_or_default(), work),
            News::Quiesce(id) => head(e, 18, id),
            News::Unquiesce(id) => head(e, 19, id),
            News::Unknown(op) => e.u32(*op),
        });
    }
}

fn head(e: &mut Encoder, op: u32, first: &impl Encode) {
    e.u32(op);
    e.put(first);
}

fn encode_work(e: &mut Encoder, id: RequestId, work: &Work) {
    match work {
        Work::Flatten => head(e, 6, &id),
        Work::Resize { size, may_shrink } => {
            head(e, 7, size);
            e.put(&id);
            e.bool(*may_shrink);
        }
        Work::SnapCreate { name, namespace, flags } => {
            head(e, 8, name);
            e.put(namespace);
            e.put(&id);
            e.u64(*flags);
        }
        Work::SnapRemove { name, namespace } => {
            head(e, 9, name);
            e.put(namespace);
            e.put(&id);
        }
        Work::RebuildObjectMap => head(e, 10, &id),
        Work::SnapRename { id: snap, name } => {
            head(e, 11, snap);
            e.put(name);
            e.put(&id);
        }
        Work::SnapProtect { name } | Work::SnapUnprotect { name } => {
            head(e, if matches!(work, Work::SnapProtect { .. }) { 12 } else { 13 }, name);
            e.put(&SnapNamespace::default());
            e.put(&id);
        }
        Work::Rename { name } => {
            head(e, 14, name);
            e.put(&id);
        }
        Work::UpdateFeatures { bits, on } => {
            head(e, 15, bits);
            e.bool(*on);
            e.put(&id);
        }
        Work::Migrate => head(e, 16, &id),
        Work::Sparsify { piece } => {
            head(e, 17, &id);
            e.u64(*piece);
        }
        Work::Metadata { key, value } => {
            head(e, 20, key);
            e.put(value);
            e.put(&id);
        }
    }
}

impl Decode for News {
    const MIN_SIZE: usize = 10;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (v, mut d) = d.open("NotifyMessage", VERSION)?;
        let op = d.u32()?;

        // Before version 2, nobody said who it was.
        let client = |d: &mut Decoder<'_>| if v >= 2 { d.get() } else { Ok(ClientId::default()) };
        let namespace = |d: &mut Decoder<'_>| if v >= 6 { d.get() } else { Ok(SnapNamespace::default()) };

        // Since version 7 all work has a number.
        let late = |d: &mut Decoder<'_>| if v >= 7 { d.get().map(Some) } else { Ok(None) };
        let d = &mut d;
        Ok(match op {
            0 => News::Acquired(client(d)?),
            1 => News::Released(client(d)?),
            2 => News::Requested(client(d)?, v >= 3 && d.bool()?),
            3 => News::HeaderUpdated,
            4 => News::Progress(d.get()?, d.u64()?, d.u64()?),
            5 => News::Complete(d.get()?, d.i32()?),
            6 => News::Work(Some(d.get()?), Work::Flatten),
            7 => {
                let size = d.u64()?;
                let id = d.get()?;
                News::Work(Some(id), Work::Resize { size, may_shrink: v < 4 || d.bool()? })
            }
            8 => {
                let name = d.string()?;
                let namespace = namespace(d)?;
                let id = late(d)?;
                let flags = if v >= 7 { d.u64()? } else { 0 };
                News::Work(id, Work::SnapCreate { name, namespace, flags })
            }
            9 => {
                let work = Work::SnapRemove { name: d.string()?, namespace: namespace(d)? };
                News::Work(late(d)?, work)
            }
            10 => News::Work(Some(d.get()?), Work::RebuildObjectMap),
            11 => {
                let work = Work::SnapRename { id: d.u64()?, name: d.string()? };
                News::Work(late(d)?, work)
            }
            12 | 13 => {
                let name = d.string()?;
                namespace(d)?;
                let work = if op == 12 { Work::SnapProtect { name } } else { Work::SnapUnprotect { name } };
                News::Work(late(d)?, work)
            }
            14 => {
                let work = Work::Rename { name: d.string()? };
                News::Work(late(d)?, work)
            }
            15 => {
                let work = Work::UpdateFeatures { bits: d.u64()?, on: d.bool()? };
                News::Work(late(d)?, work)
            }
            16 => News::Work(Some(d.get()?), Work::Migrate),
            17 => {
                let id = d.get()?;
                News::Work(Some(id), Work::Sparsify { piece: d.u64()? })
            }
            18 => News::Quiesce(d.get()?),
            19 => News::Unquiesce(d.get()?),
            20 => {
                let work = Work::Metadata { key: d.string()?, value: d.get()? };
                News::Work(Some(d.get()?), work)
            }
            other => News::Unknown(other),
        })
    }
}

impl News {
    /// Librbd's name for this kind of message.
    pub fn name(&self) -> &'static str {
        match self {
            News::Acquired(_) => "AcquiredLock",
            News::Released(_) => "ReleasedLock",
            News::Requested(..) => "RequestLock",
            News::HeaderUpdated => "HeaderUpdate",
            News::Progress(..) => "AsyncProgress",
            News::Complete(..) => "AsyncComplete",
            News::Quiesce(_) => "Quiesce",
            News::Unquiesce(_) => "Unquiesce",
            News::Unknown(_) => "Unknown",
            News::Work(_, work) => match work {
                Work::Flatten => "Flatten",
                Work::Resize { .. } => "Resize",
                Work::SnapCreate { .. } => "SnapCreate",
                Work::SnapRemove { .. } => "SnapRemove",
                Work::SnapRename { .. } => "SnapRename",
                Work::SnapProtect { .. } => "SnapProtect",
                Work::SnapUnprotect { .. } => "SnapUnprotect",
                Work::RebuildObjectMap => "RebuildObjectMap",
                Work::Rename { .. } => "Rename",
                Work::UpdateFeatures { .. } => "UpdateFeatures",
                Work::Migrate => "Migrate",
                Work::Sparsify { .. } => "Sparsify",
                Work::Metadata { .. } => "MetadataUpdate",
            },
        }
    }

    /// From a notify's payload. An empty one is what the oldest clients send after a change.
    pub fn read(payload: &Bytes) -> Result<News, DencError> {
        if payload.is_empty() { Ok(News::HeaderUpdated) } else { denc::from_bytes(payload) }
    }

    /// A notify's payload.
    pub fn write(&self) -> Bytes {
        denc::to_bytes(self, Features::ALL)
    }
}

/// Tells everyone who has an image open. (Those who do not hear it look for themselves.)
pub(crate) async fn tell_all<R: Rados>(pool: &Pool<R>, header: String, notification: News) {
    let _ = pool.notify(header, notification.write(), NOTIFY).await;
}

/// Repeats a notify until each watcher has answered or is gone.
pub(crate) async fn tell_until_heard<R: Rados>(
    pool: &Pool<R>,
    header: String,
    news: &News,
) -> Result<Replies, Errno> {
    for _ in 0..ATTEMPTS {
        let (result, replies) = pool.notify(header.clone(), news.write(), NOTIFY).await;
        if result != Err(Errno::ETIMEDOUT) {
            return result.map(|()| replies);
        }
        if planted!(ImpatientSnapshot) {
            return Ok(replies);
        }
    }
    Err(Errno::ETIMEDOUT)
}

/// The reply that says how a request went.
pub fn response(result: Result<(), Errno>) -> Bytes {
    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, |e| e.i32(result.map_or_else(Errno::negated, |()| 0)));
    e.finish()
}

/// A reply; `None` from those whom the request did not concern.
pub fn read_response(reply: &Bytes) -> Option<Result<(), Errno>> {
    let mut d = Decoder::new(reply);
    let result = d.open("ResponseMessage", 1).and_then(|(_, mut d)| d.i32()).ok()?;
    Some(if result < 0 { Err(Errno::new(-result)) } else { Ok(()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sent by librbd 16.2.15, captured by a watcher.
    const CAPTURED: &[&str] = &[
        "070114000000000000001d20000000000000e045020ca57f0000",
        "0701250000000700000000000005000000001f2000000000000090140214367f0000010000000000000000",
        "07010400000003000000",
        "070120000000050000001f2000000000000090140214367f0000010000000000000000000000",
        "07013400000008000000020000007331010104000000000000002120000000000000102b0554577f000001000000000000000000000000000000",
        "07011c000000120000001d20000000000000e045020ca57f00000100000000000000",
        "07012c000000040000002120000000000000102b0554577f0000010000000000000001000000000000000a00000000000000",
        "07011c000000130000001d20000000000000e045020ca57f00000100000000000000",
        "07012c00000009000000020000007332010104000000000000002920000000000000104d0178927f00000100000000000000",
        "07011c000000060000002b20000000000000f0cd04c0a87f00000100000000000000",
        "0701240000000e000000040000006b6964322d20000000000000105101c8557f00000100000000000000",
        "0701250000000f0000001000000000000000002f20000000000000c04f00b05f7f00000100000000000000",
        "070124000000110000003120000000000000d04300bcd47f000001000000000000000010000000000000",
        "07011c0000000a0000003320000000000000d0430028877f00000100000000000000",
        "07012b00000014000000030000006b6579010300000076616c7b26000000000000a0600110b67f00000100000000000000",
        "07012400000014000000030000006b6579007d26000000000000604f0094e67f00000100000000000000",
    ];

    fn bytes(hex: &str) -> Bytes {
        let digit = |i: usize| u8::from_str_radix(&hex[2 * i..2 * i + 2], 16).unwrap();
        (0..hex.len() / 2).map(digit).collect::<Vec<_>>().into()
    }

    #[test]
    fn librbds_messages_are_understood_and_written_alike() {
        for hex in CAPTURED {
            let payload = bytes(hex);
            let notification = News::read(&bytes(hex)).unwrap();
            assert!(!matches!(notification, News::Unknown(_)), "{hex}");
            assert_eq!(notification.write(), payload, "{notification:?}");
            for n in 1..payload.len() {
                assert!(News::read(&payload.slice(..n)).is_err());
            }
        }

        assert_eq!(News::read(&Bytes::new()).unwrap(), News::HeaderUpdated);
    }

    #[test]
    fn replies_come_back() {
        assert_eq!(read_response(&response(Err(Errno::EROFS))), Some(Err(Errno::EROFS)));
        assert_eq!(read_response(&response(Ok(()))), Some(Ok(())));
        assert_eq!(read_response(&Bytes::new()), None);
    }
}
