//! [`Peers`]: this member's sessions with the others. They follow the members' records.
//!
//! Members speak Ceph's protocol in its encrypted mode. Both sides prove a key that is derived from the
//! cloud's secret. A cloud that has never had a second member does not listen for any.

use crate::folder::MemberFile;
use anyhow::Context;
use cephx::{CryptoKey, KeyType};
use cloud_core::Cloud;
use cloud_core::members::{self, Member, Secrets};
use net::{Messenger, MessengerConfig, Policy};
use raft_group::{MemberKey, MembersOnly, RaftGroup};
use runtime::System;
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use types::{AddrType, AddrVec, EntityAddr, EntityName, EntityType, Utime};

/// The messenger, and whom it dials.
pub struct Peers {
    dir: PathBuf,
    raft_group: Rc<RaftGroup<Cloud>>,
    messenger: Messenger,
    key: MemberKey,
    bound: Cell<Option<SocketAddr>>,
    known: RefCell<MemberFile>,
}

fn addrs(at: SocketAddr) -> AddrVec {
    AddrVec(vec![EntityAddr::new(AddrType::Msgr2, at, 0)])
}

fn key_of(secret: &[u8; 32]) -> anyhow::Result<CryptoKey> {
    Ok(CryptoKey::from_secret(KeyType::Aes256k, Utime::ZERO, &members::key(secret))?)
}

impl Peers {
    /// Listens and dials as the folder's file says.
    pub fn start(
        dir: PathBuf,
        file: MemberFile,
        secrets: &Secrets,
        raft_group: Rc<RaftGroup<Cloud>>,
    ) -> anyhow::Result<Peers> {
        let key = MemberKey::new(key_of(secrets.current())?, Rc::new(System));
        let dispatcher = MembersOnly { raft_group: raft_group.clone(), key: key.clone() };
        let messenger = Messenger::new(MessengerConfig::new(EntityName::mon(0), 0), Rc::new(dispatcher));
        messenger.set_policy(EntityType::MON, Policy::stateless_registered_server());
        raft_group.set_messenger(messenger.clone());

        let members = file.members.clone();
        let peers =
            Peers { dir, raft_group, messenger, key, bound: Cell::new(None), known: RefCell::new(file) };
        peers.use_secrets(secrets)?;
        peers.follow(&members)?;
        Ok(peers)
    }

    /// New sessions prove these.
    pub fn use_secrets(&self, secrets: &Secrets) -> anyhow::Result<()> {
        let others = secrets.accepted().iter().filter(|secret| *secret != secrets.current());
        self.key.replace(key_of(secrets.current())?, others.map(key_of).collect::<Result<_, _>>()?);
        Ok(())
    }

    /// Listens for other members at this address, unless it does so already.
    pub fn listen(&self, at: SocketAddr) -> anyhow::Result<()> {
        if self.bound.get() != Some(at) {
            let bound = self.messenger.bind(&addrs(at).0);
            self.raft_group.set_addrs(bound.with_context(|| format!("cannot listen for members at {at}"))?);
            self.bound.set(Some(at));
        }
        Ok(())
    }

    /// These are the members now. A member that has not received its own record yet keeps to its file.
    pub fn follow(&self, members: &[Member]) -> anyhow::Result<()> {
        let before = self.known.borrow().clone();
        let file = MemberFile { name: before.name.clone(), members: members.to_vec() };
        let Some(own) = file.own() else { return Ok(()) };
        self.listen(own.peer)?;

        let names = before.members.iter().map(|m| m.name.clone());
        let gone: Vec<String> = names.filter(|name| members.iter().all(|m| m.name != *name)).collect();
        self.raft_group
            .change_members(members.iter().map(|m| (m.name.clone(), addrs(m.peer))).collect(), &gone);
        if file != before {
            file.save(&self.dir)?;
            self.known.replace(file);
        }

        Ok(())
    }
}
