//! Fences against monitors that never prolong an entry, as Ceph's.

use bytes::Bytes;
use denc::Features;
use messages::{MMonCommand, MMonCommandAck, Message};
use rados_core::fence::{self, DAEMON_TERM, FenceError};
use rados_core::{Answer, Ask, AskId, Host, Object, Rados, Watched};
use std::cell::RefCell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use types::{Epoch, Errno, OsdMap, Utime};

const CLIENT: &str = "192.0.2.1:0/7";
const HOUR: Duration = Duration::from_secs(3600);

#[derive(Clone, Default)]
struct Cluster {
    /// Its time of modification is the clock.
    newest: Rc<RefCell<OsdMap>>,
    known: Rc<RefCell<OsdMap>>,
}

fn run<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("nothing waits here"),
    }
}

impl Cluster {
    fn with_entry(name: &str, term: Duration) -> Cluster {
        let cluster = Cluster::default();
        run(fence::blocklist(&cluster, name, Some(term))).unwrap();
        cluster
    }

    fn time_left(&self) -> Option<Duration> {
        fence::end(&self.newest.borrow(), CLIENT).map(|end| end.since(self.now()))
    }
}

impl Rados for Cluster {
    async fn ask_mon(&self, message: Message) -> Message {
        let command = message.decode::<MMonCommand>().unwrap().cmd.remove(0);
        let (_, arguments) = command.split_once(r#""addr":""#).unwrap();
        let (name, seconds) = arguments.split_once(r#"","expire":"#).unwrap();
        let end = self.now() + Duration::from_secs_f64(seconds.trim_end_matches('}').parse().unwrap());

        let mut map = self.newest.borrow_mut();
        map.epoch = map.epoch.next();
        Arc::make_mut(&mut map.blocklist).entry(fence::parse_entry(name).unwrap()).or_insert(end);
        Message::new(&MMonCommandAck::default(), Features::ALL)
    }

    fn map(&self) -> Arc<OsdMap> {
        Arc::new(self.known.borrow().clone())
    }

    async fn await_map(&self, _: Option<Epoch>) {
        self.known.replace(self.newest.borrow().clone());
    }

    fn now(&self) -> Utime {
        self.newest.borrow().modified
    }

    async fn sleep(&self, time: Duration) {
        let now = self.now() + time;
        let mut map = self.newest.borrow_mut();
        map.modified = now;
        Arc::make_mut(&mut map.blocklist).retain(|_, end| *end >= now);
    }

    async fn ask(&self, _: Ask) -> Answer {
        unreachable!("a fence needs no OSD")
    }

    async fn watch(&self, _: Object, _: Duration) -> Result<Watched, Errno> {
        unreachable!("a fence needs no OSD")
    }

    async fn notify(&self, _: Object, _: Bytes, _: Duration) -> Answer {
        unreachable!("a fence needs no OSD")
    }

    fn forget(&self, _: AskId) {}

    fn global_id(&self) -> u64 {
        1
    }

    fn random(&self) -> u64 {
        1
    }
}

impl Host for Cluster {
    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        run(task);
    }
}

#[test]
fn a_shorter_entry_is_reported() {
    let cluster = Cluster::with_entry(CLIENT, HOUR);
    let result = run(fence::raise(&cluster, CLIENT, DAEMON_TERM));
    assert_eq!(result, Err(FenceError::EndsEarly(cluster.now() + HOUR)));
}

#[test]
fn a_daemon_follows_a_shorter_entry_with_its_own() {
    let cluster = Cluster::with_entry(CLIENT, HOUR);
    run(fence::raise_or_renew(&cluster, CLIENT, DAEMON_TERM)).unwrap();
    assert_eq!(cluster.now(), Utime::from_secs(3601));
    assert_eq!(cluster.time_left(), Some(DAEMON_TERM));
}

#[test]
fn the_entry_of_a_host_is_not_taken_for_that_of_its_client() {
    let cluster = Cluster::with_entry("192.0.2.1:0/0", 2 * DAEMON_TERM);
    run(fence::raise(&cluster, CLIENT, DAEMON_TERM)).unwrap();
    assert_eq!(cluster.time_left(), Some(DAEMON_TERM));
}

#[test]
fn an_entry_that_was_removed_unseen_is_set_again() {
    let cluster = Cluster::with_entry(CLIENT, DAEMON_TERM);
    cluster.newest.borrow_mut().blocklist = Arc::default();

    run(fence::raise(&cluster, CLIENT, DAEMON_TERM)).unwrap();
    assert_eq!(cluster.time_left(), Some(DAEMON_TERM));
}

#[test]
fn a_repeated_fence_makes_no_map() {
    let cluster = Cluster::with_entry(CLIENT, DAEMON_TERM);
    let epoch = cluster.map().epoch;
    run(cluster.sleep(HOUR));

    run(fence::raise(&cluster, CLIENT, DAEMON_TERM)).unwrap();
    assert_eq!(cluster.map().epoch, epoch);
}
