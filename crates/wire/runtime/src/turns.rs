//! [`Turns`]: work that is done one piece after the other, never one inside another.
//!
//! A shell gives its core events, and the core's answers cause more of them, often while the first is still
//! being handled. A core must not be entered again then: what comes waits, and the outermost caller does it
//! all, in order.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

pub struct Turns<W> {
    waiting: RefCell<VecDeque<W>>,
    busy: Cell<bool>,
}

impl<W> Default for Turns<W> {
    fn default() -> Self {
        Turns { waiting: RefCell::default(), busy: Cell::new(false) }
    }
}

impl<W> Turns<W> {
    /// Adds `work`. True for a caller who now has to do all that waits: [`Turns::next`], until it has none.
    /// False while somebody further out does that.
    #[must_use]
    pub fn enter(&self, work: W) -> bool {
        self.add(work);
        !self.busy.replace(true)
    }

    /// As [`Turns::enter`], but a caller whose turn it is keeps its work, and does that first. False means
    /// that it has to [`Turns::add`] the work.
    #[must_use]
    pub fn begin(&self) -> bool {
        !self.busy.replace(true)
    }

    /// Adds `work` that whoever is at work will do.
    pub fn add(&self, work: W) {
        self.waiting.borrow_mut().push_back(work);
    }

    /// The oldest work. When there is none, the caller's duty has ended.
    pub fn next(&self) -> Option<W> {
        let next = self.waiting.borrow_mut().pop_front();
        self.busy.set(next.is_some());
        next
    }

    /// True when nothing waits and nobody is at work.
    pub fn is_idle(&self) -> bool {
        !self.busy.get() && self.waiting.borrow().is_empty()
    }

    /// Takes the newest work out of its turn, if it is like that.
    pub fn take_newest(&self, is: impl FnOnce(&W) -> bool) -> Option<W> {
        let mut waiting = self.waiting.borrow_mut();
        if waiting.back().is_some_and(is) { waiting.pop_back() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Work `n` causes `n - 1`, at most twice.
    fn work(turns: &Turns<u32>, done: &RefCell<Vec<u32>>, n: u32) {
        if !turns.enter(n) {
            return;
        }

        while let Some(n) = turns.next() {
            let before = done.borrow().len();
            for _ in 0..2.min(n) {
                work(turns, done, n - 1);
            }
            assert_eq!(done.borrow().len(), before, "nothing was done inside");
            done.borrow_mut().push(n);
        }
    }

    #[test]
    fn work_that_work_causes_is_done_behind_it_and_in_order() {
        let turns = Turns::default();
        let done = RefCell::default();
        work(&turns, &done, 2);
        assert_eq!(*done.borrow(), [2, 1, 1, 0, 0]);

        work(&turns, &done, 0);
        assert_eq!(done.borrow().len(), 6, "a caller who comes later is at work again");
        assert!(turns.is_idle());
    }

    #[test]
    fn only_the_newest_work_can_be_taken_out_of_its_turn() {
        let turns = Turns::default();
        turns.add(1);
        turns.add(2);
        assert!(!turns.is_idle());
        assert_eq!(turns.take_newest(|n| *n == 1), None);
        assert_eq!(turns.take_newest(|n| *n == 2), Some(2));
        assert_eq!((turns.next(), turns.next()), (Some(1), None));
    }
}
