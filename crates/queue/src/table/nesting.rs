//! Keeps a new table out of the folder of another table, whose VACUUM would take the new table's
//! files for its own garbage.

use futures::StreamExt;
use futures::future::join_all;
use object_store::path::Path;

use crate::error::CoreError;
use crate::log::lake::Lake;

/// Fails if a folder above `lake` has a Delta log. A folder that can't be listed counts as having
/// none, since credentials often cover only the table itself.
pub(crate) async fn refuse_inside_table(lake: &Lake) -> Result<(), CoreError> {
    let segments: Vec<_> = lake.prefix().path().parts().collect();
    let mut folders = Vec::new();
    for depth in 0..segments.len() {
        folders.push(Path::from_iter(segments[..depth].iter().cloned()));
    }

    let have_logs = join_all(folders.iter().map(|folder| has_log(lake, folder))).await;
    for (folder, has_log) in folders.iter().zip(have_logs) {
        if has_log {
            return Err(CoreError::InsideTable {
                place: lake.describe(),
                outer: lake.describe_key(folder),
            });
        }
    }
    Ok(())
}

async fn has_log(lake: &Lake, folder: &Path) -> bool {
    let log = folder.clone().join("_delta_log");
    let mut listing = lake.store().objects().list(Some(&log));
    // Some clients leave an empty object that stands for the folder itself.
    while let Some(Ok(object)) = listing.next().await {
        if object.size > 0 {
            return true;
        }
    }
    false
}
