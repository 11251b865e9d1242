//! The connection, and facts about the cluster.

use crate::ffi::{Given, Handle, Out, OutBuffer, Text, answer};
use crate::rados::Client;
use rados::{Errno, Rados, monitors};
use serde_json::json;
use std::ffi::c_int;
use types::EntityAddr;

#[unsafe(no_mangle)]
extern "C" fn rados_connect(client: Handle<Client>) -> c_int {
    answer(|| {
        let client = client.share()?;
        client.connect()?;
        client.report_service();
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_shutdown(client: Handle<Client>) {
    answer(|| {
        if let Some(client) = client.close() {
            client.shutdown();
        }
        Ok(())
    });
}

#[unsafe(no_mangle)]
extern "C" fn rados_get_instance_id(client: Handle<Client>) -> u64 {
    answer(|| Ok(client.get()?.cluster()?.global_id()))
}

#[unsafe(no_mangle)]
extern "C" fn rados_cluster_fsid(client: Handle<Client>, to: OutBuffer, size: usize) -> c_int {
    answer(|| {
        let fsid = client.get()?.cluster()?.map().fsid.to_string();
        to.fill_text(size, fsid.as_bytes())?;
        Ok(fsid.len() as c_int)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_wait_for_latest_osdmap(client: Handle<Client>) -> c_int {
    answer(|| client.get()?.newest_map().map(|()| 0))
}

/// `rados_cluster_stat_t`.
#[repr(C)]
struct Stat {
    kb: u64,
    kb_used: u64,
    kb_avail: u64,
    num_objects: u64,
}

#[unsafe(no_mangle)]
extern "C" fn rados_cluster_stat(client: Handle<Client>, to: Out<Stat>) -> c_int {
    answer(|| {
        let s = client.get()?.call_monitors(|local| async move { monitors::statfs(&local, None).await })?;
        let kb = s.kb;
        let kb_used = s.kb_used;
        let kb_avail = s.kb_avail;
        let num_objects = s.num_objects;
        to.needed()?.set(Stat { kb, kb_used, kb_avail, num_objects });
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_get_min_compatible_osd(client: Handle<Client>, release: Out<i8>) -> c_int {
    answer(|| {
        release.set(client.get()?.cluster()?.map().require_osd_release as i8);
        Ok(0)
    })
}

/// An address without its protocol, as stock writes those of clients.
pub fn client_addr(of: &EntityAddr) -> String {
    of.sock.map_or_else(|| "-".to_owned(), |sock| format!("{sock}/{}", of.nonce))
}

#[unsafe(no_mangle)]
extern "C" fn rados_getaddrs(client: Handle<Client>, to: Out<Given>) -> c_int {
    answer(|| {
        let addrs = client.get()?.cluster()?.addrs();
        let addr = addrs.0.first().ok_or(Errno::ENOTCONN)?;
        to.needed()?.set(Given::copy(format!("{}\0", client_addr(addr)).as_bytes()));
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_blocklist_add(client: Handle<Client>, address: Text, seconds: u32) -> c_int {
    answer(|| {
        let client = client.get()?;
        let mut command = json!({ "prefix": "osd blocklist", "blocklistop": "add", "addr": address.str()? });
        if seconds > 0 {
            command["expire"] = json!(f64::from(seconds));
        }
        client.command_and_map(command)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_blacklist_add(client: Handle<Client>, address: Text, seconds: u32) -> c_int {
    rados_blocklist_add(client, address, seconds)
}
