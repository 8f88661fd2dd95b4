//! Converts two messages of the released protocol to and from `openraft`'s own. Those say more, which the receiver derives.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest};

use crate::raft::{LogId, Types, Vote};
use crate::wire::{Appended, Candidacy, Encodable as _, from_wire};

impl Candidacy {
    pub(super) fn of(request: VoteRequest<Types>) -> Candidacy {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        Candidacy { vote: vote.to_wire(), last: last_log_id.to_wire(), is_transfer: leadership_transfer_from.is_some() }
    }

    /// The request for a voter that has the vote `own`. A term has one leader, so a transfer comes from the voter's leader exactly if
    /// the candidate asks for the next term.
    pub(super) fn into_request(self, own: Vote) -> VoteRequest<Types> {
        let vote: Vote = from_wire(self.vote);
        let is_next_term = vote.leader_id.term.checked_sub(1) == Some(own.leader_id.term);
        let leadership_transfer_from = (self.is_transfer && is_next_term).then_some(own);
        VoteRequest { vote, last_log_id: from_wire(self.last), leadership_transfer_from }
    }
}

impl Appended {
    /// The answer to a request that ends at `last`.
    pub(super) fn of(result: AppendResult<Types>, last: Option<LogId>) -> Appended {
        match result {
            Ok(reached) if reached == last => Appended::Success,
            Ok(reached) => Appended::PartialSuccess(reached.to_wire()),
            Err(AppendError::Conflict { .. }) => Appended::Conflict,
            Err(AppendError::HigherVote(vote)) => Appended::HigherVote(vote.to_wire()),
        }
    }

    /// The result of a request with the entries after `previous` up to `last`. `None` for a conflict at the start of the log, which
    /// no follower can have.
    pub(super) fn into_result(self, previous: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<Types>> {
        Some(match self {
            Appended::Success => Ok(last),
            Appended::PartialSuccess(reached) => Ok(from_wire(reached)),
            Appended::Conflict => Err(AppendError::Conflict { log_id: previous?, hint: None }),
            Appended::HigherVote(vote) => Err(AppendError::HigherVote(from_wire(vote))),
        })
    }
}

/// The entry up to which a follower's log matches once it has accepted this request.
pub(super) fn last_of(request: &AppendEntriesRequest<Types>) -> Option<LogId> {
    request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_overrides_only_the_lease_of_the_leader_that_began_it() {
        let authorized_by = |is_transfer, own| {
            let candidacy = Candidacy { vote: Vote::new(8, 2).to_wire(), last: None, is_transfer };
            candidacy.into_request(own).leadership_transfer_from
        };
        let leader_of = |term| Vote::new_committed(term, 1);
        assert_eq!(authorized_by(true, leader_of(7)), Some(leader_of(7)));
        assert_eq!(authorized_by(false, leader_of(7)), None);
        assert_eq!(authorized_by(true, leader_of(6)), None);
        assert_eq!(authorized_by(true, leader_of(8)), None);
    }

    #[test]
    fn an_answer_to_an_append_keeps_its_meaning() {
        let [previous, reached, last] = [4, 5, 6].map(|index| Some(LogId::new_term_index(3, index)));
        let received = |result| Appended::of(result, last).into_result(previous, last).unwrap();
        assert!(matches!(received(Ok(last)), Ok(id) if id == last));
        assert!(matches!(received(Ok(reached)), Ok(id) if id == reached));
        let higher = Vote::new_committed(7, 2);
        let refusal = received(Err(AppendError::HigherVote(higher)));
        assert!(matches!(refusal, Err(AppendError::HigherVote(vote)) if vote == higher));
    }
}
