//! Fuzz target: an image on a cluster that answers anything.

use crate::{Image, Open, directory, notify::News, read};
use bytes::Bytes;
use denc::{Encoder, Features};
use luks::{Sectors, Volume};
use messages::{Message, OsdOp, osd_op::OpReply};
use rados_core::{Answer, Ask, AskId, Host, Object, Pool, Rados, WatchSender, Watched};
use std::cell::{Cell, RefCell};
use std::future::{Future, ready};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{Epoch, Errno, PoolId, SnapId, Utime};

/// Answers without end would keep the image busy for ever.
const ANSWERS_MAX: u32 = 2000;

type Task = Pin<Box<dyn Future<Output = ()>>>;

/// A cluster whose answers are the input: for each operation a byte for its result, and its output's length.
#[derive(Clone)]
struct Liar(Rc<State>);

struct State {
    input: RefCell<Bytes>,
    answers: Cell<u32>,
    tasks: RefCell<Vec<Task>>,
}

impl Liar {
    fn output(&self) -> Option<(i32, Bytes)> {
        let mut input = self.0.input.borrow_mut();
        let answers = self.0.answers.get() + 1;
        self.0.answers.set(answers);
        if input.len() < 3 || answers > ANSWERS_MAX {
            return None;
        }

        let head = input.split_to(3);
        let len = usize::from(u16::from_le_bytes([head[1], head[2]])).min(input.len());
        Some((-i32::from(head[0]), input.split_to(len)))
    }
}

impl Rados for Liar {
    async fn ask(&self, request: Ask) -> Answer {
        let mut answer = Answer::default();
        for op in request.ops {
            let Some((result, data)) = self.output() else {
                return Answer { result: Errno::ESHUTDOWN.negated(), ..Answer::default() };
            };
            answer.ops.push(OpReply { op: OsdOp { data, ..op }, rval: result });
            answer.result = answer.result.min(result);
        }

        answer
    }

    async fn ask_mon(&self, _: Message) -> Message {
        Message::default()
    }

    fn map(&self) -> Arc<OsdMap> {
        Arc::new(OsdMap { pools: Arc::new([(PoolId(1), Arc::default())].into()), ..OsdMap::default() })
    }

    async fn await_map(&self, _: Option<Epoch>) {}

    async fn watch(&self, _: Object, _: Duration) -> Result<Watched, Errno> {
        Ok(WatchSender::default().watched(AskId(1)))
    }

    fn forget(&self, _: AskId) {}

    async fn notify(&self, object: Object, _: Bytes, _: Duration) -> Answer {
        self.ask(Ask::new(object, Default::default(), vec![OsdOp::default()])).await
    }

    fn global_id(&self) -> u64 {
        7
    }

    fn random(&self) -> u64 {
        4
    }

    fn now(&self) -> Utime {
        Utime { sec: 1000, nsec: 0 }
    }

    fn sleep(&self, _: Duration) -> impl Future<Output = ()> {
        ready(())
    }
}

impl Host for Liar {
    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.0.tasks.borrow_mut().push(Box::pin(task));
    }
}

async fn use_image(pool: Pool<Liar>) -> Result<(), Errno> {
    drop(directory::list(&pool).await);
    drop(directory::trash(&pool).await);
    let image = Image::open(&pool, "i", &Open::default()).await?;
    image.heard(1, &pool.read("news", 0, 0).await?);
    drop(image.read(0, 9000).await);

    let _ = image.write(5, "bytes".into()).await;
    image.read_then(4096, 4096, |found| {
        if let Ok((pieces, _)) = found {
            read::fill(pieces, &mut [0; 4096]);
        }
    });

    image.write_then(4096, "bytes".into(), |_| ());
    let _ = image.diff(None, 0, 1 << 24, true, true, |_| Ok(())).await;
    drop(image.children(SnapId(3)).await);

    let sectors = Sectors::new(4096, &[1; 64]).map_err(|_| Errno::EINVAL)?;
    let _ = image.set_volume(Volume { data_offset: 8192, sectors }).await;
    drop(image.read(100, 9000).await);

    let _ = image.write(5, "bytes".into()).await;
    let _ = image.compare_and_write(5, "bytes".into(), "other".into()).await;
    image.close().await
}

