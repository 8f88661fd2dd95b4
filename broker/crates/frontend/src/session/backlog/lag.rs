//! Whether a client lags: its backlog is long, and a message waits in it for longer than publishers should.
//!
//! Messages carry no time. One at a time is watched instead: the last of the backlog, until the client has taken it.

/// The delay of one backlog.
#[derive(Debug, Default)]
pub(super) struct Lag {
    /// The messages that the client has to take, up to the one that is watched.
    ahead: usize,
    /// The tick since which that one is watched.
    since: u32,
    is_lagging: bool,
}

impl Lag {
    pub(super) const NONE: Lag = Lag { ahead: 0, since: 0, is_lagging: false };

    pub(super) fn is_lagging(&self) -> bool {
        self.is_lagging
    }

    /// The client has taken a message.
    pub(super) fn take(&mut self) {
        self.ahead = self.ahead.saturating_sub(1);
    }

    /// Called at every tick, with the number of messages that wait. A client lags until it takes its backlog in time again, however
    /// short that is: publishers that wait for it keep it short.
    pub(super) fn check(&mut self, now: u32, ticks_max: u32, waiting: usize, is_congested: bool) {
        let is_late = now >= self.since + ticks_max;
        if self.ahead == 0 {
            self.is_lagging &= is_late;
            (self.ahead, self.since) = (waiting, now);
        } else {
            self.is_lagging |= is_late && is_congested;
            self.ahead = self.ahead.min(waiting);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_lags_while_it_needs_too_long_for_its_backlog() {
        let (mut lag, mut now) = (Lag::NONE, 0);
        let mut lags_at = |per_tick: usize, is_congested| {
            for _ in 0..20 {
                now += 1;
                (0..per_tick).for_each(|_| lag.take());
                lag.check(now, 3, 600, is_congested);
            }
            lag.is_lagging()
        };
        assert_eq!([lags_at(300, true), lags_at(0, false), lags_at(0, true)], [false, false, true]);
        assert_eq!([lags_at(100, false), lags_at(300, true), lags_at(100, true)], [true, false, true]);
    }
}
