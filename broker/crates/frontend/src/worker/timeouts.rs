//! One timer for all connections of a worker, a wheel of ticks, and the timeouts that it checks.
//!
//! A connection has one valid entry. When it is due, the worker checks whether the client was active since, and moves
//! the entry to the new deadline. So a packet costs no more than storing the current tick.

use mqtt_model::protocol::{ReasonCode, ReasonString};

use super::Core;
use crate::connection::{ConnectionKey, ProofStep, State};
use crate::limits::{ADMISSION_TIMEOUT_MS, CHECK_TIMEOUT_MS, TICK_MS, WHEEL_TICKS};

/// Connections by the tick at which they are checked.
#[derive(Debug)]
pub(crate) struct Wheel {
    now: u32,
    places: Box<[Vec<ConnectionKey>]>,
}

impl Default for Wheel {
    fn default() -> Self {
        Wheel { now: 0, places: vec![Vec::new(); WHEEL_TICKS as usize].into() }
    }
}

impl Wheel {
    /// The current tick.
    pub(crate) fn now(&self) -> u32 {
        self.now
    }

    /// Schedules a connection for tick `at`, or earlier if that is more than one revolution of the wheel away; returns the tick.
    pub(crate) fn schedule(&mut self, key: ConnectionKey, at: u32) -> u32 {
        let ahead = at.saturating_sub(self.now).clamp(1, WHEEL_TICKS - 1);
        self.places[((self.now + ahead) % WHEEL_TICKS) as usize].push(key);
        self.now + ahead
    }

    /// Advances by one tick and returns the connections to check.
    pub(crate) fn advance(&mut self) -> Vec<ConnectionKey> {
        self.now += 1;
        std::mem::take(&mut self.places[(self.now % WHEEL_TICKS) as usize])
    }
}

/// Number of ticks that last at least `ms`.
pub(crate) fn ticks(ms: u64) -> u32 {
    // One more, since a part of the current tick has passed.
    ms.div_ceil(TICK_MS) as u32 + 1
}

/// Ticks without a packet after which a connection with this Keep Alive is closed; 0 for never.
pub(crate) fn silence_ticks_max(keep_alive_seconds: u16) -> u32 {
    if keep_alive_seconds == 0 { 0 } else { ticks(u64::from(keep_alive_seconds) * 1500) }
}

/// The tick that was `span` before the tick `now`.
pub(crate) fn tick_before(now: u32, span: std::time::Duration) -> u32 {
    now.saturating_sub(u32::try_from(span.as_millis() / u128::from(TICK_MS)).unwrap_or(u32::MAX))
}

impl Core {
    /// Checks whether a connection has been silent for too long.
    pub(crate) fn check_timeout(&mut self, key: ConnectionKey) {
        let now = self.now();
        let connect_ticks = ticks(self.connections.limits.connect_ms);
        let linger_ticks = ticks(self.connections.limits.linger_ms);
        if self.connections.get(key).is_none_or(|connection| connection.due != now) {
            // The connection has ended or has a newer entry.
            return;
        }
        let Some(login_due) = self.check_login(key) else { return };
        let Some(waiting_due) = self.check_waiting(key) else { return };
        let other_due = login_due
            .min(waiting_due)
            .min(self.check_repetition(key))
            .min(self.check_postponed(key))
            .min(self.check_held_packet(key).unwrap_or(u32::MAX));
        let Some(connection) = self.connections.get(key) else { return };
        let silence_ticks_max = match connection.state {
            // The client is not slow while its password waits to be checked.
            State::Authenticating(ref proof) if !matches!(proof.step, ProofStep::Scram(_)) => {
                connect_ticks.max(ticks(CHECK_TIMEOUT_MS))
            }
            State::Connecting | State::Authenticating(_) => connect_ticks,
            State::Opening(_) if self.admission.has_connect(key) => connect_ticks.max(ticks(ADMISSION_TIMEOUT_MS)),
            State::Opening(_) | State::Orphan(_) => return,
            State::Open(_) => silence_ticks_max(connection.keep_alive_seconds),
            State::Closing { .. } => linger_ticks,
        };
        if silence_ticks_max == 0 {
            if let Some(due) = self.check_tcp_keepalive(key).map(|due| due.min(other_due))
                && due < u32::MAX
            {
                self.connections.check_at(key, due);
            }
            return;
        }
        if now >= connection.heard + silence_ticks_max
            && let (State::Open(_), Some(quiet)) = (&connection.state, connection.stream.quiet())
        {
            connection.heard = connection.heard.max(tick_before(now, quiet.receiving));
        }
        let deadline = connection.heard + silence_ticks_max;
        if now < deadline {
            return self.connections.check_at(key, deadline.min(other_due));
        }
        match connection.state {
            // [MQTT-3.1.2-22]
            State::Open(_) if connection.pauses.none() => {
                let keep_alive_seconds = connection.keep_alive_seconds;
                self.connections.counters.keep_alive_timeouts += 1;
                let words = "nothing came for one and a half times the keep alive, which is {} s";
                let words = ReasonString::with(words, keep_alive_seconds);
                self.fail_oldest_lease(key.slot);
                self.disconnect(key.slot, ReasonCode::KEEP_ALIVE_TIMEOUT.with_reason(words));
            }
            // The client is paused, so its silence means nothing.
            State::Open(_) => {
                connection.heard = now;
                self.connections.check_at(key, other_due.min(now + silence_ticks_max));
            }
            State::Connecting => {
                self.connections.counters.refused_connect_ms += 1;
                self.remove(key.slot);
            }
            State::Authenticating(_) => {
                self.connections.counters.refused_connect_ms += 1;
                self.authentication_timed_out(key);
            }
            State::Opening(_) => {
                self.connections.counters.refused_connect_ms += 1;
                let words = "more clients connect than the cluster can admit at a time; try again";
                self.refuse_waiting(key, ReasonCode::SERVER_BUSY.with_reason(words));
            }
            _ => self.remove(key.slot),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_comes_up_once_and_not_late() {
        let mut wheel = Wheel::default();
        let deadlines = [1, 2, WHEEL_TICKS - 1, WHEEL_TICKS, 3 * WHEEL_TICKS + 5];
        for (slot, at) in deadlines.iter().enumerate() {
            wheel.schedule(ConnectionKey { slot: slot as u32, generation: 0 }, *at);
        }
        let mut due = Vec::new();
        while due.len() < deadlines.len() {
            for key in wheel.advance() {
                let at = deadlines[key.slot as usize];
                assert!(wheel.now() <= at);
                if wheel.now() < at {
                    wheel.schedule(key, at);
                } else {
                    due.push(key.slot);
                }
            }
        }
        assert_eq!(due, [0, 1, 2, 3, 4]);
    }

    #[test]
    fn a_span_is_never_cut_short() {
        assert_eq!(ticks(0), 1);
        assert!(u64::from(ticks(1_500) - 1) * TICK_MS >= 1_500);
    }
}
