//! The clients of one process, and what they have met. They run on a thread of their own, so that their tally can be read however
//! busy they are.

use std::collections::{HashSet, VecDeque};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Result;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};

use super::client::{Client, Role};
use super::options::Share;
use super::tally::{Count, Last, Tally, now_us};
use crate::tls::Connector;

/// Clients that start before the others get a turn. Otherwise none would send CONNECT until all had a socket.
const START_BATCH: u32 = 32;

/// Its clients end when it is dropped.
pub(super) struct Crowd {
    shared: Arc<Shared>,
    runtime: Handle,
    _alive: oneshot::Sender<()>,
}

/// What the clients of a crowd have in common.
pub(super) struct Shared {
    pub(super) share: Share,
    pub(super) tls: Option<Connector>,
    pub(super) cut: Notify,
    state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    first: u32,
    clients: Vec<Status>,
    tally: Tally,
    wills: HashSet<Vec<u8>>,
    /// From each PUBLISH to its PUBACK, or to a disconnect.
    waits_us: Vec<Range<u64>>,
}

#[derive(Clone, Default)]
struct Status {
    /// Where the client is in.
    node: Option<SocketAddr>,
    is_stranded: bool,
    /// When its unacknowledged messages were sent.
    in_flight_us: VecDeque<u64>,
}

impl Crowd {
    pub(super) fn new(share: Share) -> Result<Crowd> {
        let tls = share.certificate.as_deref().map(Connector::trusting).transpose()?;
        let state = Mutex::new(State::new(share.first, share.count));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (handle, (alive, dropped)) = (runtime.handle().clone(), oneshot::channel());
        std::thread::spawn(move || runtime.block_on(dropped));
        Ok(Crowd { shared: Arc::new(Shared { share, tls, cut: Notify::new(), state }), runtime: handle, _alive: alive })
    }

    /// Lets all clients connect; `role` is asked with the place of each in the crowd.
    pub(super) fn start(&self, role: impl Fn(u32) -> Role + Send + 'static) {
        let shared = self.shared.clone();
        self.runtime.spawn(async move {
            for place in 0..shared.share.count {
                let client = Client { number: shared.share.first + place, role: role(place), shared: shared.clone() };
                tokio::spawn(client.run());
                if place.is_multiple_of(START_BATCH) {
                    tokio::task::yield_now().await;
                }
            }
        });
    }

    /// Closes all connections.
    pub(super) fn cut(&self) {
        self.state().expect_cut();
        self.shared.cut.notify_waiters();
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state()
    }
}

impl Shared {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn new(first: u32, count: u32) -> State {
        State { first, clients: vec![Status::default(); count as usize], ..State::default() }
    }

    pub(super) fn tally(&self) -> Tally {
        self.tally
    }

    /// The sorted waits for PUBACK of the messages that were sent in this time. One that still waits counts with its age.
    pub(super) fn waits_us(&self, sent_us: Range<u64>) -> Vec<u64> {
        let open = self.clients.iter().flat_map(|client| &client.in_flight_us).map(|sent_us| *sent_us..now_us());
        let all = self.waits_us.iter().cloned().chain(open).filter(|wait| sent_us.contains(&wait.start));
        let mut waits: Vec<u64> = all.map(|wait| wait.end.saturating_sub(wait.start)).collect();
        waits.sort_unstable();
        waits
    }

    /// The clients of `node` are out from now on, even before they notice.
    pub(super) fn expect_kill(&mut self, node: SocketAddr) {
        for client in self.clients.iter_mut().filter(|client| client.node == Some(node)) {
            self.tally[Count::In] -= 1;
            self.tally[Count::Displaced] += 1;
            self.tally[Count::Stranded] += u64::from(!client.is_stranded);
            (client.node, client.is_stranded) = (None, true);
        }
    }

    fn expect_cut(&mut self) {
        self.clients.iter_mut().for_each(|client| client.node = None);
        self.tally[Count::In] = 0;
    }

    /// Returns whether the client has had no PUBACK since its node was killed.
    pub(super) fn on_suback(&mut self, number: u32, node: SocketAddr) -> bool {
        self.client(number).node = Some(node);
        self.tally[Count::In] += 1;
        self.tally.note(Last::Suback);
        let is_stranded = self.client(number).is_stranded;
        if is_stranded {
            self.tally.note(Last::Return);
        }
        is_stranded
    }

    pub(super) fn on_publish(&mut self, number: u32) {
        self.client(number).in_flight_us.push_back(now_us());
    }

    pub(super) fn on_puback(&mut self, number: u32) {
        let sent_us = self.client(number).in_flight_us.pop_front();
        self.waits_us.extend(sent_us.map(|sent_us| sent_us..now_us()));
        if std::mem::take(&mut self.client(number).is_stranded) {
            self.tally[Count::Stranded] -= 1;
            self.tally.note(Last::Puback);
        }
    }

    pub(super) fn on_will(&mut self, payload: &[u8]) {
        self.tally[Count::Wills] += u64::from(self.wills.insert(payload.to_vec()));
    }

    pub(super) fn on_end(&mut self, number: u32, refusal: Option<Count>) {
        let in_flight_us = std::mem::take(&mut self.client(number).in_flight_us);
        if let Some(refusal) = refusal {
            self.tally[refusal] += 1;
        } else if self.client(number).node.take().is_some() {
            self.tally[Count::In] -= 1;
            self.tally[Count::Disconnects] += 1;
            self.waits_us.extend(in_flight_us.into_iter().map(|sent_us| sent_us..now_us()));
        }
    }

    fn client(&mut self, number: u32) -> &mut Status {
        &mut self.clients[(number - self.first) as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    #[test]
    fn a_client_of_a_killed_node_is_stranded_until_its_puback_and_only_others_count_as_disconnected() {
        let counts = |state: &State| [Count::In, Count::Stranded, Count::Disconnects].map(|count| state.tally[count]);
        let mut state = State::new(10, 2);
        assert!(!state.on_suback(10, node(1)) && !state.on_suback(11, node(2)));
        state.expect_kill(node(1));
        state.on_end(10, None);
        assert_eq!(counts(&state), [1, 1, 0]);
        assert!(state.on_suback(10, node(2)));
        assert_eq!(counts(&state), [2, 1, 0]);
        state.on_puback(10);
        state.on_end(11, None);
        assert_eq!(counts(&state), [1, 0, 1]);
    }

    #[test]
    fn a_message_without_a_puback_has_a_wait_too() {
        let mut state = State::new(0, 1);
        state.on_suback(0, node(1));
        state.on_publish(0);
        assert_eq!(state.waits_us(0..u64::MAX).len(), 1);
        state.on_end(0, None);
        assert_eq!((state.waits_us(0..u64::MAX).len(), state.waits_us(0..1).len()), (1, 0));
    }
}
