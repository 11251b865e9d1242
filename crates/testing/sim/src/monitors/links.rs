//! The sessions between the monitors. Each dials the others, and a session that breaks loses what is on it.

use super::state::{Link, MonitorEv, NAMES};
use crate::clock::MS;
use crate::world::World;
use messages::Message;
use replica::{Input, message};

const REDIAL: u64 = 200 * MS;

impl World {
    pub(super) fn dial(&mut self, inc: u32, to: usize) {
        let three = &mut self.mon.three;
        let Some(from) = three.rank_of(inc) else { return };
        let is_cut = three.nodes[from].is_cut_off || three.nodes[to].is_cut_off;
        let peer = match &three.nodes[to].process {
            Some(peer) if !is_cut => peer.inc,
            _ => return self.monitors_after(REDIAL, MonitorEv::Dial(inc, to)),
        };

        three.last_link += 1;
        three.links.insert(three.last_link, Link { ranks: [from, to], incs: [inc, peer], last: 0 });

        let process = three.process(from);
        let mut first = vec![message(&process.member.hello())];
        first.extend(process.waiting.extract_if(.., |(leader, _)| *leader == to).map(|(_, msg)| msg));
        for msg in first {
            self.send_to_monitor(from, to, msg);
        }

        self.member_input(inc, Input::Reached(NAMES[to].to_owned()));
    }

    fn link_between(&self, from: usize, to: usize) -> Option<u64> {
        self.mon.three.links.iter().find(|(_, link)| link.ranks == [from, to]).map(|(id, _)| *id)
    }

    /// The message is lost without a session.
    pub(super) fn send_to_monitor(&mut self, from: usize, to: usize, msg: Message) {
        let Some(id) = self.link_between(from, to) else { return };
        let delay = self.draw_delay();
        let link = self.mon.three.links.get_mut(&id).expect("it was just found");
        link.last = (self.now + delay).max(link.last + 1);

        let wait = link.last - self.now;
        self.monitors_after(wait, MonitorEv::Arrive(id, Box::new(msg)));
    }

    pub(super) fn send_to_monitors(&mut self, from: usize, msg: &Message) {
        for to in 0..NAMES.len() {
            self.send_to_monitor(from, to, msg.clone());
        }
    }

    pub(super) fn send_or_wait(&mut self, from: usize, leader: usize, msg: Message) {
        if self.link_between(from, leader).is_some() {
            self.send_to_monitor(from, leader, msg);
        } else {
            self.mon.three.process(from).waiting.push((leader, msg));
        }
    }

    pub(super) fn on_link_message(&mut self, id: u64, msg: Message) {
        let Some(link) = self.mon.three.links.get(&id) else { return };
        let receiver = link.incs[1];
        self.trace.mix(self.now, 9, id, u64::from(msg.header.kind));
        self.member_input(receiver, Input::Heard(id, msg));
    }

    /// Each end notices by itself, within `latest`.
    pub(super) fn break_link(&mut self, id: u64, latest: u64) {
        let Some(Link { ranks: [_, to], incs: [dialer, peer], .. }) = self.mon.three.links.remove(&id) else {
            return;
        };

        let lost = self.mon.three.rng.range(1, latest);
        self.input_after(lost, dialer, Input::Lost(NAMES[to].to_owned()));
        self.monitors_after(lost + REDIAL, MonitorEv::Dial(dialer, to));

        let left = self.mon.three.rng.range(1, latest);
        self.input_after(left, peer, Input::Left(id));
    }

    pub(super) fn break_links_of(&mut self, rank: usize, latest: u64) {
        let links = self.mon.three.links.iter().filter(|(_, link)| link.ranks.contains(&rank));
        let ids: Vec<u64> = links.map(|(id, _)| *id).collect();
        for id in ids {
            self.break_link(id, latest);
        }
    }
}
