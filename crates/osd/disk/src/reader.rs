//! [`Reader`]: many reads of the data device in flight, by io_uring or by a pool of threads.
//!
//! A read owns its buffer until it has ended. Reads that [`Admission`] admits fill the page cache, with no
//! more than they ask for.

use crate::admission::Admission;
use crate::device::{NO_DB, append, lacks_pages, read_error, stop_readahead};
use crate::handle::{ALIGN, open_direct};
use crate::lane::{Ended, Ending};
use crate::watch::{IoWatch, Operation, Tracker};
use bytes::Bytes;
use io_uring::{IoUring, opcode, types};
use rustix::fs::OFlags;
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use store_core::{Dev, ReadDone, ReadRequest};

/// Reads in flight at most. A device's queue takes as many, so starting one does not wait.
const IN_FLIGHT_MAX: usize = 128;
/// Threads of the pool at most; also the kernel's, for file systems that io_uring cannot drive directly.
const THREADS_MAX: u32 = 64;
/// A read that takes longer has stalled.
const STALL_TIME: Duration = Duration::from_millis(500);
/// How long a ring that is dropped waits for its reads.
const DRAIN_TIME: Duration = Duration::from_secs(1);

/// A ring, unless the kernel forbids it or is older than 5.12.
pub fn new_ring(entries: usize) -> io::Result<IoUring> {
    let ring = IoUring::new(entries as u32)?;
    if !ring.params().is_feature_native_workers() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(ring)
}

/// Handles of a device. They do not hold its lock, so a read that hangs keeps no mount waiting.
struct Handles {
    buffered: File,
    /// `None` on a file system without direct I/O.
    direct: Option<File>,
}

impl Handles {
    fn open(path: &Path) -> io::Result<Handles> {
        let buffered = File::open(path)?;
        stop_readahead(&buffered);
        Ok(Handles { buffered, direct: open_direct(path, OFlags::empty()) })
    }
}

struct Source {
    data: Handles,
    db: Option<Handles>,
}

impl Source {
    fn file(&self, request: &ReadRequest) -> &File {
        let handles = if request.dev == Dev::Db { self.db.as_ref().expect(NO_DB) } else { &self.data };
        handles.direct.as_ref().filter(|_| request.direct).unwrap_or(&handles.buffered)
    }
}

/// A read with its buffer.
struct Read {
    request: ReadRequest,
    started: Instant,
    /// Padding up to an aligned address, then the bytes that have arrived. It is never reallocated.
    buf: Vec<u8>,
    padding: usize,
}

impl Read {
    fn new(request: ReadRequest) -> Read {
        let mut buf: Vec<u8> = Vec::with_capacity(request.len + if request.direct { ALIGN } else { 0 });
        let padding = if request.direct { buf.as_ptr().align_offset(ALIGN) } else { 0 };
        buf.resize(padding, 0);
        Read { request, started: Instant::now(), buf, padding }
    }

    fn arrived(&self) -> usize {
        self.buf.len() - self.padding
    }

    fn end(self, result: io::Result<()>) -> Ending {
        let result = match result {
            Ok(()) => Ok(Bytes::from(self.buf).slice(self.padding..)),
            Err(e) => Err(read_error(self.request.dev, self.request.off, &e)),
        };
        Ending::Read { done: ReadDone { id: self.request.id, result }, took: self.started.elapsed() }
    }
}

/// Runs the reads of one store.
pub struct Reader {
    engine: Engine,
    /// With a handle to ask the page cache by. `None` where hits come here, too, since the file system cannot
    /// tell them from misses.
    admission: Option<(Admission, File)>,
    /// When each read in flight was started, by its id. Reads start in the order of their ids.
    in_flight: BTreeMap<u64, Instant>,
    /// For the oldest of these.
    oldest: Tracker,
}

enum Engine {
    Ring(Box<Ring>),
    Pool(Pool),
}

