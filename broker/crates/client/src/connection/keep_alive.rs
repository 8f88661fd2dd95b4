//! When a PINGREQ is due: to show the broker that the client lives ([MQTT-3.1.2-20]), or to find out whether the broker does.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

use crate::error::Error;

pub(super) struct KeepAlive {
    /// The longest time without sending; `None` without a Keep Alive.
    interval: Option<Duration>,
    silence_max: Duration,
    sent_at: Instant,
    heard_at: Instant,
    /// When the first PINGREQ since `heard_at` was due. The broker's time counts from then, since the caller may have been away before.
    asked_at: Option<Instant>,
    timer: Pin<Box<Sleep>>,
}

impl KeepAlive {
    pub(super) fn new(keep_alive_seconds: u16, silence_max: Duration) -> KeepAlive {
        // The last quarter is left for the packet's way.
        let interval = (keep_alive_seconds > 0).then(|| Duration::from_secs(keep_alive_seconds.into()) * 3 / 4);
        let (now, timer) = (Instant::now(), Box::pin(sleep(silence_max)));
        KeepAlive { interval, silence_max, sent_at: now, heard_at: now, asked_at: None, timer }
    }

    pub(super) fn sent(&mut self, now: Instant) {
        self.sent_at = now;
    }

    /// The broker has given a sign of life.
    pub(super) fn heard(&mut self, now: Instant) {
        (self.heard_at, self.asked_at) = (now, None);
    }

    /// Ready when a PINGREQ is to be sent, or with an error when the broker has been silent for too long.
    pub(super) fn poll_ping(&mut self, context: &mut Context<'_>, now: Instant) -> Poll<Result<(), Error>> {
        let silence_ends = match self.asked_at {
            None => self.heard_at + self.silence_max / 4,
            Some(asked_at) => asked_at + self.silence_max * 3 / 4,
        };
        let due = self.interval.map_or(silence_ends, |interval| silence_ends.min(self.sent_at + interval));
        let gives_up = self.asked_at.is_some() && due == silence_ends;
        // Only the timer gives up. When it fires, the runtime has also looked at the stream, where an answer may have waited.
        if gives_up || now < due {
            if self.timer.deadline() != due {
                self.timer.as_mut().reset(due);
            }
            ready!(self.timer.as_mut().poll(context));
        }
        if gives_up {
            return Poll::Ready(Err(Error::Silent(self.silence_max)));
        }
        self.sent_at = now;
        self.asked_at.get_or_insert(now);
        Poll::Ready(Ok(()))
    }
}
