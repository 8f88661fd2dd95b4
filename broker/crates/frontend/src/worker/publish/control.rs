//! Hands the commands of Mosquitto's dynamic security to the admin server. They have passwords, so they never become messages.

use std::net::IpAddr;
use std::sync::Arc;

use mqtt_auth::TopicRequest;
use mqtt_model::identity::{ClientId, ConnectionId};
use mqtt_model::protocol::{Publish, ReasonCode};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc};

use super::Publisher;
use super::fanout::Fanout;
use crate::connection::ConnectionKey;
use crate::worker::Core;

/// With stored users, no client publishes a message to a topic with this beginning.
pub(crate) const PREFIX: &str = "$CONTROL/dynamic-security";
const TOPIC: &str = "$CONTROL/dynamic-security/v1";
/// Bytes of the requests that wait on a node. A client that sends more is disconnected (0x89).
const WAITING_BYTES_MAX: usize = 16 << 20;
/// What a request takes beside its payload.
const REQUEST_BYTES: usize = 256;

/// A PUBLISH with commands, from a client that may send them.
pub struct ControlRequest {
    /// The client's user.
    pub user: Option<Arc<str>>,
    /// Its client id.
    pub client_id: ClientId,
    /// Its address.
    pub address: Option<IpAddr>,
    /// Its connection.
    pub connection: ConnectionId,
    /// The token with which `ToWorker::Published` releases the acknowledgement; `None` at QoS 0.
    pub token: Option<u64>,
    /// The commands.
    pub payload: Vec<u8>,
    _room: OwnedSemaphorePermit,
}

/// The requests of all workers of a node, in order.
#[derive(Debug)]
pub struct ControlQueue {
    sender: mpsc::UnboundedSender<ControlRequest>,
    receiver: Mutex<mpsc::UnboundedReceiver<ControlRequest>>,
    room: Arc<Semaphore>,
}

impl Default for ControlQueue {
    fn default() -> ControlQueue {
        let (sender, receiver) = mpsc::unbounded_channel();
        ControlQueue { sender, receiver: Mutex::new(receiver), room: Arc::new(Semaphore::new(WAITING_BYTES_MAX)) }
    }
}

impl ControlQueue {
    /// Waits for the next request.
    pub async fn next(&self) -> Option<ControlRequest> {
        self.receiver.lock().await.recv().await
    }
}

impl Core {
    /// Queues a request, also while memory is scarce: it may be a revocation. It is acknowledged when its commands are done.
    #[cold]
    pub(super) fn control(&mut self, key: ConnectionKey, publish: &Publish<'_>) {
        let Some(session) = self.connections.session(key) else { return };
        let publisher = Publisher::new(key, session, publish.qos);
        let Some(connection) = self.connections.at(key.slot) else { return };
        let (user, address) = (connection.access.user().cloned(), connection.peer.map(|peer| peer.ip()));
        // A wildcard covers no first level with `$`, so this takes a rule which names `$CONTROL`.
        let request = TopicRequest::publish(TOPIC, publish.qos, publish.retain);
        if publish.topic != TOPIC || !connection.access.may_control(&self.policy, &publisher.client_id, request) {
            return self.deny_publish(&publisher, publish);
        }
        let Publisher { client_id, token, .. } = publisher;
        let bytes = (publish.payload.len() + REQUEST_BYTES).min(WAITING_BYTES_MAX);
        let Ok(_room) = self.control.room.clone().try_acquire_many_owned(bytes as u32) else {
            let words = "too many commands of dynamic security wait; await their responses";
            return self.disconnect(key.slot, ReasonCode::SERVER_BUSY.with_reason(words));
        };
        let (connection, payload) = (self.id_of(key), publish.payload.to_vec());
        // The queue has the receiver too.
        let _ =
            self.control.sender.send(ControlRequest { user, client_id, address, connection, token, payload, _room });
        if token.is_some() {
            self.add_receipt(key, publish, &Fanout { awaited: 1, ..Fanout::default() }, ReasonCode::SUCCESS);
        }
    }
}