impl Reader {
    /// For the devices at these paths. A pool reports to `ended`, a ring by [`Reader::reap`].
    pub fn open(
        data: &Path,
        db: Option<&Path>,
        io_uring: bool,
        ended: Arc<Ended>,
        watch: &IoWatch,
    ) -> io::Result<Reader> {
        let source = Source { data: Handles::open(data)?, db: db.map(Handles::open).transpose()? };
        let probe = append(&source.data.buffered, 0, ALIGN, &mut Vec::new(), libc::RWF_NOWAIT);
        let tells_hits = probe.err().and_then(|e| e.raw_os_error()) != Some(libc::EOPNOTSUPP);
        let admission = tells_hits.then_some((Admission::default(), source.data.buffered.try_clone()?));

        let refused = |e: &io::Error| tracing::info!("no io_uring ({e}): a pool of threads reads");
        let engine = match io_uring.then(|| new_ring(IN_FLIGHT_MAX).inspect_err(refused).ok()).flatten() {
            Some(ring) => Engine::Ring(Box::new(Ring::new(ring, source, watch.tracker()))),
            None => Engine::Pool(Pool::new(source, ended)?),
        };
        Ok(Reader { engine, admission, in_flight: BTreeMap::new(), oldest: watch.tracker() })
    }

    /// Starts the reads that `next` gives, as far as there is capacity.
    pub fn start(&mut self, mut next: impl FnMut() -> Option<ReadRequest>) {
        while self.in_flight() < IN_FLIGHT_MAX
            && let Some(mut request) = next()
        {
            if let (Dev::Data, false, Some((admission, file))) =
                (request.dev, request.direct, &mut self.admission)
            {
                request.direct = !admission.admits(&request, |off| !lacks_pages(file, off, ALIGN));
            }

            let read = Read::new(request);
            self.in_flight.insert(request.id, read.started);
            match &mut self.engine {
                Engine::Ring(ring) => ring.push(read),
                Engine::Pool(pool) => pool.push(read),
            }
        }

        if let Engine::Ring(ring) = &mut self.engine {
            ring.submit();
        }
    }

    /// Adds the ring's ended reads to `endings`, which has the pool's, and counts them all as ended.
    pub fn reap(&mut self, endings: &mut Vec<Ending>) {
        if let Engine::Ring(ring) = &mut self.engine {
            ring.reap(endings);
        }

        for ending in endings {
            if let Ending::Read { done, .. } = ending {
                self.in_flight.remove(&done.id);
            }
        }

        match self.in_flight.values().next() {
            Some(started) => self.oldest.read_in_flight(*started),
            None => self.oldest.end(),
        }
    }

    /// True when a read has been in flight for long.
    pub fn is_stalled(&self) -> bool {
        self.in_flight.values().any(|started| started.elapsed() > STALL_TIME)
    }

    /// Reads that were started and not reaped.
    pub fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// The ring, which is readable while [`Reader::reap`] would find something.
    pub fn fd(&self) -> Option<BorrowedFd<'_>> {
        match &self.engine {
            // SAFETY: the ring keeps its descriptor open as long as `self` is borrowed.
            Engine::Ring(ring) => Some(unsafe { BorrowedFd::borrow_raw(ring.ring.as_raw_fd()) }),
            Engine::Pool(_) => None,
        }
    }

    /// Waits for a read of the ring to end. False when the ring has none.
    pub fn wait(&self, at_most: Duration) -> bool {
        match &self.engine {
            Engine::Ring(ring) if self.in_flight() > 0 => ring.wait(at_most),
            _ => return false,
        }
        true
    }
}

struct Ring {
    ring: IoUring,
    source: Source,
    /// By `user_data`. The kernel may write to the spare capacity of each buffer here.
    slots: Vec<Option<Read>>,
    free: Vec<usize>,
    /// Starting reads waits while the device's queue is full.
    submitting: Tracker,
}

impl Ring {
    fn new(ring: IoUring, source: Source, submitting: Tracker) -> Ring {
        // The default is four for each processor. Kernels before 5.15 keep it.
        let _ = ring.submitter().register_iowq_max_workers(&mut [THREADS_MAX, 0]);
        let slots = (0..IN_FLIGHT_MAX).map(|_| None).collect();
        Ring { ring, source, slots, free: (0..IN_FLIGHT_MAX).collect(), submitting }
    }

