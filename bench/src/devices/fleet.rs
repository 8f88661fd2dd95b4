//! All devices, which wait in line for one of a few places in which to be awake.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use rand::seq::IndexedRandom as _;
use tokio::time::{Instant, sleep, sleep_until};

use super::connection::{Failure, back_off, within};
use super::device::{Commands, Device};
use super::reasons::Reasons;
use super::thread::{Shared, Thread};

const VISIT_MAX: Duration = Duration::from_secs(60);
/// How often an empty place looks for a device.
const IDLE: Duration = Duration::from_millis(500);
/// Before a check, one device in so many does not wake: that would empty its queue and replace its state.
const SLEEPER_EVERY: u32 = 4;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Activity {
    #[default]
    Sleep,
    /// Each device wakes once.
    Fill,
    /// The devices wake in turn without end.
    Wake { rate: Option<u32>, has_sleepers: bool },
    /// Each device is checked once.
    Verify,
}

#[derive(Default)]
pub(super) struct Fleet {
    pub(super) devices: Vec<Device>,
    /// The commands that the cluster has acknowledged.
    pub(super) due: Commands,
    pub(super) tally: Tally,
    /// The number of devices that are connecting or connected.
    awake: u32,
    activity: Activity,
    line: VecDeque<u32>,
    next_turn: Option<Instant>,
}

#[derive(Default)]
pub(super) struct Tally {
    pub(super) woken: u32,
    pub(super) refused: Reasons,
    pub(super) lost: Reasons,
}

/// Each connection goes to any of the nodes that are `serving`, as through a load balancer.
pub(super) fn spawn(fleet: &Shared<Fleet>, places: u32, serving: &Shared<Vec<SocketAddr>>) -> Result<Thread> {
    Thread::spawn("devices", (0..places).map(|_| run_place(fleet.clone(), serving.clone())))
}

impl Fleet {
    /// Between two other activities, the fleet must sleep until no device is awake.
    pub(super) fn begin(&mut self, activity: Activity) {
        let takes_part = |number: &u32| match activity {
            Activity::Sleep | Activity::Wake { rate: Some(0), .. } => false,
            Activity::Wake { has_sleepers: true, .. } => !number.is_multiple_of(SLEEPER_EVERY),
            Activity::Fill | Activity::Wake { .. } | Activity::Verify => true,
        };
        if std::mem::replace(&mut self.activity, activity) != activity {
            self.line = (0..self.devices.len() as u32).filter(takes_part).collect();
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.line.is_empty() && self.awake == 0
    }

    /// When the next device may wake, if the rate is limited.
    fn reserve_turn(&mut self) -> Option<Instant> {
        let Activity::Wake { rate: Some(rate @ 1..), .. } = self.activity else { return None };
        let turn = self.next_turn.max(Some(Instant::now()))?;
        self.next_turn = Some(turn + Duration::from_secs(1) / rate);
        Some(turn)
    }

    fn take(&mut self) -> Option<(Device, Activity, Commands)> {
        let number = self.line.pop_front()?;
        self.awake += 1;
        Some((self.devices[number as usize], self.activity, self.due))
    }

    fn put_back(&mut self, device: Device, result: Result<(), Failure>) {
        let before = std::mem::replace(&mut self.devices[device.number as usize], device);
        self.awake -= 1;
        if let (None, Some(loss)) = (before.loss, device.loss) {
            self.tally.lost.count(loss);
        }
        match result {
            Ok(()) => self.tally.woken += 1,
            Err(failure) => self.tally.refused.count(failure),
        }
        match self.activity {
            Activity::Wake { .. } => self.line.push_back(device.number),
            Activity::Fill | Activity::Verify if result.is_err() => self.line.push_front(device.number),
            Activity::Fill | Activity::Verify | Activity::Sleep => {}
        }
    }
}

async fn run_place(fleet: Shared<Fleet>, serving: Shared<Vec<SocketAddr>>) {
    sleep(IDLE.mul_f64(rand::random())).await;
    loop {
        let turn = fleet.lock().reserve_turn();
        if let Some(turn) = turn {
            sleep_until(turn).await;
        }
        let node = serving.lock().choose(&mut rand::rng()).copied();
        let Some((node, (mut device, activity, due))) = node.and_then(|node| Some((node, fleet.lock().take()?))) else {
            sleep(IDLE).await;
            continue;
        };
        let result = match activity {
            Activity::Verify => within(VISIT_MAX, device.verify(node, due)).await,
            _ => within(VISIT_MAX, device.wake(node, due)).await,
        };
        fleet.lock().put_back(device, result);
        if result.is_err() {
            back_off().await;
        }
    }
}
