//! A new volume's scheduler hints, as for Cinder's `SameBackendFilter` and `DifferentBackendFilter`.

use crate::common::{invalid, whole};
use crate::find;
use cloud_state::storage::Backend;
use cloud_state::{Ctx, State};
use http_core::{Fault, Fields};
use serde_json::Value;
use std::collections::BTreeSet;

const KEY: &str = "OS-SCH-HNT:scheduler_hints";
const SAME: &str = "same_host";
const DIFFERENT: &str = "different_host";

/// The backends of the volumes that the hints name. `None` stands for a volume that has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Affinity {
    same: BTreeSet<Option<String>>,
    different: BTreeSet<Option<String>>,
}

impl Affinity {
    /// The hints stand beside the volume in a request's body. Older clients put them inside it.
    pub(crate) fn of_request(ctx: &Ctx<'_>, state: &State) -> Result<Affinity, Fault> {
        let body = whole(ctx)?;
        let volume = Fields(&body).need_object("volume")?;
        let beside = Fields(&body).object(KEY)?;
        let inside = volume.object(KEY)?.or(volume.object("scheduler_hints")?);
        let Some(hints) = beside.or(inside) else { return Ok(Affinity::default()) };

        // An empty hint asks for nothing.
        let others = hints.unknown_fields(&[SAME, DIFFERENT]);
        if let Some((name, _)) = others.iter().find(|(_, value)| !value.is_null() && *value != "") {
            return Err(Fault::absent(&format!("the scheduler hint '{name}' for volumes")));
        }

        let same = backends(ctx, state, hints, SAME)?;
        let different = backends(ctx, state, hints, DIFFERENT)?;
        Ok(Affinity { same, different })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.same.is_empty() && self.different.is_empty()
    }

    pub(crate) fn allows(&self, backend: &Backend) -> bool {
        let is_among =
            |names: &BTreeSet<Option<String>>| names.iter().flatten().any(|name| *name == backend.name);
        (self.same.is_empty() || is_among(&self.same)) && !is_among(&self.different)
    }
}

/// A hint is a volume's id, or a list of them.
fn backends(
    ctx: &Ctx<'_>,
    state: &State,
    hints: Fields<'_>,
    hint: &str,
) -> Result<BTreeSet<Option<String>>, Fault> {
    let ids = match hints.get(hint) {
        Some(Value::Array(ids)) => ids.as_slice(),
        Some(id) => std::slice::from_ref(id),
        None => &[],
    };

    let backend = |id: &Value| {
        let id = id.as_str().ok_or_else(|| invalid(format!("{hint} takes the ids of volumes")))?;
        Ok(find::volume(ctx, state, id)?.placement.backend.clone())
    };
    ids.iter().map(backend).collect()
}
