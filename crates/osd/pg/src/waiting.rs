//! Clients' operations that wait at the primary: for the device, shards, the source of a copy, recovery or
//! space. Each object has one queue, and an operation that goes on runs again from its start.
//!
//! Invariants:
//! - The operations of an object run in their order of arrival. Only a plain read passes others, and only
//!   plain reads that wait for the device. The read of another primary's copy-from goes first. A deletion
//!   passes what other clients have queued for recovery or for space, since it may free what these lack.
//! - An operation is dropped only together with the later writes of its client, which resends them in order.
//! - A run that ends in waiting has changed nothing.
//! - Each run checks the lease, the blocklist and the log of answered requests anew.

use crate::api::{ClientOp, PgCtx, SessionId};
use crate::pg::Pg;
use crate::wait_state::{Request, Wait, passing_deletion};
use objstore::Fetch;
use osd_ops::CopyResult;
use std::collections::VecDeque;
use std::sync::Arc;
use types::host_identity::is_fenced;
use types::{EntityType, Errno, HObject};

/// So many operations of a queue start their reads before their turn.
const PREFETCH_OPS: usize = 64;

impl Pg {
    /// Runs an operation, or queues it. The caller has made sure that clients may be answered.
    pub(crate) fn do_op(&mut self, ctx: &mut PgCtx<'_>, op: Arc<ClientOp>) {
        // The OSD has checked the blocklist, but the op may have waited for peering or for a lease since.
        if self.is_blocklisted(&op) {
            return self.refuse(ctx, &op, Errno::ESHUTDOWN);
        }
        let class = match self.engine.classify(&op) {
            Ok(class) => class,
            Err(errno) => return self.refuse(ctx, &op, errno),
        };

        let mut request = Request {
            op,
            class,
            fetch: Fetch::new(self.coll),
            gather: None,
            copies: Vec::new(),
            wait: Wait::Turn { prefetched: false },
        };
        let head = request.head();

        // Two objects that are copied to each other would wait forever if the copies' reads took their turn.
        let runs_now = class.copy_source || self.may_pass_queue(&head, &request);
        if runs_now {
            let must_wait = self.step(ctx, &head, &mut request);
            if !must_wait {
                if class.frees_space {
                    // The deleted object may need no recovery any more.
                    self.object_ready(ctx, &head);
                }
                return;
            }
        }

        let mut queue = self.primary.waiting.0.remove(&head).unwrap_or_default();
        if class.copy_source {
            queue.push_front(request);
        } else {
            queue.push_back(request);
        }
        self.park(ctx, &head, queue);
    }

    /// True if nothing waits for the object, or only requests that this one may pass.
    fn may_pass_queue(&self, head: &HObject, request: &Request) -> bool {
        let Some(queue) = self.primary.waiting.0.get(head) else { return true };

        queue.iter().all(|ahead| {
            request.may_pass(ahead) || (planted!(self.cfg, OvertakeFetch) && ahead.wait == Wait::Device)
        })
    }

    fn is_blocklisted(&self, op: &ClientOp) -> bool {
        let client = op.reqid.name;
        client.kind != EntityType::OSD && is_fenced(client, &op.addr, |addr| self.map.is_blocklisted(addr))
    }

    /// Runs a request whose turn it is. True when it waits.
    fn step(&mut self, ctx: &mut PgCtx<'_>, head: &HObject, request: &mut Request) -> bool {
        // While what it has asked for is on its way, another run would be in vain.
        let wait = if request.wait == Wait::CopySource {
            Some(Wait::CopySource)
        } else if request.is_reading() {
            Some(Wait::Device)
        } else {
            self.run(ctx, head, request)
        };
        let Some(wait) = wait else { return false };

        if wait != Wait::Device {
            // This wait may be long, and what was fetched takes memory.
            request.fetch = Fetch::new(self.coll);
            request.gather = None;
        }
        request.wait = wait;
        true
    }

