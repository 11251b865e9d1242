//! A queue as a whole: which of its segments have messages, and which has room.
//!
//! Segments are made in order, and stay until their topic is deleted. So the first absent one ends the queue.

use super::event::Message;
use super::queue::{FIRST_SEGMENT, QueueHead, QueueState};
use super::settings::Topic;
use super::state::Survey;
use crate::error::Result;
use crate::store::Store;
use cls::s3::Counters;
use levels::{Level, StorageLevel};
use std::collections::BTreeSet;

/// A survey serves for so many seconds.
const SURVEY_TTL: u64 = 5;
const SURVEYS_MAX: usize = 10_000;

/// What a queue holds.
#[derive(Clone, Debug, Default)]
pub struct QueueStats {
    pub messages: u64,
    pub bytes: u64,
    /// So many messages wait that the operator should know.
    pub is_backlogged: bool,
    /// Changes that would add to it are refused.
    pub is_full: bool,
    pub state: QueueState,
}

impl Store {
    async fn read_segments(&self, topic: u64) -> Result<Vec<QueueHead>> {
        let mut segments = Vec::new();
        while let Some(head) = self.read_segment(topic, segments.len() as u32, 1).await? {
            segments.push(head);
        }
        Ok(segments)
    }

    fn fills_segment(&self, messages: u64, bytes: u64) -> bool {
        messages >= self.tuning.segment_messages || bytes >= self.tuning.segment_bytes
    }

    /// The first segment that is not full. It may have to be made.
    async fn segment_with_room(&self, segments: &[QueueHead]) -> Result<Option<u32>> {
        let has_room = |head: &QueueHead| !self.fills_segment(head.counters.objects, head.counters.bytes);
        if let Some(segment) = segments.iter().position(has_room) {
            return Ok(Some(segment as u32));
        }

        let next = segments.len() as u32;
        if next >= self.tuning.queue_segments {
            return Ok(None);
        }

        // A gateway of release 0.6 delivers only the first segment.
        if next == FIRST_SEGMENT + 1 && self.io.storage_level().await? < StorageLevel::V6.number() {
            return Ok(None);
        }
        Ok(Some(next))
    }

    /// A recent survey of a queue.
    pub(super) async fn survey(&self, topic: u64) -> Result<Survey> {
        let now = self.seconds();
        if let Some(survey) = self.notifier.surveys.borrow_mut().get_mut(&topic) {
            if survey.taken.abs_diff(now) < SURVEY_TTL {
                return Ok(survey.clone());
            }
            // Other requests go by the old one until this request has renewed it.
            survey.taken = now;
        }

        let segments = self.read_segments(topic).await?;
        let mut backlog = BTreeSet::new();
        for (segment, head) in (0..).zip(&segments).skip(1) {
            if head.counters.objects > 0 {
                backlog.insert(segment);
            }
        }
        let survey = Survey { taken: now, with_room: self.segment_with_room(&segments).await?, backlog };

        let mut surveys = self.notifier.surveys.borrow_mut();
        if surveys.len() >= SURVEYS_MAX {
            surveys.clear();
        }
        surveys.insert(topic, survey.clone());
        Ok(survey)
    }

    /// Updates the survey by a segment's counters, or drops it if the segment is full or they are unknown.
    /// Each new message brings them, so only concurrent changes pass the queue's bound.
    pub(super) fn note_counters(&self, topic: u64, segment: u32, counters: Option<&Counters>) {
        let mut surveys = self.notifier.surveys.borrow_mut();
        let Some(survey) = surveys.get_mut(&topic) else { return };

        match counters {
            Some(counters) if !self.fills_segment(counters.objects, counters.bytes) => {
                if counters.objects == 0 {
                    survey.backlog.remove(&segment);
                } else if segment != FIRST_SEGMENT {
                    survey.backlog.insert(segment);
                }
            }
            _ => _ = surveys.remove(&topic),
        }
    }

    pub async fn queue_stats(&self, topic: &Topic) -> Result<QueueStats> {
        let segments = self.read_segments(topic.id).await?;
        let messages: u64 = segments.iter().map(|head| head.counters.objects).sum();
        let bytes: u64 = segments.iter().map(|head| head.counters.bytes).sum();
        let is_full = self.segment_with_room(&segments).await?.is_none();
        let state = segments.into_iter().next().unwrap_or_default().state;

        // A tenth of a segment counts if the webhook fails. One that works may be in a burst, and gets half.
        let share = if state.last_error.is_empty() { 2 } else { 10 };
        let is_backlogged = self.fills_segment(messages * share, bytes * share);
        Ok(QueueStats { messages, bytes, is_backlogged, is_full, state })
    }

    /// The messages that are due first in the first segment that has any: at most `max`, and about a MiB.
    pub async fn queued_messages(&self, topic: &Topic, max: u32) -> Result<Vec<Message>> {
        let mut segment = FIRST_SEGMENT;
        while let Some(head) = self.read_segment(topic.id, segment, max).await? {
            if !head.messages.is_empty() {
                return Ok(head.messages.into_iter().map(|queued| queued.message).collect());
            }
            segment += 1;
        }
        Ok(Vec::new())
    }
}
