//! K19: each connection is one `online` and one `offline`, in order, and the retained state is true after every fault.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, bail};
use mqtt_model::message::QoS;
use mqtt_model::presence::Settings;
use mqtt_shard::presence::{Payload, State};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};

use crate::brokers::{Brokers, HOSTS};
use crate::client::{Dial, Event, PING_EVERY, Receiver, Sender, connect};
use crate::fault::{Fault, inflict};
use crate::seeds::try_all;
use crate::world::{World, simulate};
use crate::{SETTLE_TIMEOUT, identity, spoilt};

const DEVICES: usize = 10;
const FAULTS: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A client that comes and goes in every way, until the run ends. Then it stays, or stays away.
#[derive(Default)]
struct Device {
    client_id: String,
    stays: bool,
    is_ending: Cell<bool>,
    /// It has done what it does at the end.
    is_settled: Cell<bool>,
    connacks: Cell<usize>,
}

/// The events that a subscriber has got for each client, without repetitions.
#[derive(Default)]
struct Watcher {
    events: RefCell<BTreeMap<String, Vec<Payload>>>,
    is_subscribed: Cell<bool>,
}

impl Device {
    async fn live(self: Rc<Self>, world: Rc<World>, dials: Vec<Dial>) {
        let mut taken_over = Vec::new();
        while self.stays || !self.is_ending.get() {
            let identity = identity(&self.client_id, world.draw(0..2) == 0);
            let Ok((mut sender, mut receiver, _)) = connect(&dials[world.draw(0..3) as usize], &identity).await else {
                sleep(RETRY_PAUSE).await;
                continue;
            };
            self.connacks.update(|count| count + 1);
            taken_over.clear();
            if self.stays && self.is_ending.get() {
                self.is_settled.set(true);
                let _ = next(&mut sender, &mut receiver).await;
                self.is_settled.set(false);
                continue;
            }
            let _ = timeout(Duration::from_millis(world.draw(0..1_500)), receiver.next()).await;
            match world.draw(0..3) {
                0 => drop(sender.disconnect().await),
                1 => drop((sender, receiver)),
                _ => taken_over.push((sender, receiver)),
            }
            world.wait_ms(0..300).await;
        }
        self.is_settled.set(true);
    }

    fn state(&self) -> Option<State> {
        Some(if self.stays { State::Online } else { State::Offline })
    }
}

impl Watcher {
    fn start(client_id: &str, persistent: bool, dials: &[Dial]) -> Rc<Watcher> {
        let (watcher, identity, dials) = (Rc::<Watcher>::default(), identity(client_id, persistent), dials.to_vec());
        let running = watcher.clone();
        spawn_local(async move {
            for dial in dials.iter().cycle() {
                if let Ok((sender, receiver, is_resumed)) = connect(dial, &identity).await {
                    let _ = running.read(sender, receiver, is_resumed).await;
                }
                sleep(RETRY_PAUSE).await;
            }
        });
        watcher
    }

    async fn read(&self, mut sender: Sender, mut receiver: Receiver, is_resumed: bool) -> Result<()> {
        if !is_resumed || !self.is_subscribed.get() {
            self.events.take();
            sender.subscribe(1, QoS::AtLeastOnce, &["$SYS/presence/#"]).await?;
        }
        loop {
            match next(&mut sender, &mut receiver).await? {
                Event::Publish { packet_id, payload, .. } => {
                    self.add(serde_json::from_slice(&payload).expect("an event is JSON"));
                    sender.acknowledge(packet_id).await?;
                }
                event if event.grants() => self.is_subscribed.set(true),
                other => bail!("{other:?}"),
            }
        }
    }

    fn add(&self, event: Payload) {
        let mut events = self.events.borrow_mut();
        let known = events.entry(event.client_id.to_string()).or_default();
        if !known.contains(&event) {
            known.push(event);
        }
    }

    fn of(&self, device: &Device) -> Vec<Payload> {
        self.events.borrow().get(&device.client_id).cloned().unwrap_or_default()
    }

