//! Rate limits of clients, counted for all connections of a user or listener of this node together.
//!
//! A client that sends more is not read for a while: nothing is lost, and the client's own flow control slows it down.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use mqtt_model::flow::{Amount, FairShare, RateLimiter};
use mqtt_model::identity::ClientId;

use crate::mutex::lock;

/// The limits for one second; `None`: no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SendRate {
    /// PUBLISH packets.
    pub messages_per_second: Option<u64>,
    /// Bytes of all packets.
    pub bytes_per_second: Option<u64>,
}

/// The recent use of a [`SendRate`].
#[derive(Debug, Default)]
pub struct Sent {
    messages: Allowance,
    bytes: Allowance,
}

/// A [`RateLimiter`] in microseconds that the workers share without a lock.
#[derive(Debug, Default)]
struct Allowance(AtomicU64);

/// An allowance that was not used is kept for so long.
const BURST_US: u64 = 1_000_000;

impl SendRate {
    /// Whether there is no limit.
    pub fn is_unlimited(&self) -> bool {
        *self == SendRate::default()
    }

    /// Counts what was sent, and returns for how many milliseconds the sender has to pause.
    pub fn count(&self, sent: &Sent, messages: u64, bytes: u64, now_ms: u64) -> u64 {
        let pause = |allowance: &Allowance, amount, per_second: Option<u64>| match per_second {
            Some(per_second) if amount > 0 => allowance.take(amount, per_second, now_ms),
            _ => 0,
        };
        pause(&sent.messages, messages, self.messages_per_second).max(pause(&sent.bytes, bytes, self.bytes_per_second))
    }
}

impl Allowance {
    fn take(&self, amount: u64, per_second: u64, now_ms: u64) -> u64 {
        let (now_us, cost_us) = (now_ms * 1000, amount.saturating_mul(1_000_000) / per_second.max(1));
        let next = |at| RateLimiter { reserved_until: Some(at) }.reserve(now_us.saturating_sub(BURST_US), cost_us);
        let before = self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, |at| Some(next(at)));
        next(before.unwrap_or_default()).saturating_sub(now_us).div_ceil(1000)
    }
}

/// The limits of a user on each node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UserLimits {
    /// The rate of all its clients together.
    pub rate: SendRate,
    /// The number of its clients; `None`: no limit.
    pub connections: Option<u64>,
}

/// The connected users that have limits, shared by all workers.
#[derive(Debug, Default)]
pub struct LimitedUsers(Mutex<BTreeMap<Box<str>, Weak<UserUse>>>);

/// The usage of one user.
#[derive(Debug, Default)]
struct UserUse {
    sent: Sent,
    /// The connections of each client id: for a moment there may be two, if the client connects again.
    clients: Mutex<FairShare<ClientId>>,
}

/// A connection of a user with limits. Dropping it ends it.
#[derive(Debug)]
pub struct LimitedConnection {
    /// The limits in force.
    pub limits: UserLimits,
    user: Arc<UserUse>,
    client_id: ClientId,
}

impl LimitedUsers {
    /// Counts a connection; `None` if the user has as many clients as it may have.
    pub fn enter(&self, user: &str, client_id: ClientId, limits: UserLimits) -> Option<LimitedConnection> {
        let mut users = lock(&self.0);
        let known = users.get(user).and_then(Weak::upgrade);
        let user = known.unwrap_or_else(|| {
            // Not each time, which would cost too much when everybody connects at once.
            if users.len().is_power_of_two() {
                users.retain(|_, known| known.strong_count() > 0);
            }
            let new = Arc::new(UserUse::default());
            users.insert(user.into(), Arc::downgrade(&new));
            new
        });
        drop(users);
        let mut clients = lock(&user.clients);
        let known = clients.by_key();
        if !known.contains_key(&client_id) && limits.connections.is_some_and(|max| known.len() as u64 >= max) {
            return None;
        }
        clients.add(client_id.clone(), Amount::item(0));
        drop(clients);
        Some(LimitedConnection { limits, user, client_id })
    }
}

impl LimitedConnection {
    /// Counts what was sent, and returns for how many milliseconds the client has to pause.
    pub fn count(&self, messages: u64, bytes: u64, now_ms: u64) -> u64 {
        self.limits.rate.count(&self.user.sent, messages, bytes, now_ms)
    }
}

impl Drop for LimitedConnection {
    fn drop(&mut self) {
        lock(&self.user.clients).subtract(&self.client_id, Amount::item(0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_kept_on_average_with_a_second_in_hand() {
        let (rate, sent) = (SendRate { messages_per_second: Some(10), bytes_per_second: None }, Sent::default());
        let mut now_ms = 100_000;
        // Ten at once, and then one every 100 ms.
        assert_eq!((0..10).map(|_| rate.count(&sent, 1, 1_000_000, now_ms)).sum::<u64>(), 0);
        assert_eq!(rate.count(&sent, 1, 0, now_ms), 100);
        let began = now_ms;
        for _ in 0..100 {
            now_ms += rate.count(&sent, 1, 0, now_ms);
        }
        assert!((9_900..=10_200).contains(&(now_ms - began)), "{}", now_ms - began);
        let bytes = SendRate { messages_per_second: None, bytes_per_second: Some(1000) };
        assert_eq!(bytes.count(&Sent::default(), 1, 5000, now_ms), 4000);
    }

    #[test]
    fn a_client_that_connects_again_takes_no_second_place() {
        let users = LimitedUsers::default();
        let limits = UserLimits { connections: Some(2), ..UserLimits::default() };
        let enter = |user: &str, client_id: &str| users.enter(user, client_id.into(), limits);
        let (first, second) = (enter("ann", "a").unwrap(), enter("ann", "b").unwrap());
        assert!(enter("ann", "c").is_none() && enter("bob", "c").is_some());
        let again = enter("ann", "a").unwrap();
        drop(first);
        assert!(enter("ann", "c").is_none());
        drop((again, second));
        assert!(enter("ann", "c").is_some());
        assert!(lock(&users.0).len() <= 2);
    }
}
