//! Pages of lists. Barbican's go by an offset, and tell the length of the whole.

use crate::entity::id_in;
use cloud_api::secret::{Pages, Window};
use cloud_state::Ctx;
use http_core::Fault;

const DEFAULT_LIMIT: usize = 10;
const LIMIT_MAX: usize = 100;

/// This request for another page. It keeps its filters.
fn link(ctx: &Ctx<'_>, limit: usize, offset: usize) -> String {
    let is_filter = |pair: &&str| !matches!(pair.split('=').next(), Some("" | "limit" | "offset" | "marker"));
    let filters: String =
        ctx.request.query.split('&').filter(is_filter).flat_map(|pair| ["&", pair]).collect();
    let path = ctx.request.path.trim_end_matches('/');
    format!("{}{path}?limit={limit}&offset={offset}{filters}", ctx.request.host)
}

/// The items that a query wants. `id` names an item as a marker.
pub fn cut<T>(
    ctx: &Ctx<'_>,
    window: &Window,
    all: Vec<T>,
    id: fn(&T) -> &str,
) -> Result<(Vec<T>, Pages), Fault> {
    let limit = window.limit.map_or(DEFAULT_LIMIT, |limit| limit as usize).clamp(1, LIMIT_MAX);
    let offset = match window.marker.as_deref().map(id_in) {
        None => window.offset.map_or(0, |offset| offset as usize),
        Some(marker) => {
            let position = all.iter().position(|item| id(item) == marker);
            1 + position.ok_or_else(|| Fault::bad_request("The marker is not in the list."))?
        }
    };

    let pages = Pages {
        total: all.len() as u64,
        next: (offset + limit < all.len()).then(|| link(ctx, limit, offset + limit)),
        previous: (offset > 0).then(|| link(ctx, limit, offset.saturating_sub(limit))),
    };
    Ok((all.into_iter().skip(offset).take(limit).collect(), pages))
}
