//! The members of the quorum: what they tell about themselves, who joins, and who leaves.

use crate::after_commit::AfterCommit;
use crate::core::MonCore;
use crate::event::{LogLevel, MemberReport, MonEffect, MonEvent, UsedPending};
use std::time::Duration;
use types::bounds::exceeds_metadata_limits;
use types::logentry::LogPrio;
use types::{AddrVec, Errno};

/// How often it is logged that a monitor asks in vain to join.
const JOIN_LOG_INTERVAL: Duration = Duration::from_secs(60);

impl MonCore {
    pub(crate) fn request_global_ids(&mut self) {
        let name = self.view.cfg.name.clone();
        let incarnation = self.ids.incarnation();
        if self.leads() {
            return self.work.pending(&self.view).auth.reserve_global_ids(&name, incarnation);
        }

        self.tell_leader(MemberReport {
            name,
            wants_global_ids: Some(incarnation),
            ..MemberReport::default()
        });
    }

    /// A login here used a pending key. Should this not reach a leader, the next login with it says it again;
    /// both keys are good until then.
    pub(crate) fn pending_key_used(&mut self, used: UsedPending) {
        let name = self.view.cfg.name.clone();
        self.on_member_report(MemberReport { name, used_pending: Some(used), ..MemberReport::default() });
    }

    /// Should this not reach a leader, the daemon asks again.
    pub(crate) fn stock_daemon_asked(&mut self, entity: String) {
        if self.view.is_stock_daemon_news(&entity) {
            let name = self.view.cfg.name.clone();
            self.on_member_report(MemberReport {
                name,
                stock_daemon: Some(entity),
                ..MemberReport::default()
            });
        }
    }

    /// A member said something about itself; our own news come this way too, and are kept to be told to each
    /// leader.
    pub(crate) fn on_member_report(&mut self, mut report: MemberReport) {
        if exceeds_metadata_limits(&report.metadata) {
            self.own_line(format!("the metadata of mon.{} is too large: it is not kept", report.name));
            report.metadata.clear();
        }

        let own = report.name == self.view.cfg.name;
        if own && !report.mgr_addrs.0.is_empty() {
            self.members.reports.insert(report.name.clone(), about(&report));
            self.read_central();
        }

        let known = self.view.monmap().mons.contains_key(&report.name);
        if let Some(client) = report.oldest_client.take_if(|_| known && !own) {
            self.volatile.old_clients.told(&report.name, client);
        }

        if !self.leads() {
            if own {
                self.tell_leader(report);
            } else if known && !report.mgr_addrs.0.is_empty() {
                self.members.early_reports.insert(report.name.clone(), report);
            }
            return;
        }

        if self.proposals.is_in_flight() {
            return self.defer(MonEvent::MemberReport(report));
        }

        let summary = about(&report);
        let mut d = self.work.pending(&self.view);
        report.log.into_iter().for_each(|e| d.log.add(e));
        if let Some(incarnation) = report.wants_global_ids {
            d.auth.reserve_global_ids(&report.name, incarnation);
        }

        if let Some((name, proof)) = report.used_pending {
            d.auth.take_pending(&name, &proof);
        }

        if let Some(entity) = report.stock_daemon {
            d.auth.admit_stock_daemon(&self.view, &entity);
        }

        if !known {
            return;
        }

        if !report.metadata.is_empty() {
            d.mon.set_metadata(&report.name, report.metadata);
        }

        if !report.mgr_addrs.0.is_empty() {
            self.members.reports.insert(report.name, summary);
            self.mgr_tick();
        }
    }

    /// A monitor that holds the monitors' key wants in. One that no operator added stays out.
    pub(crate) fn on_join_request(&mut self, name: &str, node: u64, addrs: AddrVec) {
        if !self.leads() || self.members.leaving.contains_key(name) {
            return;
        }

        let v = &self.view;
        let Some(info) = v.monmap().mons.get(name) else {
            let why = format!("is not in the monmap: ceph mon add {name} ADDRESS");
            return self.refuse_join(name, &addrs, &why);
        };

        // Members dial the map's address. A new one would cut off a member that the majority may need.
        let has_moved = !addrs.0.is_empty() && info.public_addrs != addrs;
        if has_moved && v.quorum.quorum.iter().any(|member| member == name) {
            let why = format!("a monitor of that name runs at {}", info.public_addrs);
            return self.refuse_join(name, &addrs, &why);
        }

        if has_moved && !self.proposals.is_in_flight() {
            self.work.pending(v).mon.set(name, addrs, v.now);
        }

        self.effects.push(MonEffect::Admit { name: name.to_owned(), node });
    }

    /// Logs the reason now and then: the monitor asks several times a second.
    fn refuse_join(&mut self, name: &str, addrs: &AddrVec, why: &str) {
        let now = self.view.now;
        let was_logged =
            |(who, at): &(String, types::Utime)| who == name && now.since(*at) < JOIN_LOG_INTERVAL;
        if self.members.refused.as_ref().is_some_and(was_logged) {
            return;
        }

        self.members.refused = Some((name.to_owned(), now));
        self.view.note(LogLevel::Info, format!("mon.{name} ({addrs}) asks to join, but {why}"));
    }

    /// Starts the removal of a monitor. The answer that is given next waits until it is out of the map.
    pub(crate) fn expel(&mut self, name: String) {
        if !self.members.names.contains(&name) {
            // It never joined.
            let mut d = self.work.pending(&self.view);
            d.mon.remove(&name, self.view.now);
            return d.mon.metadata.remove(&name);
        }

        self.members.leaving.entry(name.clone()).or_default();
        self.members.waits_for = Some(name.clone());
        self.effects.push(MonEffect::Expel(name));
    }

    /// Takes members out of the quorum that the map lacks. A monitor becomes one when its removal overtakes
    /// its admission. Its vote would count, although no command shows it or can remove it.
    pub(crate) fn expel_unlisted(&mut self) {
        if self.members.names.len() == 1 {
            return;
        }

        for name in &self.members.names {
            if !self.view.monmap().mons.contains_key(name) {
                self.effects.push(MonEffect::Expel(name.clone()));
            }
        }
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
            let mut d = self.work.pending(v);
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
fn about(report: &MemberReport) -> MemberReport {
    MemberReport {
        name: report.name.clone(),
        mgr_addrs: report.mgr_addrs.clone(),
        metadata: report.metadata.clone(),
        ..MemberReport::default()
    }
}
