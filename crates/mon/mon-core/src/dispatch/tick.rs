//! Time: every service of the leader does its regular work, and the manager's role with it.

use crate::core::MonCore;
use crate::event::{MonEffect, Role};
use crate::health;
use crate::periodic::Job;
use crate::volatile::reporting_session;
use command::{Answer, CommandRequest};
use mgr_core::ManagerEffects;
use serde_json::Value;
use types::osdmap::OsdMap;
use types::{Errno, Utime};

impl MonCore {
    pub(crate) fn tick(&mut self) {
        self.end_unserved();
        if !self.can_serve() {
            return;
        }

        self.volatile.staleness.tick(&self.view);
        self.send_lagging_maps();
        self.end_outdated_sessions();
        if !self.leads() {
            if self.ids.refill_request().is_some() {
                self.request_global_ids();
            }
            return self.expire_sessions();
        }

        // Whoever comes now needs other maps than those who were told of the last change.
        self.published.maps.clear();
        let probes = self.volatile.probes.due(&self.view);
        self.effects.extend(probes.into_iter().map(|(name, probe)| MonEffect::Probe(name, probe)));
        self.send_digests();
        self.expel_unlisted();

        self.volatile.periodic.tick(self.view.now);
        if self.proposals.is_in_flight() {
            self.tick_manager(false);
        } else {
            self.run_due_jobs();
        }
        self.expire_sessions();
    }

    /// Runs the regular jobs that are due, up to the first that have a change to propose. True if there is
    /// one.
    pub(crate) fn run_due_jobs(&mut self) -> bool {
        while self.leads() && self.can_serve() && !self.proposals.is_in_flight() {
            let jobs = self.volatile.periodic.start();
            if jobs.is_empty() {
                break;
            }

            for job in jobs {
                self.run_job(job);
            }

            self.write_lines();
            if self.is_dirty() {
                return true;
            }
            self.volatile.periodic.succeeded();
        }

        false
    }

    fn run_job(&mut self, job: Job) {
        let v = &self.view;
        let pgs = &self.volatile.manager.pgmap;
        let mut d = self.work.pending(v);
        match job {
            Job::Manager => {
                self.tick_manager(true);
                self.mgr_tick();
            }
            Job::Auth => {
                if let Some(incarnation) = self.ids.refill_request() {
                    d.auth.reserve_global_ids(&v.cfg.name, incarnation);
                }
                d.auth.rotate(v);
            }
            Job::MarkDown => {
                d.osd.check_failures(v, &self.volatile.sessions);
                self.volatile.silences.review(v, &mut d.osd);
                d.osd.silent_osds(v);
            }
            Job::MarkOut => d.osd.down_to_out(v),
            Job::Limping => self.volatile.limping.review(v, pgs, &mut d.osd),
            Job::Blocklist => d.osd.end_blocklist(v),
            Job::Quotas => d.osd.full_flags(v, pgs),
            Job::PurgeSnaps => d.osd.purge_snaps(v, pgs),
            Job::TrimMaps => d.osd.trim_maps(v),
            Job::Mds => d.mds.tick(v, &mut d.osd),
            Job::Levels => crate::mon::level::tick(v, &self.volatile, &mut d.mon),
            Job::Health => d.health.tick(v, &health::checks(v, &self.volatile)),
        }
    }

    /// The built-in manager's regular work. With `may_change` it can give commands.
    fn tick_manager(&mut self, may_change: bool) {
        if self.view.mgr.external {
            return;
        }

        self.resize_pools();
        let mut effects = ManagerEffects::default();
        let manager = &mut self.volatile.manager;
        self.view.with_cluster(|c| manager.tick(c, may_change, &mut effects));
        if let Err((_, why)) = self.carry_out(effects) {
            self.own_line(format!("the manager's command was refused: {why}"));
        }
    }

    /// Lets the built-in manager take the next step of pools whose `pg_num` or `pgp_num` changes.
    pub(crate) fn resize_pools(&mut self) {
        let is_busy = self.proposals.is_in_flight() || self.work.changes_osds();
        if !self.leads() || !self.can_serve() || self.view.mgr.external || is_busy {
            return;
        }

        let mut effects = ManagerEffects::default();
        self.view.with_cluster(|c| self.volatile.manager.resize_pools(c, &mut effects));
        for command in &effects.mon_commands {
            // It is busy while a PG is created by force; the next report tries again.
            if let Err((errno, why)) = self.run_mon_command(command)
                && errno != Errno::EBUSY
            {
                self.own_line(format!("the manager's command was refused: {why}"));
            }
        }
    }

