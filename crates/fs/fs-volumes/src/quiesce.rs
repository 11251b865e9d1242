//! `fs quiesce`: the MDS's command `quiesce db`, with subvolumes in place of paths.

use crate::failure::{FsResult, Result, fail};
use crate::names::SubvolumeId;
use crate::subvolume::allowing;
use crate::volume::Volume;
use command::{Answer, CommandRequest, Output};
use fs_client::Mount;
use serde_json::Value;
use types::Errno;

/// The arguments that the manager has used up.
const OWN_ARGUMENTS: [&str; 6] = ["vol_name", "members", "group_name", "leader", "with_leader", "target"];

/// `SUBVOLUME` or `GROUP/SUBVOLUME`.
fn parse_member(member: &str, default_group: Option<String>) -> Result<SubvolumeId> {
    match member.trim_matches('/').split('/').collect::<Vec<_>>()[..] {
        [name] => SubvolumeId::new(default_group, name.to_owned()),
        [group, name] => SubvolumeId::new(Some(group.to_owned()), name.to_owned()),
        _ => fail(
            Errno::EINVAL,
            "The `<group>/<subvol>` member syntax is accepted with no more than one group",
        ),
    }
}

impl<M: Mount> Volume<M> {
    pub(crate) async fn quiesce(&self, request: &CommandRequest) -> Answer {
        let mut roots = Vec::new();
        for member in request.list("members") {
            // Without the lock: its holder may be waiting for the end of this very set.
            let id = parse_member(&member, request.str("group_name"))?;
            let subvolume = allowing(self.read(&id).await?, &id, "getpath")?;
            roots.push(subvolume.path().to_owned());
        }

        let mut command = request.map.clone();
        command.retain(|name, _| !OWN_ARGUMENTS.contains(&name.as_str()));
        command.insert("prefix".into(), "quiesce db".into());
        command.insert("roots".into(), roots.into());

        let reply = self.fs.tell_once(Value::Object(command).to_string()).await;
        match reply.allow(Errno::ECANCELED).during("quiesce db")? {
            Some(reply) => Ok(Output { ret: reply.r, outs: reply.rs, data: reply.data.to_vec() }),
            None => fail(Errno::ECANCELED, "the MDS is gone, and its quiesce sets with it"),
        }
    }
}