/// Uses an image, with everything that the cluster answers from the input.
// Inlined, so that only the fuzzer compiles all operations on images once more for this host.
#[inline]
pub fn fuzz_image(data: &[u8]) {
    let state = State {
        input: RefCell::new(Bytes::copy_from_slice(data)),
        answers: Cell::new(0),
        tasks: RefCell::default(),
    };

    let liar = Liar(Rc::new(state));
    let pool = Pool::new(liar.clone(), PoolId(1));
    let mut cx = Context::from_waker(Waker::noop());
    let mut main = Box::pin(use_image(pool));

    // What waits for others waits for ever here.
    for _ in 0..50 {
        let tasks = liar.0.tasks.take();
        let still = tasks.into_iter().filter_map(|mut t| t.as_mut().poll(&mut cx).is_pending().then_some(t));
        let still: Vec<Task> = still.collect();
        liar.0.tasks.borrow_mut().extend(still);
        if main.as_mut().poll(&mut cx).is_ready() {
            break;
        }
    }

    // (Tasks hold the cluster, and it holds them.)
    liar.0.tasks.take();
}

/// Inputs to start from: an image of 8 MiB, opened and read.
pub fn samples() -> Vec<Vec<u8>> {
    let mut out = Vec::new();
    let mut push = |f: &dyn Fn(&mut Encoder)| {
        let mut e = Encoder::new(Features::ALL);
        f(&mut e);
        out.push(0);
        out.extend_from_slice(&(e.len() as u16).to_le_bytes());
        out.extend_from_slice(&e.finish());
    };

    push(&|e| e.u32(0)); // images
    push(&|e| e.u32(0)); // trash
    push(&|e| e.put("abc")); // the id

    for time in 0..2 {
        if time == 1 {
            push(&|e| e.u32(0)); // the pool's options
            push(&|e| e.u32(0)); // the image's
            push(&|e| e.put("abc")); // the id again
        }

        push(&|e| {
            e.u8(22);
            e.u64(8 << 20);
        });
        push(&|e| {
            e.u64(1);
            e.u64(1);
        });

        push(&|e| e.put("rbd_data.abc"));
        push(&|e| e.u64(0));
        push(&|e| {
            e.u64(0);
            e.u32(0);
        });

        push(&|e| e.i64(-1));
        push(&|e| types::rbd::Parent::default().encode_spec(e));
        push(&|e| e.u8(0));
        push(&|e| e.put(&types::lock::LockInfo::default()));
        push(&|e| e.u64(0));
        push(&|e| e.u64(0));
        push(&|e| e.u64(0));
        push(&|e| e.u64(0));

        push(&|e| {
            e.versioned(1, 1, |e| {
                e.i64(-1);
                e.put("");
            });
        });
        push(&|e| e.put(&types::lock::LockInfo::default())); // the writers
    }

    push(&|e| e.put(&News::HeaderUpdated));
    for _ in 0..20 {
        push(&|e| e.u64(7));
    }

    vec![out]
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Poll;

    #[test]
    fn the_sample_opens_an_image() {
        let sample = samples().remove(0);
        for n in 0..sample.len() {
            fuzz_image(&sample[..n]);
        }

        let state =
            State { input: RefCell::new(sample.into()), answers: Cell::new(0), tasks: RefCell::default() };
        let pool = Pool::new(Liar(Rc::new(state)), PoolId(1));
        let mut main = Box::pin(async {
            drop(directory::list(&pool).await);
            drop(directory::trash(&pool).await);
            Image::open(&pool, "i", &Open::default()).await.map(|i| i.size())
        });

        let polled = main.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert_eq!(polled, Poll::Ready(Ok(8 << 20)));
    }
}
