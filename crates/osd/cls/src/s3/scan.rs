//! Reads of a shard.

use super::records::{Detail, Found, Read, Reply, Row, Scan, decode, encode};
use super::shard::{Stored, layout};
use crate::{ClsContext, ClsError};
use bytes::Bytes;
use types::Errno;

/// A scan ends with the row that passes so many bytes.
const BYTES_MAX: usize = 1 << 20;
/// Or after so many jumps: each may have to wait for the device, and then the request runs anew.
const SEEKS_MAX: u32 = 128;
/// Gateways stay far below these two limits of a whole call. Any client of a pool can make one, though.
const SCANS_MAX: usize = 16;
const CALL_BYTES_MAX: usize = 256 << 20;
/// Rows that are fetched at once behind a jump, where the next one is likely near.
const PAGE_MIN: u64 = 8;

/// The key up to its suffix.
fn named(key: &[u8]) -> &[u8] {
    key.split_inclusive(|byte| *byte == 0).next().unwrap_or(key)
}

fn rolled_up(scan: &Scan, key: &Bytes) -> Option<Bytes> {
    let rest = named(key).get(scan.prefix.len()..).filter(|_| !scan.delimiter.is_empty())?;
    let at = rest.windows(scan.delimiter.len()).position(|window| *window == *scan.delimiter)?;
    Some(key.slice(..scan.prefix.len() + at + scan.delimiter.len()))
}

fn run(ctx: &mut dyn ClsContext, scan: &Scan, budget: &mut usize) -> Result<Found, Errno> {
    let mut rows = Vec::<(Bytes, Option<Row>)>::new();
    let mut after = scan.after.clone();
    let mut bytes = 0;

    let mut seeks = 0;
    let max = u64::from(scan.max);
    let mut page = if scan.delimiter.is_empty() { max } else { PAGE_MIN };
    loop {
        let limit = page.min(max.saturating_sub(rows.len() as u64)).max(1);
        let (pairs, has_more) = ctx.omap_get_vals(&after, &scan.prefix, limit)?;
        let is_last = !has_more || pairs.is_empty();
        let mut has_jumped = false;
        for (key, value) in pairs {
            if key <= after {
                continue;
            }

            let is_full = rows.len() as u64 >= max || bytes >= BYTES_MAX || seeks >= SEEKS_MAX;
            let goes_on =
                scan.ends_with_name && rows.last().is_some_and(|last| named(&last.0) == named(&key));
            if is_full && !goes_on {
                return Ok(Found { rows, is_cut: true });
            }

            let common = rolled_up(scan, &key);
            has_jumped = common.is_some();
            if let Some(common) = common {
                after = [&common[..], b"\xff"].concat().into();
                rows.push((common, None));
                continue;
            }

            let stored: Stored = decode(&value)?;
            let row = match scan.detail {
                Detail::Payloads => stored.with_payload(ctx)?,
                Detail::Holds if stored.row.holds_data => stored.with_payload(ctx)?,
                _ => Row { payload: Bytes::new(), ..stored.row },
            };

            let size = key.len() + row.value.len() + row.payload.len();
            (bytes, *budget) = (bytes + size, budget.checked_sub(size).ok_or(Errno::EOVERFLOW)?);
            after = key.clone();
            rows.push((key, Some(row)));
        }

        if is_last || (rows.len() as u64 >= max && !scan.ends_with_name) {
            return Ok(Found { rows, is_cut: !is_last });
        }
        seeks += u32::from(has_jumped);
        page = if has_jumped { PAGE_MIN } else { page.saturating_mul(4) };
    }
}

pub(super) fn read(ctx: &mut dyn ClsContext, input: &Bytes) -> Result<Bytes, ClsError> {
    let Read { position, scans } = decode(input)?;
    let layout = layout(ctx)?;
    if layout.is_retired || position >= layout.high {
        return Err(Errno::ESTALE.into());
    }
    if scans.len() > SCANS_MAX {
        return Err(Errno::E2BIG.into());
    }

    let mut budget = CALL_BYTES_MAX;
    let found = scans.iter().map(|scan| run(ctx, scan, &mut budget)).collect::<Result<_, _>>()?;
    Ok(encode(&Reply { generation: layout.generation, high: layout.high, next: layout.next, found }))
}
