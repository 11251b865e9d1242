//! Watches and notifies. Programs are called back on the client's second finisher (`Client::watcher`).

use crate::completion::Completion;
use crate::ffi::{Arg, Given, Handle, Input, List, Out, Text, answer, give};
use crate::rados::state::Watch;
use crate::rados::{Client, IoCtx};
use bytes::Bytes;
use denc::{Decoder, DencError};
use rados::pool::Replies;
use rados::{AskId, Cluster, Errno, Local, Pool, Rados, WatchEvent};
use std::ffi::c_int;
use std::sync::Arc;
use std::time::Duration;

/// `client_notify_timeout`, should it be 0.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(10);

/// A notify came: argument, notify, cookie, notifier, bytes and their number.
type OnNotify = Option<extern "C" fn(Arg, u64, u64, u64, Input, usize)>;
/// A watch was lost: argument, cookie, error.
type OnError = Option<extern "C" fn(Arg, u64, c_int)>;
/// The same in the oldest form: always 0, always 0, argument.
type OnOldNotify = Option<extern "C" fn(u8, u64, Arg)>;

/// How a program is notified.
#[derive(Clone, Copy)]
enum Program {
    New(extern "C" fn(Arg, u64, u64, u64, Input, usize), OnError, Arg),
    Old(extern "C" fn(u8, u64, Arg), Arg),
}

impl Program {
    fn new(notify: OnNotify, error: OnError, arg: Arg) -> Result<Program, Errno> {
        Ok(Program::New(notify.ok_or(Errno::EINVAL)?, error, arg))
    }

    fn tell(self, client: &Client, cookie: u64, event: WatchEvent) {
        match (self, event) {
            (Program::New(call, _, arg), WatchEvent::Notified { notify, by, payload }) => {
                call(arg, notify, cookie, by, Input::lent(&payload), payload.len());
            }
            (Program::New(_, Some(call), arg), WatchEvent::Lost(e)) => call(arg, cookie, e.negated()),
            (Program::Old(call, arg), WatchEvent::Notified { notify, .. }) => {
                call(0, 0, arg);
                // Such a program does not reply by itself.
                let of = client.watches.all().get(&cookie).map(|w| (w.pool.clone(), w.object.clone()));
                if let Some((pool, object)) = of {
                    reply(&pool, object, notify, cookie, Bytes::new());
                }
            }
            (_, WatchEvent::Lost(_)) => {}
        }
    }
}

/// Replies to a notify without waiting.
fn reply(pool: &Pool<Cluster>, object: Bytes, notify: u64, cookie: u64, bytes: Bytes) {
    let cluster = pool.rados.clone();
    let pool = pool.clone();
    drop(cluster.run(move |local| async move {
        // (Should it fail, the notifier hears that this watcher is missing.)
        let _ = pool.over(local).notify_ack(object, notify, AskId(cookie), &bytes).await;
    }));
}

/// Begins a watch, and keeps the program notified.
async fn begin(
    client: Arc<Client>,
    (pool, local): (Pool<Cluster>, Pool<Local>),
    object: Bytes,
    timeout: u32,
    program: Program,
) -> Result<u64, Errno> {
    let watched = local.watch(object.clone(), Duration::from_secs(timeout.into())).await?;
    let cookie = watched.id.0;
    client.watches.all().insert(cookie, Watch { object, pool, lost: None });
    tokio::task::spawn_local(async move {
        while let Some(event) = watched.next().await {
            if let (WatchEvent::Lost(e), Some(w)) = (&event, client.watches.all().get_mut(&cookie)) {
                w.lost = Some(*e);
            }
            let notified = client.clone();
            client.watcher.run(move || program.tell(&notified, cookie, event));
        }
    });

    Ok(cookie)
}