    /// Puts a queue back, and starts what its first operation waits for.
    fn park(&mut self, ctx: &mut PgCtx<'_>, head: &HObject, mut queue: VecDeque<Request>) {
        if let Some(index) = passing_deletion(&queue)
            && let Some(deletion) = queue.remove(index)
        {
            queue.push_front(deletion);
            self.primary.waiting.0.insert(head.clone(), queue);
            return self.advance(ctx, head);
        }

        let Some(first) = queue.front() else { return };
        let wait = first.wait;

        // A dry run starts the reads of those behind it, so they do not wait for the device one by one.
        if wait == Wait::Device {
            for request in queue.iter_mut().take(PREFETCH_OPS) {
                if request.needs_prefetch() {
                    let prefetched = self.evaluate(ctx, request).is_some();
                    request.wait = Wait::Turn { prefetched };
                }
            }
        }
        self.primary.waiting.0.insert(head.clone(), queue);

        // Recovery may come back to this queue at once, so it starts last.
        if wait == Wait::Recovery && self.primary.urgent.insert(head.clone()) {
            self.kick_recovery(ctx);
        }
    }

    /// Runs the waiting operations of an object, as far as they can go.
    fn advance(&mut self, ctx: &mut PgCtx<'_>, head: &HObject) {
        if !self.primary.waiting.0.contains_key(head) {
            return;
        }
        // The read lease may have ended during the wait.
        if !self.may_answer(ctx) {
            return self.run_with_lease(head);
        }

        let mut queue = self.primary.waiting.0.remove(head).unwrap_or_default();

        // Those before `index` go on waiting. If the last of them may be passed, all may.
        let mut index = 0;
        while index < queue.len() {
            if index > 0 && !queue[index].may_pass(&queue[index - 1]) {
                break;
            }

            let op = &queue[index].op;
            if self.is_blocklisted(op) {
                self.refuse(ctx, op, Errno::ESHUTDOWN);
            } else if self.step(ctx, head, &mut queue[index]) {
                index += 1;
                continue;
            }

            let finished = queue.remove(index);
            if finished.is_some_and(|request| request.class.frees_space) {
                self.end_urgency(head);
            }
        }

        self.park(ctx, head, queue);
    }

    /// Reads of the device have ended. The queues that waited for them go on.
    pub(crate) fn resume_fetched_ops(&mut self, ctx: &mut PgCtx<'_>) {
        let mut ready = Vec::new();
        for (head, queue) in &self.primary.waiting.0 {
            if queue[0].wait != Wait::Device {
                continue;
            }

            let can_progress = queue.iter().enumerate().any(|(index, request)| {
                let has_its_data = request.wait == Wait::Device && !request.is_reading();
                has_its_data || (index < PREFETCH_OPS && request.needs_prefetch())
            });
            if can_progress {
                ready.push(head.clone());
            }
        }

        for head in ready {
            self.advance(ctx, &head);
        }
    }

    /// The contents that an operation waited for are here. Without any, its client is gone.
    pub(crate) fn copied(&mut self, ctx: &mut PgCtx<'_>, op: Arc<ClientOp>, results: Vec<CopyResult>) {
        // The session's reset has passed this op by, if the op was in flight then and runs again since.
        if results.is_empty() {
            return self.drop_waiting_ops(ctx, op.session);
        }

        let head = op.oid.head();
        let Some(queue) = self.primary.waiting.0.get_mut(&head) else { return };
        let Some(at) = queue.iter().position(|r| r.wait == Wait::CopySource && Arc::ptr_eq(&r.op, &op))
        else {
            return; // of an older interval
        };

        queue[at].copies = results;
        queue[at].wait = Wait::Turn { prefetched: false };
        self.advance(ctx, &head);
    }

    /// Drops all that a session has queued, since its client resends all of it. A write that stayed behind a
    /// dropped copy-from would be logged first, and the resent copy would overwrite it.
    pub(crate) fn drop_waiting_ops(&mut self, ctx: &mut PgCtx<'_>, session: SessionId) {
        self.waiting_for_active.retain(|op| op.session != session);

        let mut shortened = Vec::new();
        self.primary.waiting.0.retain(|head, queue| {
            let len_before = queue.len();
            queue.retain(|request| request.op.session != session);
            if queue.len() < len_before {
                shortened.push(head.clone());
            }
            !queue.is_empty()
        });

        for head in shortened {
            self.advance(ctx, &head);
        }
    }

    /// An object became whole here or everywhere, or there is space or a lease: its operations go on.
    pub(crate) fn object_ready(&mut self, ctx: &mut PgCtx<'_>, head: &HObject) {
        self.end_urgency(head);
        self.advance(ctx, head);
    }

    /// An object that was recovered or deleted is no longer ahead of others in recovery.
    fn end_urgency(&mut self, head: &HObject) {
        if !self.missing.contains_family(head) && !self.is_degraded(head) {
            self.primary.urgent.remove(head);
        }
    }
}