    /// The devices whose last event is not their state.
    fn wrong(&self, devices: &[Rc<Device>]) -> Vec<(String, Option<Payload>)> {
        let last = devices.iter().map(|device| (device, self.of(device).pop()));
        let wrong = last.filter(|(device, last)| last.as_ref().map(|last| last.state) != device.state());
        wrong.map(|(device, last)| (device.client_id.clone(), last)).collect()
    }
}

/// The next packet, with pings meanwhile.
async fn next(sender: &mut Sender, receiver: &mut Receiver) -> Result<Event> {
    loop {
        match timeout(PING_EVERY, receiver.next()).await {
            Ok(event) => return event,
            Err(_) => sender.ping().await.and(receiver.check_alive())?,
        }
    }
}

async fn until<T: std::fmt::Debug>(what: &str, obstacles: impl Fn() -> Vec<T>) {
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    while !obstacles().is_empty() {
        assert!(Instant::now() < deadline, "{what}: {:#?}", obstacles());
        sleep(RETRY_PAUSE).await;
    }
}

fn assert_in_order(events: &[Payload]) {
    for pair in events.windows(2) {
        let is_next = pair[0].state != pair[1].state && pair[0].sequence < pair[1].sequence;
        assert!(is_next && pair[0].time <= pair[1].time, "{pair:#?}");
    }
}

pub(crate) fn devices_under_faults(seed: u64) {
    simulate(seed, async |world| {
        let brokers = Brokers::prepare(&world, spoilt::honest, false);
        brokers.presence.replace(Some(Settings { client_ids: vec!["device/*".into()], ..Settings::default() }));
        HOSTS.iter().for_each(|host| brokers.boot(host));
        brokers.until_whole().await;
        let dials = HOSTS.map(|host| brokers.dial(host)).to_vec();
        let recorder = Watcher::start("recorder", true, &dials);
        until("a SUBACK", || Vec::from_iter((!recorder.is_subscribed.get()).then_some("recorder"))).await;
        let device =
            |number| Device { client_id: format!("device/{number}"), stays: number % 2 == 0, ..Device::default() };
        let devices: Vec<_> = (0..DEVICES).map(device).map(Rc::new).collect();
        devices.iter().for_each(|device| drop(spawn_local(device.clone().live(world.clone(), dials.clone()))));
        let mut watchers = vec![recorder.clone()];
        for number in 0..FAULTS {
            world.wait_ms(500..1_500).await;
            watchers.push(Watcher::start(&format!("late {number}"), false, &dials[number as usize % 3..]));
            inflict(&world, &brokers, if number == 0 { Fault::Kill } else { Fault::draw(&world) }).await;
        }
        brokers.until_whole().await;
        devices.iter().for_each(|device| device.is_ending.set(true));
        let unsettled = || devices.iter().filter(|device| !device.is_settled.get()).map(|device| &device.client_id);
        until("devices that settle", || unsettled().collect()).await;
        // No delay is set, so a state that changes after this is wrong too.
        for last in ["first", "second"] {
            watchers.push(Watcher::start(last, false, &dials));
            until("true states", || watchers.iter().flat_map(|watcher| watcher.wrong(&devices)).collect()).await;
            world.wait_ms(3_000..3_001).await;
        }
        for device in &devices {
            let events = recorder.of(device);
            assert_eq!(events[0].state, State::Online, "{}", device.client_id);
            assert!(
                events.len().div_ceil(2) >= device.connacks.get(),
                "{} CONNACKs: {events:#?}",
                device.connacks.get()
            );
            watchers.iter().for_each(|watcher| assert_in_order(&watcher.of(device)));
        }
        assert_eq!(recorder.events.borrow().len(), DEVICES, "only the chosen clients have presence");
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn presence_is_true_under_faults_of_every_kind() {
    try_all("k19::presence_is_true_under_faults_of_every_kind", 6, devices_under_faults);
}
