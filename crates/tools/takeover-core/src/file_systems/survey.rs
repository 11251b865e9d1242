//! A trial of the translation on a running file system, which writes nothing.

use super::logs::LogReader;
use super::translation::{MetadataRules, Translation};
use crate::objects::{CopyError, Reader, Rules, Scope};
use futures_util::stream::{self, StreamExt};
use rados_core::op::Listed;
use rados_core::{Cursor, Pool, Rados};

/// The search ends when it has found so many.
const OBSTACLES_MAX: usize = 10;
const OBJECTS_PER_PAGE: u64 = 1024;
const READ_AT_ONCE: usize = 32;

/// Sentences about what in a metadata pool cannot come. `step` is called for each object.
pub async fn find_obstacles<R: Rados>(
    pool: &Pool<R>,
    translation: &Translation,
    step: &dyn Fn(),
) -> Result<Vec<String>, CopyError> {
    let mut obstacles = Vec::new();
    let note = |obstacles: &mut Vec<String>, result| match result {
        Err(refusal @ CopyError::Refused { .. }) => {
            obstacles.push(format!("In the metadata pool, {refusal}"));
            Ok(())
        }
        // The MDS has removed it meanwhile.
        Err(e) if e.is_absence_in(pool.id) => Ok(()),
        result => result,
    };
    note(&mut obstacles, try_journal(pool, translation).await)?;

    let rules = MetadataRules(translation);
    let mut cursor = Cursor::BEGIN;
    while !cursor.is_end() && obstacles.len() < OBSTACLES_MAX {
        let page = pool.list(&mut cursor, OBJECTS_PER_PAGE).await;
        let page = page.map_err(|errno| CopyError::List { pool: pool.id, errno })?;

        let copied = page.iter().filter(|object| rules.scope(object) == Scope::Copied);
        let trials = stream::iter(copied).map(|object| try_object(pool, object, &rules));
        let mut trials = trials.buffer_unordered(READ_AT_ONCE);
        while let Some(result) = trials.next().await {
            step();
            note(&mut obstacles, result)?;
        }
    }

    obstacles.truncate(OBSTACLES_MAX);
    Ok(obstacles)
}

async fn try_journal<R: Rados>(pool: &Pool<R>, translation: &Translation) -> Result<(), CopyError> {
    let mut journal = LogReader::journal(pool).await?;
    while let Some(entry) = journal.next().await? {
        translation.event(entry).map_err(|why| journal.refused(why))?;
    }
    Ok(())
}

async fn try_object<R: Rados>(pool: &Pool<R>, object: &Listed, rules: &dyn Rules) -> Result<(), CopyError> {
    let reader = Reader::open(pool, object, Some(rules)).await?;
    let mut cursor = reader.omap_cursor();
    while reader.omap_page(&mut cursor).await?.is_some() {}
    Ok(())
}
