//! A worker's side of its channel to the cluster thread: the batch of this turn, and what is in flight.

use std::sync::Arc;

use mqtt_model::identity::ConnectionId;
use mqtt_shard::bus::{Flow, ToCluster};
use tokio::sync::mpsc;

use super::Connections;
use super::flow::publish_window::PublishWindow;
use super::flush::EndOfTurn;

pub(crate) struct ClusterLink {
    worker: u16,
    sender: mpsc::UnboundedSender<Vec<ToCluster>>,
    /// The messages of this turn.
    batch: Vec<ToCluster>,
    /// Bytes of publishes in flight to the cluster thread, for each [`Flow`].
    windows: [PublishWindow; 2],
    /// Number of route changes that this worker has sent.
    routes_sent: u64,
    /// Number of these that all members have applied.
    routes_settled: u64,
    /// The last report of [`ClusterLink::report_sessions`].
    reported: (u32, bool),
    /// Positions of the messages in the current forwarded batch that wait for a slow subscriber.
    held: Vec<u32>,
}

impl ClusterLink {
    pub(crate) fn new(worker: u16, sender: mpsc::UnboundedSender<Vec<ToCluster>>) -> ClusterLink {
        let (batch, windows, held) = Default::default();
        ClusterLink { worker, sender, batch, windows, routes_sent: 0, routes_settled: 0, reported: (0, false), held }
    }

    /// Adds a message to the batch, and schedules the flush.
    pub(crate) fn tell(&mut self, what: ToCluster, turn: &mut EndOfTurn) {
        self.batch.push(what);
        turn.ask();
    }

    /// Sends the batch, with the ended message leases and the requests for credit that are due.
    pub(crate) fn send(&mut self, turn: &mut EndOfTurn) {
        let leases = turn.take_leases();
        if !leases.is_empty() {
            self.batch.push(ToCluster::MessageLeases(leases));
        }
        for flow in Flow::BOTH {
            if let Some(bytes) = self.window(flow).request_credit() {
                self.batch.push(ToCluster::RequestCredit { worker: self.worker, flow, bytes });
            }
        }
        if !self.batch.is_empty() {
            // The next turn is likely to have as many.
            let next = Vec::with_capacity(self.batch.len());
            // If the cluster thread has ended, so will this node.
            let _ = self.sender.send(std::mem::replace(&mut self.batch, next));
        }
    }

    /// The window of one kind of publishes.
    pub(crate) fn window(&mut self, flow: Flow) -> &mut PublishWindow {
        &mut self.windows[flow as usize]
    }

    /// Announces the first subscriber of a filter on this worker, or the end of the last one.
    pub(crate) fn announce(&mut self, filter: Arc<str>, wanted: bool, turn: &mut EndOfTurn) {
        self.routes_sent += 1;
        self.tell(ToCluster::Route { worker: self.worker, filter, wanted }, turn);
    }

    /// Unless every member has applied all route changes of this worker, asks for a notification with `token` when they have, and
    /// returns the number of changes.
    pub(crate) fn settle(&mut self, connection: ConnectionId, token: u32, turn: &mut EndOfTurn) -> Option<u64> {
        if self.routes_settled == self.routes_sent {
            return None;
        }
        self.tell(ToCluster::Settle { connection, token }, turn);
        Some(self.routes_sent)
    }

    /// Every member has applied this number of route changes.
    pub(crate) fn settled(&mut self, routes: u64) {
        self.routes_settled = self.routes_settled.max(routes);
    }

    /// A message of the current forwarded batch waits for a slow subscriber.
    pub(crate) fn hold(&mut self, place: u32) {
        self.held.push(place);
    }

    /// Confirms a forwarded batch, except for the messages that wait.
    pub(crate) fn confirm(&mut self, batch: u64, turn: &mut EndOfTurn) {
        let held = std::mem::take(&mut self.held);
        self.tell(ToCluster::Took { batch, held }, turn);
    }

    /// Reports the number of connected sessions and whether messages wait for other members, if that has changed.
    pub(crate) fn report_sessions(
        &mut self,
        is_passing_on: bool,
        Connections { counters, turn, .. }: &mut Connections,
    ) {
        let connections = counters.sessions as u32;
        if std::mem::replace(&mut self.reported, (connections, is_passing_on)) != (connections, is_passing_on) {
            self.tell(ToCluster::Connections { worker: self.worker, connections, is_passing_on }, turn);
        }
    }
}
