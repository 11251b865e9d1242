//! `rbd lock …`

use super::call::Call;
use super::fail::{Done, Fail, Tried};
use super::image::named;
use super::print::{Fields, Form, Node, table};
use types::lock::kind;
use types::{EntityName, EntityType, Errno};

/// `rbd lock list`
pub async fn list(call: &Call) -> Done {
    let names = named(call)?;
    let form = Form::read(&call.args)?;
    call.with_image(&names, true, async |image| {
        let lock = image.lockers().await.tried("rbd: listing locks failed")?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let rows: Vec<[String; 3]> = lock
            .lockers
            .iter()
            .map(|(id, facts)| [id.entity.to_string(), text(&id.cookie), command::print::bare(&facts.addr)])
            .collect();

        let nodes = rows.iter().map(|[locker, id, address]| {
            Fields::new()
                .with("id", id.as_str())
                .with("locker", locker.as_str())
                .with("address", address.as_str())
        });

        form.show("locks", Node::array("lock", nodes), || {
            let Some(count) = Some(rows.len()).filter(|n| *n > 0) else { return String::new() };
            let is_shared = lock.kind == kind::SHARED;
            let (verb, s) = if count == 1 { ("is", "") } else { ("are", "s") };
            let how = if is_shared { "shared" } else { "exclusive" };
            let mut out = format!("There {verb} {count} {how} lock{s} on this image.\n");
            if is_shared {
                out.push_str(&format!("Lock tag: {}\n", text(&lock.tag)));
            }

            let mut t = table(&["Locker", "ID", "Address"], &[]);
            rows.iter().for_each(|r| t.row(r.clone()));
            out + &t.to_string()
        })
    })
    .await
}

/// `rbd lock add`
pub async fn add(call: &Call) -> Done {
    let names = named(call)?;
    let id = call.args.need(1, "lock id")?;
    let tag = call.args.text("shared").filter(|t| !t.is_empty());
    call.with_image(&names, false, async |image| {
        image.lock_by_hand(id, tag).await.map_err(|e| match e {
            Errno::EBUSY | Errno::EEXIST => {
                let tail = if tag.is_some() { " with a different tag" } else { "" };
                Fail::new(e, format!("rbd: lock is already held by someone else{tail}"))
            }
            e => Fail::at("rbd: taking lock failed", e),
        })
    })
    .await
}

/// `rbd lock remove`
pub async fn remove(call: &Call) -> Done {
    let names = named(call)?;
    let id = call.args.need(1, "lock id")?;
    let locker = call.args.need(2, "locker")?;
    let failed = "rbd: releasing lock failed";
    call.with_image(&names, false, async |image| {
        let number = locker.strip_prefix("client.").and_then(|n| n.parse().ok());
        let number = number.ok_or_else(|| Fail::at(failed, Errno::EINVAL))?;
        image.break_lock(EntityName::new(EntityType::CLIENT, number), id).await.tried(failed)
    })
    .await
}
