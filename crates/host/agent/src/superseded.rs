//! [`SupersededClouds`]: the incarnations of the cloud that this host obeys no more.

use crate::state_file::StateFile;
use host_state::incarnation::Incarnation;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Their ids, and the file that keeps them: one id in each line, in hexadecimal.
#[derive(Debug)]
pub struct SupersededClouds {
    ids: BTreeSet<u64>,
    file: StateFile,
}

impl SupersededClouds {
    pub fn load(file: PathBuf) -> SupersededClouds {
        let file = StateFile::load(file);
        let ids = file.text().lines().filter_map(|id| u64::from_str_radix(id.trim(), 16).ok()).collect();
        SupersededClouds { ids, file }
    }

    /// True if a successor of this incarnation has been heard.
    pub fn contains(&self, incarnation: &Incarnation) -> bool {
        self.ids.contains(&incarnation.id)
    }

    /// Notes whom this incarnation has superseded.
    pub fn learn(&mut self, incarnation: &Incarnation) {
        if !incarnation.former.is_subset(&self.ids) {
            self.ids.extend(&incarnation.former);
            tracing::info!("the cloud was restored or recovered; its former members are not obeyed any more");
        }

        let text: String = self.ids.iter().map(|id| format!("{id:x}\n")).collect();
        self.file.save(&text);
    }
}