fn watch(
    io: Handle<IoCtx>,
    object: Text,
    cookie: Out<u64>,
    timeout: u32,
    program: impl FnOnce() -> Result<Program, Errno>,
) -> c_int {
    answer(|| {
        let io = io.get()?;
        let object = object.name()?;
        let cookie = cookie.needed()?;
        let program = program()?;
        let client = io.client.clone();
        let pool = io.pool();
        let begun = io.run(move |local| begin(client, (pool, local), object, timeout, program));
        cookie.set(begun.unwrap_or(0));
        begun.map(|_| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_watch(
    io: Handle<IoCtx>,
    object: Text,
    _version: u64,
    cookie: Out<u64>,
    notify: OnOldNotify,
    arg: Arg,
) -> c_int {
    watch(io, object, cookie, 0, || Ok(Program::Old(notify.ok_or(Errno::EINVAL)?, arg)))
}

#[unsafe(no_mangle)]
extern "C" fn rados_watch2(
    io: Handle<IoCtx>,
    object: Text,
    cookie: Out<u64>,
    notify: OnNotify,
    error: OnError,
    arg: Arg,
) -> c_int {
    rados_watch3(io, object, cookie, notify, error, 0, arg)
}

#[unsafe(no_mangle)]
extern "C" fn rados_watch3(
    io: Handle<IoCtx>,
    object: Text,
    cookie: Out<u64>,
    notify: OnNotify,
    error: OnError,
    timeout: u32,
    arg: Arg,
) -> c_int {
    watch(io, object, cookie, timeout, || Program::new(notify, error, arg))
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_watch(
    io: Handle<IoCtx>,
    object: Text,
    call: Handle<Completion>,
    cookie: Out<u64>,
    notify: OnNotify,
    error: OnError,
    arg: Arg,
) -> c_int {
    rados_aio_watch2(io, object, call, cookie, notify, error, 0, arg)
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_watch2(
    io: Handle<IoCtx>,
    object: Text,
    call: Handle<Completion>,
    cookie: Out<u64>,
    notify: OnNotify,
    error: OnError,
    timeout: u32,
    arg: Arg,
) -> c_int {
    answer(|| {
        let io = io.share()?;
        let object = object.name()?;
        let cookie = cookie.needed()?;
        let program = Program::new(notify, error, arg)?;
        let client = io.client.clone();
        let pool = io.pool();
        io.spawn(call, move |local| async move {
            cookie.set(begin(client, (pool, local), object, timeout, program).await?);
            Ok(0)
        })
    })
}

/// Ends a watch, on the client's thread.
async fn end(local: Pool<Local>, watch: Watch, cookie: u64) -> Result<(), Errno> {
    let pool = watch.pool.over(local.rados);
    pool.unwatch(watch.object, AskId(cookie)).await
}

#[unsafe(no_mangle)]
extern "C" fn rados_unwatch2(io: Handle<IoCtx>, cookie: u64) -> c_int {
    answer(|| {
        let io = io.get()?;
        let watch = io.client.watches.all().remove(&cookie).ok_or(Errno::EINVAL)?;
        io.run(move |local| end(local, watch, cookie)).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_unwatch(io: Handle<IoCtx>, _object: Text, cookie: u64) -> c_int {
    rados_unwatch2(io, cookie)
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_unwatch(io: Handle<IoCtx>, cookie: u64, call: Handle<Completion>) -> c_int {
    answer(|| {
        let io = io.share()?;
        let watch = io.client.watches.all().remove(&cookie).ok_or(Errno::EINVAL)?;
        io.spawn(call, move |local| async move { end(local, watch, cookie).await.map(|()| 0) })
    })
}

/// Milliseconds since the watch was surely held.
#[unsafe(no_mangle)]
extern "C" fn rados_watch_check(io: Handle<IoCtx>, cookie: u64) -> c_int {
    answer(|| {
        let io = io.get()?;
        if let Some(e) = io.client.watches.all().get(&cookie).ok_or(Errno::ENOTCONN)?.lost {
            return Err(e);
        }
        let age =
            io.run(move |local| async move { local.rados.watch_age(AskId(cookie)).ok_or(Errno::ENOTCONN) })?;
        Ok(c_int::try_from(age.as_millis()).unwrap_or(c_int::MAX).saturating_add(1))
    })
}

impl Client {
    /// Waits until programs have been notified of all that came.
    pub fn flush_watches(&self) {
        // (What came before is handed on before this runs.)
        let _ = self.run(|_| async {});
        self.watcher.flush();
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_watch_flush(client: Handle<Client>) -> c_int {
    answer(|| {
        client.get()?.flush_watches();
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_watch_flush(client: Handle<Client>, call: Handle<Completion>) -> c_int {
    answer(|| {
        let client = client.share()?;
        let call = call.share()?;
        let cluster = client.cluster()?.clone();
        drop(cluster.run(move |_| async move {
            let done = client.clone();
            client.watcher.run(move || call.finish(&done.finisher, 0, 0));
        }));
        Ok(0)
    })
}

/// Tells everyone who watches an object, and gives their replies as `rados_decode_notify_response` reads
/// them.
async fn notify(
    pool: Pool<Local>,
    object: Bytes,
    payload: Bytes,
    timeout: Duration,
    (to, len): (Out<Given>, Out<usize>),
) -> Result<i64, Errno> {
    let answer = pool.rados.notify(pool.object(object), payload, timeout).await;
    give(to, len, &answer.output(0));
    answer.checked().map(|_| 0)
}

impl IoCtx {
    /// How long watchers have for their replies.
    fn notify_timeout(&self, milliseconds: u64) -> Duration {
        match milliseconds {
            0 => self.client.limit("client_notify_timeout").unwrap_or(NOTIFY_TIMEOUT),
            ms => Duration::from_secs(ms / 1000),
        }
    }
}

/// Bytes whose length may not be negative. None for null.
fn message(from: Input, len: c_int) -> Result<Bytes, Errno> {
    if from.is_null() {
        Ok(Bytes::new())
    } else {
        from.copy(usize::try_from(len).map_err(|_| Errno::EINVAL)?)
    }
}

#[unsafe(no_mangle)]
extern "C" fn rados_notify(io: Handle<IoCtx>, object: Text, _version: u64, from: Input, len: c_int) -> c_int {
    rados_notify2(io, object, from, len, 0, Out::NONE, Out::NONE)
}

#[unsafe(no_mangle)]
extern "C" fn rados_notify2(
    io: Handle<IoCtx>,
    object: Text,
    from: Input,
    len: c_int,
    timeout_ms: u64,
    to: Out<Given>,
    to_len: Out<usize>,
) -> c_int {
    answer(|| {
        let io = io.get()?;
        let object = object.name()?;
        let payload = message(from, len)?;
        let timeout = io.notify_timeout(timeout_ms);
        io.run(move |pool| notify(pool, object, payload, timeout, (to, to_len))).map(|n| n as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_notify(
    io: Handle<IoCtx>,
    object: Text,
    call: Handle<Completion>,
    from: Input,
    len: c_int,
    timeout_ms: u64,
    to: Out<Given>,
    to_len: Out<usize>,
) -> c_int {
    answer(|| {
        let io = io.share()?;
        let object = object.name()?;
        let payload = message(from, len)?;
        let timeout = io.notify_timeout(timeout_ms);
        io.spawn(call, move |pool| notify(pool, object, payload, timeout, (to, to_len)))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_notify_ack(
    io: Handle<IoCtx>,
    object: Text,
    notify: u64,
    cookie: u64,
    from: Input,
    len: c_int,
) -> c_int {
    answer(|| {
        reply(&io.get()?.pool(), object.name()?, notify, cookie, message(from, len)?);
        Ok(0)
    })
}

/// `notify_ack_t`.
#[repr(C)]
struct Ack {
    notifier: u64,
    cookie: u64,
    payload: Given,
    len: u64,
}

/// `notify_timeout_t`.
#[repr(C)]
struct Missing {
    notifier: u64,
    cookie: u64,
}

#[unsafe(no_mangle)]
extern "C" fn rados_decode_notify_response(
    from: Input,
    len: usize,
    acks: Out<Out<Ack>>,
    acks_count: Out<usize>,
    missing: Out<Out<Missing>>,
    missing_count: Out<usize>,
) -> c_int {
    answer(|| {
        if from.is_null() || len == 0 {
            return Err(Errno::EINVAL);
        }

        let bytes = from.copy(len)?;
        let replies: Result<Replies, DencError> = Decoder::new(&bytes).get();
        let Replies { replies, missing: late } = replies.map_err(|_| Errno::EINVAL)?;
        let all = Given::array(replies.len());
        let none = Given::array(late.len());
        acks_count.set(replies.len());
        missing_count.set(late.len());

        for (at, ((notifier, cookie), payload)) in replies.into_iter().enumerate() {
            all.at(at).set(Ack {
                notifier,
                cookie,
                payload: Given::copy(&payload),
                len: payload.len() as u64,
            });
        }

        for (at, (notifier, cookie)) in late.into_iter().enumerate() {
            none.at(at).set(Missing { notifier, cookie });
        }

        acks.set(all);
        missing.set(none);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_free_notify_response(acks: List<Ack>, acks_count: usize, missing: Given) {
    answer(|| {
        acks.items(acks_count)?.iter().for_each(|ack| ack.payload.free());
        acks.given().free();
        missing.free();
        Ok(())
    });
}
