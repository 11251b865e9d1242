//! Messages for users: why a volume, snapshot or backup does not go on, or has failed.

use crate::common::{CountedPage, counted_page, links_of, lost};
use crate::filters::{Column, Filtered};
use crate::policy as rule;
use cloud_api::volume::messages::{self as api, MessageResponse};
use cloud_api::{NoContent, Success};
use cloud_state::list::{Candidates, Key, Listed};
use cloud_state::volume::{Backup, BackupsBy, Snapshot, SnapshotsBy, Volume, VolumesBy};
use cloud_state::{Ctx, Halt, State, Timestamp, ToChange};
use std::time::Duration;

const KEPT: Duration = Duration::from_secs(30 * 86_400);

/// The reason that a record holds. It has the record's id: there is one for each.
struct Message {
    id: String,
    project: String,
    resource_type: &'static str,
    event: String,
    text: String,
    created: Timestamp,
}

impl Message {
    fn view(&self, ctx: &Ctx<'_>) -> api::Message {
        api::Message {
            id: self.id.clone(),
            event_id: self.event.clone(),
            user_message: self.text.clone(),
            message_level: "ERROR".to_owned(),
            created_at: self.created.micros(),
            guaranteed_until: Timestamp::from(ctx.now + KEPT).micros(),
            request_id: String::new(),
            links: links_of(ctx, &self.project, "messages", &self.id),
            resource_type: self.resource_type.to_owned(),
            resource_uuid: self.id.clone(),
        }
    }
}

impl Listed for Message {
    const SORT_KEYS: &'static [&'static str] =
        &["id", "resource_uuid", "resource_type", "event_id", "created_at"];

    fn id(&self) -> &str {
        &self.id
    }

    fn sort_key(&self, name: &str) -> Key {
        match name {
            "resource_type" => self.resource_type.into(),
            "event_id" => self.event.as_str().into(),
            "created_at" => self.created.as_micros().into(),
            _ => self.id.as_str().into(),
        }
    }
}

impl Filtered for Message {
    fn column(key: &str) -> Option<Column<Message>> {
        let column: Column<Message> = match key {
            "id" | "resource_uuid" => Column::Keyword(|m| Some(&m.id)),
            "project_id" => Column::Keyword(|m| Some(&m.project)),
            "resource_type" => Column::Keyword(|m| Some(m.resource_type)),
            "event_id" => Column::Keyword(|m| Some(&m.event)),
            "message_level" => Column::Keyword(|_| Some("ERROR")),
            "request_id" => Column::Keyword(|_| None),
            _ => return None,
        };
        Some(column)
    }
}

/// The messages that the caller may see.
fn visible(ctx: &Ctx<'_>, state: &State) -> Vec<Message> {
    let all = &state.volume;
    // With the number that Cinder gives to the action.
    let volumes =
        all.volumes.by(VolumesBy::Failed).map(|v| ("VOLUME", "001", &v.id, &v.project, v.since, &v.why));
    let snapshots = all
        .snapshots
        .by(SnapshotsBy::Failed)
        .map(|s| ("VOLUME_SNAPSHOT", "009", &s.id, &s.project, s.since, &s.why));

    let backups = all
        .backups
        .by(BackupsBy::Failed)
        .map(|b| ("VOLUME_BACKUP", "013", &b.id, &b.project, b.since, &b.why));
    let messages =
        volumes.chain(snapshots).chain(backups).map(|(resource_type, action, id, project, created, why)| {
            Message {
                id: id.clone(),
                project: project.clone(),
                resource_type,
                event: format!("VOLUME_{resource_type}_{action}_001"),
                text: why.clone().unwrap_or_default(),
                created,
            }
        });
    messages.filter(|m| ctx.caller().sees(&m.project)).collect()
}

/// `GET /v3/{project_id}/messages`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Messages>, Halt> {
    let messages = visible(ctx, state);
    let all = Candidates::Unordered(messages.iter().collect());
    let CountedPage { items, links, count } = counted_page(ctx, state, "Message", &all, |m| m.view(ctx))?;
    Ok(Success::new(api::Messages { messages: items, links, count }))
}

/// `GET /v3/{project_id}/messages/{message_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<MessageResponse>, Halt> {
    let id = ctx.param("message_id");
    let found = visible(ctx, state).into_iter().find(|m| m.id == id).ok_or_else(|| lost("Message", id))?;
    Ok(Success::new(MessageResponse { message: found.view(ctx) }))
}

/// `DELETE /v3/{project_id}/messages/{message_id}`: the resource forgets the reason.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    show(ctx, state)?;
    let id = ctx.param("message_id");
    let all = &mut state.volume;
    if let Some(v) = all.volumes.get(id) {
        all.save(Volume { why: None, ..v.to_change(ctx, rule::MESSAGE_DELETE)? });
    } else if let Some(s) = all.snapshots.get(id) {
        all.save(Snapshot { why: None, ..s.to_change(ctx, rule::MESSAGE_DELETE)? });
    } else if let Some(b) = all.backups.get(id) {
        all.save(Backup { why: None, ..b.to_change(ctx, rule::MESSAGE_DELETE)? });
    }

    Ok(NoContent::EMPTY)
}