    /// Queues what is missing of a read.
    fn push(&mut self, read: Read) {
        let slot = self.free.pop().expect("there is a slot for each read in flight");
        let read = self.slots[slot].insert(read);
        let fd = types::Fd(self.source.file(&read.request).as_raw_fd());
        let arrived = read.arrived();
        let spare = &mut read.buf.spare_capacity_mut()[..read.request.len - arrived];
        let entry = opcode::Read::new(fd, spare.as_mut_ptr().cast(), spare.len() as u32)
            .offset(read.request.off + arrived as u64)
            .build()
            .user_data(slot as u64);

        // SAFETY: nothing touches the slot until `reap` sees its completion, and `drop` frees no buffer that
        // has none yet. The file stays open as long as entries are submitted.
        unsafe { self.ring.submission().push(&entry) }.expect("the queue has an entry for each slot");
    }

    fn submit(&mut self) {
        if !self.ring.submission().is_empty() {
            // What the kernel has no memory for stays queued until the next call.
            let _ = self.submitting.during(Dev::Data, Operation::Read, || self.ring.submit());
        }
    }

    fn reap(&mut self, endings: &mut Vec<Ending>) {
        loop {
            let Some(completion) = self.ring.completion().next() else { return };
            let slot = completion.user_data() as usize;
            let mut read = self.slots[slot].take().expect("a completion is of a read in flight");
            self.free.push(slot);

            match completion.result() {
                0 => endings.push(read.end(Err(io::ErrorKind::UnexpectedEof.into()))),
                n if n > 0 => {
                    // SAFETY: the kernel has filled so much of the spare capacity.
                    unsafe { read.buf.set_len(read.buf.len() + n as usize) };
                    if read.arrived() < read.request.len {
                        self.push(read);
                    } else {
                        endings.push(read.end(Ok(())));
                    }
                }
                n if [libc::EAGAIN, libc::EINTR].contains(&-n) => self.push(read),
                n => endings.push(read.end(Err(io::Error::from_raw_os_error(-n)))),
            }
        }
    }

    fn wait(&self, at_most: Duration) {
        let limit = types::Timespec::from(at_most);
        // A timeout is an error here. The caller looks at the completions in any case.
        let _ = self.ring.submitter().submit_with_args(1, &types::SubmitArgs::new().timespec(&limit));
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        let start = Instant::now();
        while self.free.len() < IN_FLIGHT_MAX
            && let Some(left) = DRAIN_TIME.checked_sub(start.elapsed())
        {
            self.wait(left);
            self.reap(&mut Vec::new());
        }

        // Closing the ring does not wait for the device, which may still write to these.
        self.slots.drain(..).flatten().for_each(std::mem::forget);
    }
}

/// Threads that are started as they are needed. They are not joined, since a read may hang.
struct Pool {
    shared: Arc<PoolShared>,
    threads: u32,
}

struct PoolShared {
    source: Source,
    ended: Arc<Ended>,
    queue: Mutex<PoolQueue>,
    changed: Condvar,
}

#[derive(Default)]
struct PoolQueue {
    reads: VecDeque<Read>,
    idle: usize,
    closed: bool,
}

impl Pool {
    fn new(source: Source, ended: Arc<Ended>) -> io::Result<Pool> {
        let shared = PoolShared { source, ended, queue: Mutex::default(), changed: Condvar::new() };
        let mut pool = Pool { shared: Arc::new(shared), threads: 0 };
        pool.spawn()?;
        Ok(pool)
    }

    fn spawn(&mut self) -> io::Result<()> {
        let shared = self.shared.clone();
        std::thread::Builder::new().name("store-read".into()).spawn(move || shared.work())?;
        self.threads += 1;
        Ok(())
    }

    fn push(&mut self, read: Read) {
        let mut queue = self.shared.lock();
        queue.reads.push_back(read);
        let has_thread = queue.reads.len() <= queue.idle;
        drop(queue);

        if has_thread {
            self.shared.changed.notify_one();
        } else if self.threads < THREADS_MAX {
            // If the system has no more, the read waits for one that there is.
            let _ = self.spawn();
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.shared.lock().closed = true;
        self.shared.changed.notify_all();
    }
}

impl PoolShared {
    fn lock(&self) -> MutexGuard<'_, PoolQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn next(&self) -> Option<Read> {
        let mut queue = self.lock();
        queue.idle += 1;
        let woken = self.changed.wait_while(queue, |q| q.reads.is_empty() && !q.closed);
        let mut queue = woken.unwrap_or_else(PoisonError::into_inner);
        queue.idle -= 1;
        if queue.closed { None } else { queue.reads.pop_front() }
    }

