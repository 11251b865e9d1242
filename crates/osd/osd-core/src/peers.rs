//! Messages of all peers. This module checks that the sender may say them, and hands them on.

use crate::core::{OsdCore, Phase};
use crate::event::{LogLevel, Net, SessionId};
use messages::limping::MOsdLimping;
use messages::{
    MCommand, MConfig, MFormatLevel, MMgrMap, MMonCommandAck, MMonGetVersionReply, MOsdBackoff, MOsdMap,
    MOsdMarkMeDown, MOsdOpReply, MOsdPgCreate2, MOsdPing, MPing, Message, Payload,
};
use objstore::ObjectStore;
use pg::{PgAcks, PgMessage};
use types::{EntityType, Epoch, OsdId};

impl OsdCore {
    pub(crate) fn on_message(
        &mut self,
        session: SessionId,
        net: Net,
        msg: Message,
        store: &mut dyn ObjectStore,
    ) {
        let from = msg.src;
        match msg.header.kind {
            pg::MSG_LOLIGO_PG | pg::MSG_LOLIGO_ACKS | pg::MSG_LOLIGO_SPACE
                if from.kind == EntityType::OSD && net == Net::Cluster =>
            {
                self.on_cluster_message(OsdId(from.num as i32), &msg, store);
            }
            MOsdPing::KIND if from.kind == EntityType::OSD => {
                let Some(m) = self.decoded::<MOsdPing>(&msg) else { return };
                self.on_ping(session, net, OsdId(from.num as i32), m, store);
            }
            MOsdMap::KIND if from.kind == EntityType::OSD => {
                let Some(m) = self.decoded::<MOsdMap>(&msg) else { return };
                self.on_osd_map(&m, store);
            }
            MOsdOpReply::KIND if from.kind == EntityType::OSD && net == Net::Public => {
                self.on_osd_op_reply(&msg, store);
            }
            MCommand::KIND => self.on_tell(session, &msg, store),
            MOsdBackoff::KIND => self.admit_backoff_ack(session, msg),
            // Stock clients send a bare ping beside their watches' pings: no answer.
            MPing::KIND => {}
            kind => self.log(LogLevel::Debug, format!("message of type {kind} from {from} ignored")),
        }
    }

    /// One of our own messages between OSDs.
    pub(crate) fn on_cluster_message(&mut self, from: OsdId, msg: &Message, store: &mut dyn ObjectStore) {
        match msg.header.kind {
            pg::MSG_LOLIGO_PG => {
                if !self.follow_level(msg.header.version, store) {
                    return;
                }
                let Some(m) = self.decoded::<PgMessage>(msg) else { return };
                self.on_pg_message(from, m, store);
            }
            pg::MSG_LOLIGO_ACKS => {
                let Some(m) = self.decoded::<PgAcks>(msg) else { return };
                for ack in m.acks {
                    self.on_pg_message(from, ack.into_message(), store);
                }
            }
            _ => {
                let Some(m) = self.decoded::<pg::SpaceMessage>(msg) else { return };
                self.on_space_message(from, m, store);
            }
        }
    }

    pub(crate) fn decoded<P: Payload>(&mut self, msg: &Message) -> Option<P> {
        match msg.decode::<P>() {
            Ok(m) => Some(m),
            Err(e) => {
                self.log(LogLevel::Warn, format!("malformed {} from {}: {e}", P::NAME, msg.src));
                None
            }
        }
    }

    pub(crate) fn on_mon_message(&mut self, msg: Message, store: &mut dyn ObjectStore) {
        match msg.header.kind {
            MOsdMap::KIND => {
                let Some(m) = self.decoded::<MOsdMap>(&msg) else { return };
                self.check_history(&m, store);
                self.cluster_oldest = self.cluster_oldest.max(m.oldest);
                self.on_osd_map(&m, store);
            }
            MMonGetVersionReply::KIND => {
                let Some(m) = self.decoded::<MMonGetVersionReply>(&msg) else { return };
                self.on_newest_known(Epoch(m.version as u32), store);
            }
            MOsdPgCreate2::KIND => {
                let Some(m) = self.decoded::<MOsdPgCreate2>(&msg) else { return };
                if m.epoch > self.map.epoch {
                    // The map that it speaks of is on its way. Each PG is named once in a session: requests
                    // add up.
                    let waiting = self.creates_waiting.get_or_insert_default();
                    waiting.epoch = waiting.epoch.max(m.epoch);
                    waiting.pgs.extend(m.pgs);
                    waiting.pg_extra.extend(m.pg_extra);
                } else {
                    self.on_pg_create(m, store);
                }
            }
            MMgrMap::KIND => {
                let Some(m) = self.decoded::<MMgrMap>(&msg) else { return };
                self.on_mgr_map(&m.map);
            }
            MFormatLevel::KIND => {
                let Some(m) = self.decoded::<MFormatLevel>(&msg) else { return };
                self.follow_level(m.level, store);
            }
            messages::MLogAck::KIND => {
                let Some(m) = self.decoded::<messages::MLogAck>(&msg) else { return };
                self.clog.acknowledged(m.last);
            }
            MConfig::KIND => {
                let Some(m) = self.decoded::<MConfig>(&msg) else { return };
                self.on_config(m.config);
            }
            MOsdLimping::KIND => {
                let Some(m) = self.decoded(&msg) else { return };
                self.on_limping(m);
            }
            MOsdMarkMeDown::KIND => {
                if matches!(self.phase, Phase::Stopping { .. }) {
                    self.stop("the monitors have marked me down, as asked".to_owned(), false);
                }
            }
            MMonCommandAck::KIND => {
                let Some(m) = self.decoded::<MMonCommandAck>(&msg) else { return };
                if m.r != 0 {
                    self.log(LogLevel::Warn, format!("the monitor refuses {:?}: {} ({})", m.cmd, m.rs, m.r));
                }
            }
            _ => {}
        }
    }
}
