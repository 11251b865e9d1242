//! Waiting on one thread: [`Signal`] for anything, [`Gate`] for many or one alone, and futures side by side.
//!
//! Nothing here knows a runtime. Whoever polls the futures drives them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Poll, Waker};
use types::Errno;

/// Objects that are changed at a time (`rbd_concurrent_management_ops`).
pub(crate) const AT_ONCE: usize = 10;

/// Wakes those who wait for something to change.
#[derive(Default)]
pub struct Signal(RefCell<Vec<Waker>>);

impl Signal {
    /// Something changed: all who wait look again.
    pub fn tell(&self) {
        let waiting = self.0.take();
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Waits until `poll` finds what it looks for.
    pub async fn until<T>(&self, mut poll: impl FnMut() -> Option<T>) -> T {
        poll_fn(|cx| match poll() {
            Some(found) => Poll::Ready(found),
            None => {
                self.0.borrow_mut().push(cx.waker().clone());
                Poll::Pending
            }
        })
        .await
    }
}

/// Lets many in, or one alone. One who wants to be alone keeps new ones out, so it gets its turn.
#[derive(Default)]
pub struct Gate {
    inside: Cell<usize>,
    alone: Cell<bool>,
    wanting: Cell<usize>,
    changed: Signal,
}

/// One of many inside.
pub struct Pass<'a>(&'a Gate);
/// The only one inside.
pub struct Alone<'a>(&'a Gate);
struct Wanting<'a>(&'a Gate);

impl Gate {
    /// Goes in with others.
    pub async fn enter(&self) -> Pass<'_> {
        self.changed.until(|| self.enter_now().then(|| Pass(self))).await
    }

    /// The same if the gate is open. When it was, [`Gate::leave`] must follow.
    pub fn enter_now(&self) -> bool {
        let is_open = !self.alone.get() && self.wanting.get() == 0;
        if is_open {
            self.inside.set(self.inside.get() + 1);
        }
        is_open
    }

    /// Goes in for somebody who is inside already, even while new ones are kept out. [`Gate::leave`] must
    /// follow.
    pub fn enter_again(&self) {
        self.inside.set(self.inside.get() + 1);
    }

    /// True while somebody is in there alone.
    pub fn is_taken(&self) -> bool {
        self.alone.get()
    }

    /// For the one who is in there alone: true when others wait.
    pub(crate) fn is_wanted(&self) -> bool {
        !self.changed.0.borrow().is_empty()
    }

    /// True while nobody is in there.
    pub fn is_empty(&self) -> bool {
        !self.alone.get() && self.inside.get() == 0
    }

    /// Goes out again.
    pub fn leave(&self) {
        self.inside.set(self.inside.get() - 1);
        if self.inside.get() == 0 {
            self.changed.tell();
        }
    }

    /// Waits until all are out, and goes in alone.
    pub async fn enter_alone(&self) -> Alone<'_> {
        self.wanting.set(self.wanting.get() + 1);
        let _wanting = Wanting(self);
        let poll = || {
            self.is_empty().then(|| {
                self.alone.set(true);
                Alone(self)
            })
        };
        self.changed.until(poll).await
    }
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        self.0.leave();
    }
}

impl Drop for Alone<'_> {
    fn drop(&mut self) {
        self.0.alone.set(false);
        self.0.changed.tell();
    }
}

impl Drop for Wanting<'_> {
    fn drop(&mut self) {
        self.0.wanting.set(self.0.wanting.get() - 1);
        self.0.changed.tell();
    }
}

/// Requests under way, so that one can wait for those that were before it.
#[derive(Default)]
pub struct Flights {
    next: Cell<u64>,
    flying: RefCell<BTreeSet<u64>>,
    landed: Signal,
}

/// A request under way.
pub struct Flight<'a>(&'a Flights, u64);

impl Flights {
    /// Begins one.
    pub fn begin(&self) -> Flight<'_> {
        Flight(self, self.start())
    }

    /// The same by its number. [`Flights::end`] must follow.
    pub fn start(&self) -> u64 {
        let id = self.next.get();
        self.next.set(id + 1);
        self.flying.borrow_mut().insert(id);
        id
    }

    /// It is over.
    pub fn end(&self, id: u64) {
        self.flying.borrow_mut().remove(&id);
        self.landed.tell();
    }

    /// Waits for all that began before.
    pub async fn land(&self) {
        let next = self.next.get();
        let poll = || self.flying.borrow().first().is_none_or(|first| *first >= next).then_some(());
        self.landed.until(poll).await;
    }
}

