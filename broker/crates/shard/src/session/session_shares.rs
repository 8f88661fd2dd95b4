//! Per-user shares of a shard's persistent sessions. A session stays when its client has gone, so a single program could leave behind
//! as many as it has time for.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::flow::Amount;

use crate::command::Owner;
use crate::legacy::Capabilities;
use crate::limits;
use crate::session::Session;
use crate::shares::{Full, Shares};

/// The persistent sessions of each user, and their topic filters. Clients without a user name count as one user.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SessionShares {
    shares: Shares,
    /// Memory is so scarce that no user may grow beyond half of the total.
    pub memory_is_scarce: bool,
    /// Nor may all users together grow beyond this size then. From cluster version 6 on.
    pub scarce_bytes_max: Option<usize>,
}

/// The size of a topic filter, for the limits.
pub(crate) fn filter_amount(filter: &str) -> Amount {
    Amount { items: 0, bytes: limits::SUBSCRIPTION_BYTES + filter.len() }
}

impl SessionShares {
    /// Number of persistent sessions.
    pub(crate) fn sessions(&self) -> usize {
        self.shares.all().items
    }

    /// Their size.
    pub(crate) fn bytes(&self) -> usize {
        self.shares.all().bytes
    }

    /// Whether a user may have so much more, of `most` in all.
    pub(crate) fn admit(&self, owner: Option<&Owner>, more: Amount, most: Amount) -> Result<(), Full> {
        let user = owner.and_then(Owner::share);
        self.shares.admit(user, more, None, most)?;
        let (own, all) = (self.shares.of(user).bytes + more.bytes, self.shares.all().bytes + more.bytes);
        let takes_most = own > limits::SESSIONS_SHARE_BYTES_MIN && own > all / 2;
        let is_refused = (self.memory_is_scarce && takes_most) || self.scarce_bytes_max.is_some_and(|most| all > most);
        if is_refused { Err(Full::Share) } else { Ok(()) }
    }

    /// Records whether memory is scarce. Without a bound on all users, a fleet with a user for each device would fill the memory that
    /// messages need.
    pub(crate) fn set_memory_scarce(&mut self, is_scarce: bool, version: ClusterVersion) {
        let growth_bytes =
            (self.bytes() / limits::SESSIONS_SCARCE_GROWTH_PARTS).max(limits::SESSIONS_SCARCE_GROWTH_BYTES_MIN);
        let bytes_max = self.scarce_bytes_max.unwrap_or(self.bytes() + growth_bytes);
        self.scarce_bytes_max = (is_scarce && version.has_scarce_sessions_bound()).then_some(bytes_max);
        self.memory_is_scarce = is_scarce;
    }

    /// Counts a session from now on.
    pub(crate) fn add(&mut self, session: &Session) {
        if session.expiry_seconds > 0 {
            self.shares.add(session.owner.as_ref().and_then(Owner::share), session.amount());
        }
    }

    /// Counts a session no longer.
    pub(crate) fn subtract(&mut self, session: &Session) {
        if session.expiry_seconds > 0 {
            self.shares.subtract(session.owner.as_ref().and_then(Owner::share), session.amount());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::ShardLimits;
    use crate::session::session_amount;

    #[test]
    fn a_million_devices_of_one_user_have_room_in_one_shard_and_leave_some() {
        let mut shares = SessionShares::default();
        let owner = |name: &str| Some(Owner::of(Some(&Arc::from(name))));
        let devices = |shares: &mut SessionShares, user: &str| {
            let one = session_amount("device-0000000", filter_amount("devices/device-0000000/#").bytes);
            let many = Amount { items: 1_000, bytes: 1_000 * one.bytes };
            let owner = owner(user);
            let count = (0..).take_while(|_| {
                let fits = shares.admit(owner.as_ref(), many, ShardLimits::default().sessions()).is_ok();
                if fits {
                    shares.shares.add(owner.as_ref().and_then(Owner::share), many);
                }
                fits
            });
            count.count() * 1_000
        };
        assert_eq!(["ann", "bob", "cem"].map(|user| devices(&mut shares, user)), [1_000_000, 500_000, 250_000]);
    }
}
