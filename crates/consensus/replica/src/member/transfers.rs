//! Whole states between a [`Member`] and the others: the view that it offers, and what it gathers of another
//! one's.

use super::{Member, Output, Write, message};
use crate::machine::{LogLevel, Machine};
use crate::transfer::{Incoming, Offer, Part, PartRequest, Sum};
use bytes::Bytes;
use denc::{DencError, Features};
use quorum::NodeId;

impl<M: Machine> Member<M> {
    /// Somebody needs the whole state.
    pub(super) fn open_view(&mut self) {
        self.views += 1;
        // (The nonce is drawn for this incarnation of the process: no other member's view has this number,
        // nor one of our former incarnations.)
        let transfer = self.cfg.quorum.boot_nonce.wrapping_add(self.views);
        self.view = Some(transfer);
        self.outputs.push(Output::OpenView(transfer));
    }

    pub(super) fn viewed(&mut self, transfer: u64, index: u64, sum: Sum) {
        let offer = denc::to_bytes(&Offer { transfer, sum }, Features::ALL);
        self.quorum_event(quorum::Event::Snapshot { index, offer });
    }

    /// A member wants a piece of our view. One of a view that is closed by now is not answered: it will get
    /// another offer.
    pub(super) fn on_part_request(&mut self, name: String, want: PartRequest) {
        if self.view == Some(want.transfer) && self.out.is_none() {
            self.outputs.push(Output::SendPart(name, want));
        }
    }

    /// The quorum's machine wants the state that a member offers, or wants it still.
    pub(super) fn fetch(&mut self, from: NodeId, index: u64, offer: &Bytes) {
        let offer: Offer = match denc::from_bytes_exact(offer) {
            Ok(offer) => offer,
            Err(e) => {
                return self
                    .log(LogLevel::Error, format!("{from} offers a state in a way unknown here: {e}"));
            }
        };

        match self.incoming.as_mut().filter(|i| i.from == from && i.offer == offer) {
            Some(i) => i.request_again(),
            None => {
                let Sum { keys, bytes, .. } = offer.sum;
                let line =
                    format!("fetches the state as of entry {index} from {from}: {keys} keys, {bytes} bytes");
                self.log(LogLevel::Info, line);
                self.incoming = Some(Incoming::new(from, index, offer));
            }
        }

        self.request_part();
    }

    /// There is a new session with a member: what it was asked on the last one may be lost.
    pub(super) fn request_part_again(&mut self, member: NodeId) {
        if let Some(i) = self.incoming.as_mut().filter(|i| i.from == member) {
            i.request_again();
            self.request_part();
        }
    }

    fn request_part(&mut self) {
        if let Some(i) = &mut self.incoming
            && let Some(want) = i.want()
        {
            let from = i.from;
            self.send(from, message(&want));
        }
    }

    /// A piece came. A member that sends nonsense is not listened to any more; the offer that is made next
    /// begins anew.
    pub(super) fn part(&mut self, from: NodeId, part: Part) -> Result<(), DencError> {
        let Some(i) = self.incoming.as_mut().filter(|i| i.from == from) else { return Ok(()) };
        match i.take(part) {
            Ok(Some(stage)) => {
                self.write(Write::Stage(stage));
                self.request_part();
            }
            Ok(None) => {}
            Err(what) => {
                let value = i.offer.transfer;
                self.incoming = None;
                return Err(DencError::Invalid { what, value });
            }
        }

        Ok(())
    }

    /// A piece is on disk; with the last one comes what all of them are.
    pub(super) fn on_staged(&mut self, transfer: u64, all: Option<Sum>) {
        let Some(i) = self.incoming.as_mut().filter(|i| i.offer.transfer == transfer) else { return };
        i.written();
        let Some(all) = all else { return self.request_part() };
        let from = i.from;
        let offer = i.offer;
        let index = i.index;
        self.incoming = None;

        if all == offer.sum {
            return self.quorum_event(quorum::Event::Fetched(index));
        }

        self.log(LogLevel::Error, format!("the state that came from {from} is not the one that was offered"));
    }
}
