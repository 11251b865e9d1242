//! Calls about a server that Nova lacks: its hardware, its CDs, its history with names, and its clones.

use crate::call::escape;
use crate::{Api, Call};
use cloud_api::IdOf;
use cloud_api::compute::clones::NewClone;
use cloud_api::compute::hardware::Hardware;
use cloud_api::compute::history::HistoryEntry;
use cloud_api::compute::servers::Server;
use cloud_api::image::Image;
use http_core::Method;
use serde_json::json;

fn path(server: &IdOf<Server>, rest: &str) -> String {
    format!("/compute/servers/{}/{rest}", escape(server))
}

impl Api {
    /// A server's firmware, TPM, disks and CD drives.
    pub fn server_hardware(&self, server: &IdOf<Server>) -> Call<'_, Hardware> {
        self.prepare(Method::Get, &path(server, "hardware")).within("hardware").returning::<Hardware>()
    }

    /// What was done to a server and by whom, the newest first.
    pub fn named_history(&self, server: &IdOf<Server>) -> Call<'_, Vec<HistoryEntry>> {
        self.prepare(Method::Get, &path(server, "history")).within("history").returning::<Vec<HistoryEntry>>()
    }

    /// Gives a stopped server a further CD drive.
    pub fn add_cd_drive(&self, server: &IdOf<Server>, image: Option<&IdOf<Image>>) -> Call<'_, ()> {
        self.prepare(Method::Post, &path(server, "cds"))
            .body(json!({"cd": {"image_id": image.map(IdOf::as_str)}}))
            .returning_nothing()
    }

    /// Begins to put an image into a drive. Without one, its CD is ejected.
    pub fn change_cd(
        &self,
        server: &IdOf<Server>,
        device: &str,
        image: Option<&IdOf<Image>>,
    ) -> Call<'_, ()> {
        self.prepare(Method::Put, &path(server, &format!("cds/{}", escape(device))))
            .body(json!({"cd": {"image_id": image.map(IdOf::as_str)}}))
            .returning_nothing()
    }

    /// Begins to copy a server, and returns the id of the copy.
    pub fn clone_server(&self, server: &IdOf<Server>, new: &NewClone) -> Call<'_, IdOf<Server>> {
        let NewClone { name, start, exclude, without_networks, copy_tpm } = new;
        let fields = json!({
            "name": name, "start": start, "exclude": exclude, "without_networks": without_networks,
            "copy_tpm": copy_tpm,
        });

        let call = self.prepare(Method::Post, &path(server, "clone")).body(json!({"clone": fields}));
        call.within("server_id").returning::<IdOf<Server>>()
    }
}