impl Drop for Flight<'_> {
    fn drop(&mut self) {
        self.0.end(self.1);
    }
}

/// A value that one gives and another waits for.
pub struct Slot<T>(Rc<(Cell<Option<T>>, Signal)>);

impl<T> Default for Slot<T> {
    fn default() -> Self {
        Slot(Rc::new((Cell::new(None), Signal::default())))
    }
}

impl<T> Clone for Slot<T> {
    fn clone(&self) -> Self {
        Slot(self.0.clone())
    }
}

impl<T> Slot<T> {
    /// Gives it.
    pub fn give(&self, value: T) {
        self.0.0.set(Some(value));
        self.0.1.tell();
    }

    /// Waits for it.
    pub async fn take(self) -> T {
        self.0.1.until(|| self.0.0.take()).await
    }
}

/// The future's result, unless `limit` comes before it.
pub async fn within<T>(limit: impl Future<Output = ()>, work: impl Future<Output = T>) -> Option<T> {
    let mut limit = std::pin::pin!(limit);
    let mut work = std::pin::pin!(work);
    poll_fn(|cx| match work.as_mut().poll(cx) {
        Poll::Ready(t) => Poll::Ready(Some(t)),
        Poll::Pending => limit.as_mut().poll(cx).map(|()| None),
    })
    .await
}

/// A future on the heap.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// Does something with each item, `limit` of them at a time. The first error ends it: nothing new is begun,
/// and what runs is waited for.
pub async fn each<'a, I, F>(
    limit: usize,
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> F,
) -> Result<(), Errno>
where
    F: Future<Output = Result<(), Errno>> + 'a,
{
    let mut items = items.into_iter().fuse();
    let mut running: VecDeque<Boxed<'a, Result<(), Errno>>> = VecDeque::new();
    let mut result = Ok(());
    poll_fn(|cx| {
        loop {
            while result.is_ok() && running.len() < limit {
                let Some(item) = items.next() else { break };
                running.push_back(Box::pin(work(item)));
            }

            // (All that ran may have ended at once, with more to do.)
            let before = running.len();
            if before == 0 {
                return Poll::Ready(());
            }

            for _ in 0..before {
                let Some(mut f) = running.pop_front() else { break };
                match f.as_mut().poll(cx) {
                    Poll::Ready(r) => result = result.and(r),
                    Poll::Pending => running.push_back(f),
                }
            }

            if running.len() == before {
                return Poll::Pending;
            }
        }
    })
    .await;

    result
}

/// The answer of a function for progress: nothing, or an error that ends the work.
pub trait GoOn {
    /// The error, if there is one.
    fn go_on(self) -> Result<(), Errno>;
}

impl GoOn for () {
    fn go_on(self) -> Result<(), Errno> {
        Ok(())
    }
}

impl GoOn for Result<(), Errno> {
    fn go_on(self) -> Result<(), Errno> {
        self
    }
}

enum Step<'a, T> {
    Runs(Boxed<'a, Result<T, Errno>>),
    Done(T),
}

/// Does something with each item, `limit` of them at a time, and reports the results in the items' order. The
/// first error ends it at once.
pub async fn in_order<'a, I, T: 'a, F>(
    limit: usize,
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> F,
    mut tell: impl FnMut(T) -> Result<(), Errno>,
) -> Result<(), Errno>
where
    F: Future<Output = Result<T, Errno>> + 'a,
{
    let mut items = items.into_iter().fuse();
    let mut steps: VecDeque<Step<'a, T>> = VecDeque::new();
    poll_fn(|cx| {
        loop {
            while steps.len() < limit {
                let Some(item) = items.next() else { break };
                steps.push_back(Step::Runs(Box::pin(work(item))));
            }

            if steps.is_empty() {
                return Poll::Ready(Ok(()));
            }

            for step in &mut steps {
                if let Step::Runs(f) = step
                    && let Poll::Ready(result) = f.as_mut().poll(cx)
                {
                    match result {
                        Ok(t) => *step = Step::Done(t),
                        Err(e) => return Poll::Ready(Err(e)),
                    }
                }
            }

            if !matches!(steps.front(), Some(Step::Done(_))) {
                return Poll::Pending;
            }

            while let Some(step) = steps.pop_front() {
                match step {
                    Step::Done(t) => {
                        if let Err(e) = tell(t) {
                            return Poll::Ready(Err(e));
                        }
                    }
                    runs => {
                        steps.push_front(runs);
                        break;
                    }
                }
            }
        }
    })
    .await
}

