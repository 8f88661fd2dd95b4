//! The bound on a source's requests in flight.
//!
//! Logins and checks of topics take turns, and so do the addresses within each. Neither class gets the last quarter of the slots, so
//! an address for logins that hangs does not stop the connected clients, nor the other way round.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use mqtt_model::flow::{Queue as _, RoundRobin};
use mqtt_runtime::mutex::lock;
use tokio::sync::oneshot;

use super::Class;

pub(super) struct Slots(Arc<Mutex<State>>);

/// The right to one request.
pub(super) struct Slot {
    /// `None` if nobody has taken it.
    state: Option<Arc<Mutex<State>>>,
    class: Class,
}

#[derive(Default)]
struct State {
    slots_max: usize,
    classes: [OfClass; 2],
}

#[derive(Default)]
struct OfClass {
    in_flight: usize,
    waiting: usize,
    queue: RoundRobin<Option<IpAddr>, VecDeque<oneshot::Sender<Slot>>>,
}

impl Slots {
    pub(super) fn new(slots_max: usize) -> Slots {
        Slots(Arc::new(Mutex::new(State { slots_max, ..State::default() })))
    }

    pub(super) async fn acquire(&self, class: Class, address: Option<IpAddr>) -> Option<Slot> {
        let (sender, slot) = oneshot::channel();
        {
            let own = &mut lock(&self.0).classes[class as usize];
            own.waiting += 1;
            own.queue.queue(address).push_back(sender);
        }
        hand_out(&self.0, class);
        slot.await.ok()
    }

    /// The requests in flight, and those that wait.
    pub(super) fn usage(&self) -> (usize, usize) {
        let state = lock(&self.0);
        (state.in_flight(), state.classes.iter().map(|class| class.waiting).sum())
    }
}

impl State {
    fn in_flight(&self) -> usize {
        self.classes.iter().map(|class| class.in_flight).sum()
    }

    fn has_room(&self, class: Class) -> bool {
        self.in_flight() < self.slots_max
            && self.classes[class as usize].in_flight < self.slots_max - self.slots_max / 4
    }
}

/// Gives free slots to the waiting requests of a class.
fn hand_out(shared: &Arc<Mutex<State>>, class: Class) {
    let mut state = lock(shared);
    while state.has_room(class)
        && let own = &mut state.classes[class as usize]
        && let Some(waiter) = own.queue.pop()
    {
        own.waiting -= 1;
        match waiter.send(Slot { state: Some(shared.clone()), class }) {
            Ok(()) => own.in_flight += 1,
            Err(mut unwanted) => drop(unwanted.state.take()),
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let Some(state) = &self.state else { return };
        lock(state).classes[self.class as usize].in_flight -= 1;
        hand_out(state, if self.class == Class::Login { Class::Topic } else { Class::Login });
        hand_out(state, self.class);
    }
}
