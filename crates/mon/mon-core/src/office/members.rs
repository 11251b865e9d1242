//! The members of the quorum: what they tell about themselves, who joins, and who leaves.

use crate::after::AfterCommit;
use crate::core::MonCore;
use crate::event::{LogLevel, MemberNews, MonEffect, MonEvent, UsedPending};
use std::time::Duration;
use types::bounds::says_too_much;
use types::logentry::LogPrio;
use types::{AddrVec, Errno};

/// How often it is logged that a monitor asks in vain to join.
const JOINER_TOLD: Duration = Duration::from_secs(60);

impl MonCore {
    pub(crate) fn ask_for_global_ids(&mut self) {
        let (name, life) = (self.view.cfg.name.clone(), self.ids.life());
        if self.leads() {
            return self.work.drafts(&self.view).auth.reserve_global_ids(&name, life);
        }
        self.tell_leader(MemberNews { name, wants_global_ids: Some(life), ..MemberNews::default() });
    }

    /// A login here used a pending key. Should this not reach a leader, the next login with it says it again;
    /// both keys are good until then.
    pub(crate) fn pending_key_used(&mut self, used: UsedPending) {
        let name = self.view.cfg.name.clone();
        self.take_news(MemberNews { name, used_pending: Some(used), ..MemberNews::default() });
    }

    /// A member said something about itself; our own news come this way too, and are kept to be told to each
    /// leader.
    pub(crate) fn take_news(&mut self, mut news: MemberNews) {
        if says_too_much(&news.metadata) {
            self.own_line(format!("the metadata of mon.{} is too large: it is not kept", news.name));
            news.metadata.clear();
        }
        let own = news.name == self.view.cfg.name;
        if own && !news.mgr_addrs.0.is_empty() {
            self.members.news.insert(news.name.clone(), about(&news));
            self.read_central();
        }
        let known = self.view.monmap().mons.contains_key(&news.name);
        if !self.leads() {
            if own {
                self.tell_leader(news);
            } else if known && !news.mgr_addrs.0.is_empty() {
                self.members.early_news.insert(news.name.clone(), news);
            }
            return;
        }
        if self.proposals.is_in_flight() {
            return self.defer(MonEvent::News(news));
        }
        let told = about(&news);
        let mut d = self.work.drafts(&self.view);
        news.log.into_iter().for_each(|e| d.log.add(e));
        if let Some(life) = news.wants_global_ids {
            d.auth.reserve_global_ids(&news.name, life);
        }
        if let Some((name, proof)) = news.used_pending {
            d.auth.take_pending(&name, &proof);
        }
        if !known {
            return;
        }
        if !news.metadata.is_empty() {
            d.mon.metadata.set(news.name.clone(), news.metadata);
        }
        if !news.mgr_addrs.0.is_empty() {
            self.members.news.insert(news.name, told);
            self.mgr_tick();
        }
    }

    /// A monitor that holds the monitors' key wants in. One that no operator added stays out.
    pub(crate) fn join_asked(&mut self, name: &str, node: u64, addrs: AddrVec) {
        if !self.leads() || self.members.leaving.contains_key(name) {
            return;
        }
        let v = &self.view;
        let Some(info) = v.monmap().mons.get(name) else {
            // It asks several times a second.
            let told = |(who, at): &(String, types::Utime)| who == name && v.now.since(*at) < JOINER_TOLD;
            if !self.members.refused.as_ref().is_some_and(told) {
                self.members.refused = Some((name.to_owned(), v.now));
                let advice = format!("ceph mon add {name} ADDRESS");
                let line = format!("mon.{name} ({addrs}) asks to join, but is not in the monmap: {advice}");
                v.note(LogLevel::Info, line);
            }
            return;
        };
        if !addrs.0.is_empty() && info.public_addrs != addrs && !self.proposals.is_in_flight() {
            self.work.drafts(v).mon.set(name, addrs, v.now);
        }
        self.effects.push(MonEffect::Admit { name: name.to_owned(), node });
    }

    /// Starts the removal of a monitor. The answer that is given next waits until it is out of the map.
    pub(crate) fn expel(&mut self, name: String) {
        if !self.members.names.contains(&name) {
            // It never joined.
            let mut d = self.work.drafts(&self.view);
            d.mon.remove(&name, self.view.now);
            return d.mon.metadata.remove(&name);
        }
        self.members.leaving.entry(name.clone()).or_default();
        self.members.waits_for = Some(name.clone());
        self.effects.push(MonEffect::Expel(name));
    }

    /// The quorum's members are these now. A monitor that was to leave and has left goes out of the monitor
    /// map.
    pub(crate) fn members_changed(&mut self, names: &[String]) {
        self.members.names = names.to_vec();
        if !self.leads() {
            return;
        }
        let gone: Vec<String> = self.members.leaving.keys().filter(|n| !names.contains(n)).cloned().collect();
        if !gone.is_empty() && self.proposals.is_in_flight() {
            return self.defer(MonEvent::Members(names.to_vec()));
        }
        for name in gone {
            let v = &self.view;
            let mut d = self.work.drafts(v);
            d.mon.remove(&name, v.now);
            d.mon.metadata.remove(&name);
            v.clog(LogPrio::INFO, format!("mon.{name} was removed from the monitor map"));
            for a in self.members.leaving.remove(&name).unwrap_or_default() {
                self.later(a);
            }
        }
    }

    /// The quorum did not take a change of its members.
    pub(crate) fn member_refused(&mut self, name: &str, why: &str) {
        self.own_line(format!("quorum: mon.{name}: {why}"));
        for a in self.members.leaving.remove(name).unwrap_or_default() {
            if let AfterCommit::Answer(id, _, msg) | AfterCommit::Send(id, msg) = a {
                let text = format!("mon.{name} cannot leave now: {why}");
                match super::commands::refused_instead(&msg, Errno::EBUSY, &text) {
                    Some(m) => self.send(id, m),
                    None => self.effects.push(MonEffect::Close(id)),
                }
            }
        }
    }
}

/// The part of a member's news that is kept.
fn about(news: &MemberNews) -> MemberNews {
    MemberNews {
        name: news.name.clone(),
        mgr_addrs: news.mgr_addrs.clone(),
        metadata: news.metadata.clone(),
        ..MemberNews::default()
    }
}
