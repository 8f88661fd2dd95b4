//! The end of a node's incarnation, which may have had hundreds of thousands of connections. They end in steps, between which
//! other tasks run.

use std::collections::BTreeMap;
use std::vec;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, NodeIncarnation};

use crate::command::CloseCause;
use crate::limits;
use crate::presence::Reason;
use crate::session::connections::presumed_sent;
use crate::session::{Session, SessionPlace};
use crate::state_machine::Shard;
use crate::steps::Rest;

/// The remaining work. No command is applied before it is done.
pub(crate) struct EndedIncarnation {
    gone: NodeIncarnation,
    /// Where the search for connections resumes.
    place: Option<SessionPlace>,
    /// The connections that were found, and the highest number that each may have been sent; in order, since that of the sessions
    /// differs between replicas.
    lost: BTreeMap<ClientId, u64>,
    /// Client ids that a CONNECT waits for.
    waiting: vec::IntoIter<ClientId>,
}

fn is_over(gone: NodeIncarnation, origin: NodeIncarnation) -> bool {
    origin.node == gone.node && origin.incarnation <= gone.incarnation
}

impl Shard {
    /// Ends all connections of an incarnation of a node, and of those before it.
    pub(crate) fn end_incarnation(&mut self, gone: NodeIncarnation) {
        self.forget_destinations(gone);
        let waiting = self.evictions.forget(|origin| is_over(gone, origin)).into_iter();
        let ended = EndedIncarnation { gone, place: Some(SessionPlace::default()), lost: BTreeMap::new(), waiting };
        self.step.defer(Rest::EndIncarnation(ended));
    }

    /// Takes the next step of that.
    pub(crate) fn resume_ending(&mut self, mut ended: EndedIncarnation) {
        let cause = if faults::has(Bug::LoseWills) { CloseCause::Normal } else { CloseCause::WithWill };
        if let Some(place) = ended.place {
            let (some, next) = self.sessions.some(place);
            let is_held = |session: &&Session| session.holder.is_some_and(|holder| is_over(ended.gone, holder.origin));
            ended.lost.extend(some.filter(is_held).map(|session| (session.client_id.clone(), presumed_sent(session))));
            ended.place = next;
            self.step.work += SessionPlace::WORK;
            self.step.defer(Rest::EndIncarnation(ended));
        } else if let Some((client_id, sent_to)) = ended.lost.pop_first() {
            self.step.defer(Rest::EndIncarnation(ended));
            let reason =
                if self.evictions.successors.contains_key(&client_id) { Reason::TakenOver } else { Reason::NodeLost };
            self.let_go(&client_id, cause, reason, sent_to);
        } else if let Some(client_id) = ended.waiting.next() {
            self.step.defer(Rest::EndIncarnation(ended));
            self.admit_waiting(&client_id);
            self.admit_successor(&client_id);
        } else {
            // This comes last: messages that another member on the same node now gets do not count as sent.
            self.end_leases_of(ended.gone);
            // The first of the wills.
            self.pass_time(limits::TICK_DUE_MAX);
        }
    }
}