    fn work(&self) {
        while let Some(mut read) = self.next() {
            let request = read.request;
            let result = append(self.source.file(&request), request.off, request.len, &mut read.buf, 0);
            self.ended.push(read.end(result));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::tests::{cold_file, folder_on_disk, pattern};

    fn open(path: &Path, io_uring: bool) -> (Reader, Arc<Ended>) {
        let ended = Arc::new(Ended::new(Arc::new(|| ())));
        let reader = Reader::open(path, None, io_uring, ended.clone(), &IoWatch::default()).unwrap();
        assert_eq!(reader.fd().is_some(), io_uring && new_ring(1).is_ok());
        (reader, ended)
    }

    fn requests() -> impl Iterator<Item = ReadRequest> {
        let len = |id| if id % 100 == 0 { 1 << 20 } else { 4096 };
        (0..256).map(move |id| ReadRequest {
            id,
            dev: Dev::Data,
            off: id * 4096,
            len: len(id),
            direct: id % 3 == 0,
            is_extent: false,
        })
    }

    /// Runs them all; the results are in the order of their ids.
    fn run(path: &Path, io_uring: bool, mut requests: impl Iterator<Item = ReadRequest>) -> Vec<ReadDone> {
        let (mut reader, ended) = open(path, io_uring);
        let mut all = Vec::new();
        loop {
            reader.start(|| requests.next());
            assert!(reader.in_flight() <= IN_FLIGHT_MAX);
            if reader.in_flight() == 0 {
                all.sort_by_key(|done: &ReadDone| done.id);
                return all;
            }

            if !reader.wait(Duration::from_secs(60)) {
                ended.wait(Duration::from_secs(60));
            }

            let mut endings = ended.take();
            reader.reap(&mut endings);
            all.extend(endings.into_iter().map(|ending| match ending {
                Ending::Read { done, .. } => done,
                Ending::Batch { .. } | Ending::Compression(_) => unreachable!(),
            }));
        }
    }

    #[test]
    fn ring_and_pool_bring_each_read_its_own_bytes() {
        let dir = folder_on_disk();
        for io_uring in [true, false] {
            let done = run(&cold_file(dir.path(), "data"), io_uring, requests());
            assert_eq!(done.len(), requests().count());
            for (done, request) in done.into_iter().zip(requests()) {
                assert!(done.result.unwrap() == pattern(request.off, request.len), "{request:?}");
            }
        }
    }

    #[test]
    fn a_read_past_the_end_fails_alone() {
        let dir = folder_on_disk();
        for io_uring in [true, false] {
            let offsets = [(2 << 20) - 4096, 0].into_iter().zip(0..);
            let requests = offsets.map(|(off, id)| ReadRequest {
                id,
                dev: Dev::Data,
                off,
                len: 8192,
                direct: false,
                is_extent: false,
            });
            let done = run(&cold_file(dir.path(), "data"), io_uring, requests);
            assert_eq!(done.iter().map(|d| d.result.is_ok()).collect::<Vec<_>>(), [false, true]);
        }
    }

    #[test]
    fn a_reader_may_be_dropped_with_reads_in_flight() {
        let dir = folder_on_disk();
        for io_uring in [true, false] {
            let (mut reader, _) = open(&cold_file(dir.path(), "data"), io_uring);
            let mut requests = requests();
            reader.start(|| requests.next());
            assert_eq!(reader.in_flight(), IN_FLIGHT_MAX);
            drop(reader);
            // These would take the memory of buffers that were freed too soon.
            let reused: Vec<Vec<u8>> = (0..IN_FLIGHT_MAX).map(|_| vec![0xaa; 4096]).collect();
            assert_eq!(std::fs::read(dir.path().join("data")).unwrap().len(), 2 << 20);
            assert!(reused.iter().all(|buf| *buf == [0xaa; 4096]));
        }
    }
}
