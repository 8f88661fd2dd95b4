//! Notices that a client with a Keep Alive of 0 has vanished.
//!
//! Other clients get no probes while they are read: their Keep Alive ends a dead connection, and a probe would wake a device that sleeps between its pings.
//!
//! The kernel probes only an idle connection, and retransmits data for a quarter of an hour. So the worker also asks it since when
//! nothing was acknowledged. Deliberately absent: `TCP_USER_TIMEOUT`, which would also end a live client that does not read.

use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};

use super::timeouts::tick_before;
use super::{Core, ticks};
use crate::connection::ConnectionKey;
use crate::limits::{
    TCP_KEEPALIVE_PROBES, TCP_KEEPALIVE_SECONDS_DEFAULT, TCP_KEEPALIVE_SECONDS_MAX, TCP_UNANSWERED_MIN,
};
use crate::transport::unanswered;

/// When probes are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Schedule {
    /// Silence before the first.
    idle: Duration,
    /// Time between unanswered ones.
    interval: Duration,
}

impl Schedule {
    /// `None` if probes are turned off.
    fn new(tcp_keepalive_seconds: Option<u16>, keep_alive_seconds_max: u16) -> Option<Schedule> {
        let seconds = tcp_keepalive_seconds.unwrap_or(match keep_alive_seconds_max {
            0 => TCP_KEEPALIVE_SECONDS_DEFAULT,
            seconds => seconds.min(TCP_KEEPALIVE_SECONDS_MAX),
        });
        // Together one and a half times the setting, as for a Keep Alive. The kernel counts in whole seconds.
        let interval = (u64::from(seconds) / u64::from(2 * TCP_KEEPALIVE_PROBES)).max(1);
        let idle = Duration::from_secs(seconds.into());
        (seconds > 0).then_some(Schedule { idle, interval: Duration::from_secs(interval) })
    }

    fn apply(self, socket: &SockRef<'_>) -> Option<()> {
        let keepalive = TcpKeepalive::new().with_time(self.idle).with_interval(self.interval);
        socket.set_tcp_keepalive(&keepalive.with_retries(TCP_KEEPALIVE_PROBES)).ok()
    }

    /// Silence after which a client is gone.
    fn timeout_ticks(self) -> u32 {
        ticks((self.idle + self.interval * TCP_KEEPALIVE_PROBES).as_millis() as u64)
    }
}

impl Core {
    /// Turns on the probes of a connection that is not read, so that its Keep Alive cannot show whether its client has vanished.
    pub(crate) fn probe_by_keep_alive(&mut self, key: ConnectionKey) -> Option<()> {
        let connection = self.connections.get(key)?;
        let seconds = connection.keep_alive_seconds.min(TCP_KEEPALIVE_SECONDS_MAX);
        let socket = SockRef::from(connection.stream.socket()?);
        // Setting them again would begin the silence anew.
        (!socket.keepalive().ok()?).then(|| Schedule::new(Some(seconds), 0)?.apply(&socket))?
    }

    /// Turns on the probes of a connection. Returns the tick for [`Core::check_tcp_keepalive`], unless there are none.
    pub(crate) fn begin_tcp_keepalive(&mut self, key: ConnectionKey) -> Option<u32> {
        let schedule = self.tcp_keepalive_schedule()?;
        let connection = self.connections.get(key)?;
        schedule.apply(&SockRef::from(connection.stream.socket()?))?;
        Some(connection.heard + schedule.timeout_ticks())
    }

    /// Ends a connection whose client's system has acknowledged nothing for too long. Otherwise returns the tick of the next check,
    /// which is `u32::MAX` if there is none.
    pub(crate) fn check_tcp_keepalive(&mut self, key: ConnectionKey) -> Option<u32> {
        let (now, schedule) = (self.now(), self.tcp_keepalive_schedule());
        let connection = self.connections.get(key)?;
        let (Some(schedule), Some(socket)) = (schedule, connection.stream.socket()) else { return Some(u32::MAX) };
        let timeout = schedule.timeout_ticks();
        if now >= connection.heard + timeout
            && let Some(unanswered) = unanswered(socket)
        {
            connection.heard = connection.heard.max(tick_before(now, unanswered.silence));
            if now >= connection.heard + timeout && unanswered.attempts >= TCP_UNANSWERED_MIN {
                if let Some(buffer) = connection.stream.send_buffer() {
                    buffer.discard_at_close();
                }
                self.lost(key.slot);
                return None;
            }
        }
        Some((connection.heard + timeout).max(now + ticks(schedule.interval.as_millis() as u64)))
    }

    fn tcp_keepalive_schedule(&self) -> Option<Schedule> {
        Schedule::new(self.connections.limits.tcp_keepalive_seconds, self.connections.limits.keep_alive_seconds_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_follow_their_setting_or_else_the_longest_keep_alive() {
        for (tcp_keepalive_seconds, keep_alive_seconds_max, expected) in [
            (None, 0, Some((300, 30))),
            (None, 5, Some((5, 1))),
            (None, u16::MAX, Some((32_767, 3_276))),
            (Some(60), 5, Some((60, 6))),
            (Some(0), 5, None),
        ] {
            let schedule = Schedule::new(tcp_keepalive_seconds, keep_alive_seconds_max);
            assert_eq!(schedule.map(|schedule| (schedule.idle.as_secs(), schedule.interval.as_secs())), expected);
        }
    }
}