/// All results, in the order of the futures.
pub async fn all<'a, T>(futures: Vec<Boxed<'a, T>>) -> Vec<T> {
    let mut done: Vec<Option<T>> = futures.iter().map(|_| None).collect();
    let mut running: Vec<(usize, Boxed<'a, T>)> = futures.into_iter().enumerate().collect();
    poll_fn(|cx| {
        running.retain_mut(|(i, f)| match f.as_mut().poll(cx) {
            Poll::Ready(t) => {
                done[*i] = Some(t);
                false
            }
            Poll::Pending => true,
        });
        if running.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    done.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::Context;

    #[test]
    fn one_alone_waits_for_the_others_and_keeps_new_ones_out() {
        let gate = Gate::default();
        let mut cx = Context::from_waker(Waker::noop());
        let Poll::Ready(first) = pin!(gate.enter()).poll(&mut cx) else { panic!("the gate is open") };
        let mut alone = Box::pin(gate.enter_alone());
        assert!(alone.as_mut().poll(&mut cx).is_pending());

        let mut second = Box::pin(gate.enter());
        assert!(second.as_mut().poll(&mut cx).is_pending(), "somebody wants to be alone");
        drop(first);

        let Poll::Ready(inside) = alone.as_mut().poll(&mut cx) else { panic!("all are out") };
        drop(alone);
        assert!(second.as_mut().poll(&mut cx).is_pending());
        drop(inside);
        assert!(second.as_mut().poll(&mut cx).is_ready());

        // One who gives up lets the others in.
        drop(second);
        let mut alone = Box::pin(gate.enter_alone());
        let third = pin!(gate.enter());
        assert!(third.poll(&mut cx).is_ready());

        drop(alone.as_mut().poll(&mut cx));
        drop(alone);
        assert!(pin!(gate.enter()).poll(&mut cx).is_ready());
    }

    #[test]
    fn results_are_reported_in_the_order_of_the_items() {
        // Later items are done earlier.
        let work = |i: u32| {
            let mut left = 10 - i;
            poll_fn(move |cx| {
                cx.waker().wake_by_ref();
                left -= 1;
                if left == 0 { Poll::Ready(Ok(i)) } else { Poll::Pending }
            })
        };

        let mut reported = Vec::new();
        let tell = |i| {
            reported.push(i);
            if i == 7 { Err(Errno::EIO) } else { Ok(()) }
        };
        let mut all = Box::pin(in_order(3, 0..9, work, tell));

        let mut cx = Context::from_waker(Waker::noop());
        let result = loop {
            if let Poll::Ready(r) = all.as_mut().poll(&mut cx) {
                break r;
            }
        };

        drop(all);
        assert_eq!((result, reported), (Err(Errno::EIO), (0..8).collect()));
    }

    #[test]
    fn no_more_than_the_limit_run_and_an_error_ends_it() {
        let running = Cell::new(0);
        let most = Cell::new(0);
        let begun = Cell::new(0);
        let work = |i: i32| {
            let running = &running;
            let most = &most;
            let begun = &begun;
            let mut polled = 0;
            poll_fn(move |cx| {
                if polled == 0 {
                    running.set(running.get() + 1);
                    begun.set(begun.get() + 1);
                    most.set(most.get().max(running.get()));
                }

                polled += 1;
                if polled < 3 {
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                running.set(running.get() - 1);
                Poll::Ready(if i == 5 { Err(Errno::EIO) } else { Ok(()) })
            })
        };

        let drive = |f: &mut Boxed<'_, Result<(), Errno>>| {
            let mut cx = Context::from_waker(Waker::noop());
            loop {
                if let Poll::Ready(r) = f.as_mut().poll(&mut cx) {
                    return r;
                }
            }
        };
        assert_eq!(drive(&mut (Box::pin(each(3, 0..5, work)) as Boxed<'_, _>)), Ok(()));
        assert_eq!((most.get(), begun.get()), (3, 5));
        assert_eq!(drive(&mut (Box::pin(each(2, 0..100, work)) as Boxed<'_, _>)), Err(Errno::EIO));
        assert!(begun.get() < 5 + 10);
    }
}