    /// Timeouts begin anew. Else a step ahead would mark healthy OSDs down or out, and a step back would keep
    /// failed ones up.
    pub(crate) fn clock_stepped(&mut self) {
        let now = self.view.now;
        self.work.pending(&self.view).osd.restart_timeouts(now);
        self.volatile.manager.clock_stepped(now);
        self.volatile.probes.restart();
        self.volatile.silences = Default::default();
        self.volatile.limping = Default::default();
        (self.map_changed, self.published.digests_sent) = (Utime::ZERO, Utime::ZERO);
        self.unserved_since = self.unserved_since.map(|since| since.min(now));
    }

    /// Gives the manager's role to whom the operator wants to have it. Built in, the leader is the active
    /// manager, and the others of the quorum that said where they listen stand by.
    pub(crate) fn mgr_tick(&mut self) {
        let v = &self.view;
        let mut d = self.work.pending(v);
        let was = d.mgr.peek_external();
        d.mgr.tick(v, &mut d.osd);

        let is = d.mgr.peek_external();
        if !is && let Some(own) = self.members.reports.get(&v.cfg.name) {
            let others = v.quorum.quorum.iter();
            let others = others.filter(|n| **n != v.cfg.name && self.members.reports.contains_key(*n));
            let standbys: Vec<String> = others.cloned().collect();
            let ids = &mut self.ids;
            let gone = d.mgr.activate(&v.cfg.name, &own.mgr_addrs, &standbys, v.now, || ids.give());
            // The last manager's worker may still be busy: no OSD listens to it any more.
            d.osd.blocklist(v, &gone, v.cfg.settings.secs("mon_mgr_blocklist_interval"));
        }

        if was != is {
            self.restart_manager();
            self.follow_osdmap();
        }
    }

    /// The built-in manager begins anew; reports of an external one count in its place.
    pub(crate) fn restart_manager(&mut self) {
        let manager = &mut self.volatile.manager;
        self.view.with_cluster(|c| manager.restart(c));
        self.stop_worker();
        self.follow_manager();
    }

    /// The sums of the external manager go before our own counts, or no more.
    pub(crate) fn follow_manager(&mut self) {
        let digest = || self.view.mgr.report().map(|r| r.digest.clone()).unwrap_or_default();
        self.volatile.manager.pgmap.digest = self.view.mgr.external.then(digest);
    }

    /// The manager and the messenger follow the OSDMap.
    pub(crate) fn follow_osdmap(&mut self) {
        self.follow_osdmap_from(None);
    }

    pub(crate) fn follow_osdmap_from(&mut self, before: Option<&OsdMap>) {
        let before = before.filter(|_| !self.view.mgr.external);
        let manager = &mut self.volatile.manager;
        self.view.with_cluster(|c| manager.map_changed(c, before));

        let need = self.view.osd.map.required_features();
        if need != self.required_features {
            self.required_features = need;
            self.effects.push(MonEffect::RequireFeatures(need));
        }
    }

    /// Does what the manager wants done. The first command that is refused ends it; the last answer is the
    /// monitors'.
    pub(crate) fn carry_out(&mut self, effects: ManagerEffects) -> Answer {
        for (id, why) in effects.close {
            self.own_line(why);
            self.effects.push(MonEffect::Close(id));
        }

        for (osd, msg) in effects.to_osds {
            let id = reporting_session(&self.volatile.sessions, osd);
            self.effects.extend(id.map(|id| MonEffect::Send(id, msg)));
        }

        if !self.view.osd.creating.is_empty() {
            // A PG that an OSD serves has been created, however the report came about.
            let mut d = self.work.pending(&self.view);
            effects.created.iter().for_each(|pg| d.osd.creating.remove(&pg.to_string()));
        }

        self.submit_work(effects.jobs);
        let mut last = command::done("");
        for command in effects.mon_commands.iter().chain(&effects.answered_by) {
            last = self.run_mon_command(command);
            if last.is_err() {
                break;
            }
        }

        for (token, answer) in effects.answers {
            let refused = last.as_ref().err().cloned();
            self.answer_deferred(token, refused.map_or(answer, Err));
        }

        last
    }

    pub(super) fn run_mon_command(&mut self, command: &Value) -> Answer {
        let request = CommandRequest::parse(&[command.to_string()]).map_err(|text| (Errno::EINVAL, text))?;
        self.execute(request)
    }

    /// Sessions whose entity was removed end.
    fn expire_sessions(&mut self) {
        if self.view.cfg.auth.client_methods.contains(&msgr::auth::METHOD_NONE) {
            return;
        }

        let known = |entity: &str| self.view.auth.entities.get(entity).is_some();
        let of_monitor = self.volatile.sessions.values().filter(|s| s.peer.role == Role::Mon);
        let gone = of_monitor
            .filter(|s| s.peer.authenticated && !s.peer.entity.starts_with("mon.") && !known(&s.peer.entity));
        self.effects.extend(gone.map(|s| MonEffect::Close(s.id)));
    }
}
