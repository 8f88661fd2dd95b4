//! Storms of logins at three nodes that share one server, in simulated time.

use std::cell::Cell;
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::sources::gate::{Caller, Class, Failure, Gate};
use crate::sources::{Options, Subject};

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(5);

struct Cluster {
    nodes: [Gate; 3],
    /// The time of a check, for which the server does nothing else. It also finishes the checks that nobody waits for any more.
    work: Cell<Duration>,
    /// The further time of a request, which passes in parallel.
    delay: Cell<Duration>,
    busy_until: Cell<Instant>,
    checks: Cell<u32>,
}

impl Cluster {
    fn new(work_ms: u64, delay_ms: u64) -> Cluster {
        Cluster::with_timeout(TIMEOUT, work_ms, delay_ms)
    }

    fn with_timeout(timeout: Duration, work_ms: u64, delay_ms: u64) -> Cluster {
        let node = |_| Gate::new("test".into(), Options { timeout, requests_max: 128, ..Options::default() });
        let (work, delay) = (Duration::from_millis(work_ms).into(), Duration::from_millis(delay_ms).into());
        Cluster { nodes: std::array::from_fn(node), work, delay, busy_until: Instant::now().into(), checks: 0.into() }
    }

    /// Devices arrive evenly within `spread`, and try again 2 s after a failure. Returns the time until all are in.
    async fn storm(&self, devices: u32, spread: Duration, patience: Duration) -> Duration {
        let began = Instant::now();
        let device = async |number| {
            sleep(spread * number / devices).await;
            while !self.log_in(number, patience).await {
                sleep(2 * SECOND).await;
            }
        };
        timeout(1000 * SECOND, join_all((0..devices).map(device))).await.expect("the storm never ends");
        began.elapsed()
    }

    async fn log_in(&self, number: u32, patience: Duration) -> bool {
        let subject = Subject::new(Some(&number.to_string()), "id", Some(number.to_be_bytes().into()));
        let gives_up_at = Instant::now() + patience;
        let has_gone = || Instant::now() >= gives_up_at;
        let caller = Caller { class: Class::Login, subject: &subject, has_gone: &has_gone };
        let answer = self.nodes[number as usize % 3].ask(caller, &[], async || self.check().await);
        timeout_at(gives_up_at, answer).await.is_ok_and(|answer| answer.is_ok())
    }

    async fn check(&self) -> Result<usize, Failure> {
        self.checks.set(self.checks.get() + 1);
        self.busy_until.set(self.busy_until.get().max(Instant::now()) + self.work.get());
        let answer =
            timeout(self.nodes[0].options.timeout, sleep_until(self.busy_until.get() + self.delay.get())).await;
        answer.map(|()| 0).map_err(|_| Failure::Outage(anyhow!("timeout")))
    }

    fn timeouts(&self) -> u64 {
        self.nodes.iter().map(|node| node.status().failures).sum()
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_checks_one_password_at_a_time_is_not_overrun() {
    let cluster = Cluster::new(100, 0);
    let took = cluster.storm(300, Duration::ZERO, 30 * SECOND).await;
    assert!(took < 40 * SECOND && cluster.checks.get() < 350, "{took:?}, {:?}", cluster.checks);
    assert_eq!(cluster.timeouts(), 0);
}

#[tokio::test(start_paused = true)]
async fn timeouts_shrink_the_window_until_a_very_slow_server_keeps_up() {
    let cluster = Cluster::new(1000, 0);
    let took = cluster.storm(60, Duration::ZERO, 30 * SECOND).await;
    assert!(took < 120 * SECOND && cluster.timeouts() > 0, "{took:?}, {} timeouts", cluster.timeouts());
}

#[tokio::test(start_paused = true)]
async fn a_server_that_works_in_parallel_soon_gets_all_requests() {
    // With the whole window from the start, these would take 0.42 s, 21 s and 63 s.
    for (delay_ms, took_max) in [(20, SECOND * 6 / 10), (1000, 30 * SECOND), (3000, 100 * SECOND)] {
        let took = Cluster::new(0, delay_ms).storm(6000, Duration::ZERO, 1000 * SECOND).await;
        assert!(took < took_max, "{delay_ms} ms: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_has_become_slow_but_is_not_overloaded_starves_nobody() {
    for seconds in [2, 3, 4] {
        let cluster = Cluster::new(0, 20);
        cluster.storm(3, Duration::ZERO, SECOND).await;
        cluster.delay.set(seconds * SECOND);
        let took = cluster.storm(300, SECOND / 2, 10 * SECOND).await;
        assert!(took < 45 * SECOND && cluster.timeouts() == 0, "{seconds} s: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_becomes_slow_during_a_storm_starves_nobody() {
    let cluster = Cluster::new(0, 20);
    let slow_down = async {
        sleep(SECOND * 3 / 100).await;
        cluster.delay.set(4 * SECOND);
    };
    let (took, ()) = join(cluster.storm(300, Duration::ZERO, 10 * SECOND), slow_down).await;
    assert!(took > 4 * SECOND && took < 45 * SECOND, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn each_storm_starts_with_a_small_window() {
    let cluster = Cluster::new(0, 20);
    cluster.storm(3000, Duration::ZERO, 30 * SECOND).await;
    cluster.work.set(SECOND / 10);
    cluster.storm(300, Duration::ZERO, 30 * SECOND).await;
    assert_eq!(cluster.timeouts(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_long_timeout_locks_out_no_clients_that_give_up_sooner() {
    // The server needs 45 s.
    for (timeout, patience) in [(5, 5), (15, 5), (30, 10)] {
        let cluster = Cluster::with_timeout(timeout * SECOND, 150, 0);
        let took = cluster.storm(300, Duration::ZERO, patience * SECOND).await;
        assert!(took < 100 * SECOND, "{timeout} s, {patience} s: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_storm_ends_although_its_clients_give_up_and_try_again() {
    // The server needs 150 s.
    for patience in [10 * SECOND, 30 * SECOND] {
        let took = Cluster::new(100, 0).storm(1500, 30 * SECOND, patience).await;
        assert!(took < 330 * SECOND, "{patience:?}: {took:?}");
    }
}
