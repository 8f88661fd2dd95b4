//! Two messages of Raft as the released protocol has them. `openraft`'s own say more, which the receiver derives.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest};

use crate::raft::{LogId, Types, Vote};

/// A request for a vote or a pre-vote.
#[derive(Clone, Copy)]
pub(super) struct Candidacy {
    pub(super) vote: Vote,
    pub(super) last: Option<LogId>,
    /// The leader of the previous term has asked for this election (Raft dissertation, section 4.2.3).
    pub(super) is_transfer: bool,
}

/// A follower's answer to an append request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Appended {
    Success,
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

impl Candidacy {
    pub(super) fn of(request: VoteRequest<Types>) -> Candidacy {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        Candidacy { vote, last: last_log_id, is_transfer: leadership_transfer_from.is_some() }
    }

    /// The request for a voter that has the vote `own`. A term has one leader, so a transfer comes from the voter's leader exactly if
    /// the candidate asks for the next term.
    pub(super) fn into_request(self, own: Vote) -> VoteRequest<Types> {
        let is_next_term = self.vote.leader_id.term.checked_sub(1) == Some(own.leader_id.term);
        let leadership_transfer_from = (self.is_transfer && is_next_term).then_some(own);
        VoteRequest { vote: self.vote, last_log_id: self.last, leadership_transfer_from }
    }
}

impl Appended {
    /// The answer to a request that ends at `last`.
    pub(super) fn of(result: AppendResult<Types>, last: Option<LogId>) -> Appended {
        match result {
            Ok(reached) if reached == last => Appended::Success,
            Ok(reached) => Appended::PartialSuccess(reached),
            Err(AppendError::Conflict { .. }) => Appended::Conflict,
            Err(AppendError::HigherVote(vote)) => Appended::HigherVote(vote),
        }
    }

    /// The result of a request with the entries after `previous` up to `last`. `None` for a conflict at the start of the log, which
    /// no follower can have.
    pub(super) fn into_result(self, previous: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<Types>> {
        Some(match self {
            Appended::Success => Ok(last),
            Appended::PartialSuccess(reached) => Ok(reached),
            Appended::Conflict => Err(AppendError::Conflict { log_id: previous?, hint: None }),
            Appended::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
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
            Candidacy { vote: Vote::new(8, 2), last: None, is_transfer }.into_request(own).leadership_transfer_from
        };
        let leader_of = |term| Vote::new_committed(term, 1);
        assert_eq!(authorized_by(true, leader_of(7)), Some(leader_of(7)));
        assert_eq!(authorized_by(false, leader_of(7)), None);
        assert_eq!(authorized_by(true, leader_of(6)), None);
        assert_eq!(authorized_by(true, leader_of(8)), None);
    }
}
