//! The longest time for which each thread's event loop was held up, measured by how late a timer of that thread runs.
//!
//! The part of a step before the timer is due goes unseen, so the timer is short while the thread is busy. On an idle thread it is due
//! just after the thread's own [`tick`], which sets it again and so saves a wake-up. Deliberately absent: timing each task, which would
//! cost something for every message.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::mutex::lock;

/// For so long a step is remembered, and for at most [`PERIOD`] more.
const WINDOW: Duration = Duration::from_secs(60);
/// Of the steps that end within this time, only the longest is kept.
const PERIOD: Duration = Duration::from_secs(5);
/// The timer of a busy thread.
const BUSY_INTERVAL: Duration = Duration::from_millis(10);
/// A thread is busy if it runs for more than one part in so many of the time.
const BUSY_PARTS: u32 = 8;
/// The timer of an idle thread is due so long after its tick, since timers are rounded up to milliseconds.
const TICK_MARGIN: Duration = Duration::from_millis(3);

static THREADS: Mutex<Vec<(String, Weak<Mutex<Steps>>)>> = Mutex::new(Vec::new());

thread_local! {
    static TICKED: Arc<Notify> = Arc::default();
}

/// The longest step of each watched thread within about the last minute, by its name. A step that has not ended counts too.
pub fn longest() -> BTreeMap<String, Duration> {
    let (now, mut longest) = (Instant::now(), BTreeMap::<String, Duration>::new());
    for (name, steps) in lock(&THREADS).iter() {
        let Some(steps) = steps.upgrade() else { continue };
        // Names repeat in a process that runs several nodes.
        let known = longest.entry(name.clone()).or_default();
        *known = lock(&steps).longest(now).max(*known);
    }
    longest
}

/// Watches the calling thread until the returned task, which it must run, is dropped. The thread should call [`tick`] at
/// `tick_interval`.
pub fn watch(name: String, tick_interval: Duration) -> impl Future<Output = ()> {
    let steps = Arc::new(Mutex::new(Steps { due: Instant::now(), periods: VecDeque::new() }));
    let mut threads = lock(&THREADS);
    threads.retain(|(_, steps)| steps.strong_count() > 0);
    threads.push((name, Arc::downgrade(&steps)));
    follow(steps, TICKED.with(Arc::clone), tick_interval)
}

/// The calling thread has woken up for its periodic work.
pub fn tick() {
    TICKED.with(|ticked| ticked.notify_waiters());
}

async fn follow(steps: Arc<Mutex<Steps>>, ticked: Arc<Notify>, tick_interval: Duration) {
    let (mut judged_at, mut used_before, mut is_busy) = (Instant::now(), processor_time(), true);
    loop {
        let now = Instant::now();
        if now - judged_at >= tick_interval / 2 {
            let used = processor_time();
            is_busy = used.saturating_sub(used_before) > (now - judged_at) / BUSY_PARTS;
            (judged_at, used_before) = (now, used);
        }
        let due = now + if is_busy { BUSY_INTERVAL } else { tick_interval + TICK_MARGIN };
        lock(&steps).record(now, due);
        // Either outcome shows that the event loop runs.
        let _ = timeout_at(due, ticked.notified()).await;
    }
}

/// For how long the calling thread has run; zero if the kernel does not tell.
fn processor_time() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: it only writes to `time`, which outlives the call.
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// The recent steps of one thread.
struct Steps {
    /// When its timer should run next.
    due: Instant,
    /// The beginning of each period and its longest step, oldest first.
    periods: VecDeque<(Instant, Duration)>,
}

impl Steps {
    fn record(&mut self, now: Instant, next_due: Instant) {
        let step = now.saturating_duration_since(std::mem::replace(&mut self.due, next_due));
        match self.periods.back_mut() {
            Some((began, longest)) if now < *began + PERIOD => *longest = step.max(*longest),
            _ => {
                self.periods.retain(|(began, _)| now < *began + PERIOD + WINDOW);
                self.periods.push_back((now, step));
            }
        }
    }

    fn longest(&self, now: Instant) -> Duration {
        let recent = self.periods.iter().filter(|(began, _)| now < *began + PERIOD + WINDOW);
        recent.map(|(_, step)| *step).fold(now.saturating_duration_since(self.due), Duration::max)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, sleep};

    use super::*;

    const TICK: Duration = Duration::from_millis(100);

    #[tokio::test(start_paused = true)]
    async fn a_step_is_shown_for_a_minute_and_waiting_for_work_is_none() {
        let watching = tokio::spawn(watch("held".into(), TICK));
        sleep(WINDOW).await;
        assert!(longest()["held"] < BUSY_INTERVAL);
        advance(20 * TICK).await;
        sleep(WINDOW - TICK).await;
        assert!((18 * TICK..=20 * TICK).contains(&longest()["held"]), "{:?}", longest());
        sleep(PERIOD + 2 * TICK).await;
        assert!(longest()["held"] < BUSY_INTERVAL);
        watching.abort();
        watching.await.unwrap_err();
        assert_eq!(longest().get("held"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_step_that_does_not_end_is_shown() {
        let _never_run = watch("stuck".into(), TICK);
        sleep(2 * WINDOW).await;
        assert!(longest()["stuck"] >= 2 * WINDOW);
    }
}
