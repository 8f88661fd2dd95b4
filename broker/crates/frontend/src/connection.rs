//! A client's connection: its stream, its unprocessed input and its unsent output.
//!
//! It reads into its worker's buffer when the socket is ready, and stores only incomplete packets; it writes once per
//! turn. Deliberately absent: the meaning of packets (`worker` and `session`), and timers.

mod input;
mod layout;
mod output;
mod traffic;
mod write_step;

use std::sync::Arc;
use std::task::Waker;

pub(crate) use input::{Chunk, Input};
pub(crate) use layout::{Content, Form, Layouts, Piece, is_too_large, packet_bytes};
use mqtt_auth::sources::Decisions;
use mqtt_auth::{Access, Exchange, Policy, Verdict};
use mqtt_model::identity::{ClientId, ConnectionId, Map};
use mqtt_model::protocol::ReasonCode;
use mqtt_model::sparse::{EmptyValue, Sparse};
use mqtt_runtime::rate::LimitedConnection;
use mqtt_shard::CloseCause;
pub(crate) use output::{BufferPool, Output};
use tokio::sync::oneshot;
pub(crate) use traffic::{Meter, Traffic};
pub(crate) use write_step::WriteStep;

use crate::client_log::Happened;
use crate::listener::{ConnectionInfo, ConnectionPermit};
use crate::session::{Opening, Session};
use crate::transport::{ClientAddress, Stream};
use crate::worker::access::rechecks::Recheck;
use crate::worker::access::restrictions::Restrictions;
use crate::worker::topic_checks::SourceWait;

/// Identifies a connection within its worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ConnectionKey {
    /// Its position in the worker's table.
    pub slot: u32,
    /// See [`Connection::generation`].
    pub generation: u32,
}

impl From<ConnectionId> for ConnectionKey {
    fn from(id: ConnectionId) -> ConnectionKey {
        ConnectionKey { slot: id.slot, generation: id.generation }
    }
}

/// A connection in its worker's table.
pub(crate) struct Connection {
    /// Distinguishes connections that used the same slot one after the other.
    pub generation: u32,
    /// The state of the connection.
    pub state: State,
    /// The byte stream.
    pub stream: Stream,
    /// Data that was read and not processed yet.
    pub input: Input,
    /// Data to be written.
    pub output: Output,
    /// Wakes the connection's task.
    pub waker: Option<Waker>,
    /// The tick of the last read.
    pub heard: u32,
    /// The Keep Alive of its session; 0 for none.
    pub keep_alive_seconds: u16,
    /// The tick of its entry in the worker's timer wheel.
    pub due: u32,
    /// The worker will flush it at the end of this turn.
    pub dirty: bool,
    /// The socket was full: its task is woken when it accepts data again.
    pub blocked: bool,
    /// How much its socket is given at a time.
    pub write_step: WriteStep,
    /// The reasons why nothing is read from it.
    pub pauses: Pauses,
    /// A bit for each QoS at which it has published.
    pub qos_levels: u8,
    /// The listener that has accepted it.
    pub listener_state: ConnectionPermit,
    /// The client's address, possibly from a PROXY header.
    pub peer: Option<ClientAddress>,
    /// Its login and its rights. Before CONNECT, it has the user name of its certificate.
    pub access: Access,
    /// Its messages and bytes.
    pub traffic: Traffic,
    /// State that most connections never need.
    pub extras: Sparse<Extras>,
}

// There is one for every client, and 192 bytes is a size class of the allocator: another field would cost 224 bytes.
const _: () = assert!(size_of::<Connection>() <= 192);

/// State that most connections never need.
#[derive(Debug, Default)]
pub(crate) struct Extras {
    /// The result of enhanced authentication (AUTH).
    pub authentication: Option<Box<Authentication>>,
    /// The publishers that wait for this connection, if it is slow.
    pub congestion: Option<Congestion>,
    /// What the client was denied last, why, and at which tick.
    pub denied: Option<((Happened, ReasonCode), u32)>,
    /// The stored subscriptions that the client may not read, or only in part.
    pub restrictions: Option<Box<Restrictions>>,
    /// What its next packet, or its CONNACK, waits for.
    pub source_wait: SourceWait,
    /// When servers are asked about it again.
    pub recheck: Recheck,
    /// Only of a user with limits.
    pub limited: Option<Box<LimitedConnection>>,
    /// The large PUBLISH that is next has waited for room, and is admitted.
    pub is_admitted: bool,
}

impl EmptyValue for Extras {
    const EMPTY: &'static Self = &Extras {
        authentication: None,
        congestion: None,
        denied: None,
        restrictions: None,
        source_wait: SourceWait::NONE,
        recheck: Recheck::NONE,
        limited: None,
        is_admitted: false,
    };
}

/// A CONNECT whose client is not authenticated yet.
#[derive(Debug)]
pub(crate) struct Proof {
    /// The encoded CONNECT packet.
    pub connect: Vec<u8>,
    /// The pending step of the authentication.
    pub step: ProofStep,
}

/// The pending step of an authentication.
#[derive(Debug)]
pub(crate) enum ProofStep {
    /// A password is being checked.
    Password {
        /// The claimed user name.
        user: Arc<str>,
        /// Receives whether the password is correct.
        answer: oneshot::Receiver<Verdict>,
    },
    /// The client is authenticated, and a source is asked about its will.
    Will(oneshot::Receiver<Decisions>),
    /// A SCRAM exchange; `None` before the client's first message.
    Scram(Option<Box<Exchange>>),
    /// The client's proof has arrived, and is judged after a delay.
    ScramDelay {
        /// The exchange.
        exchange: Box<Exchange>,
        /// The client's last message.
        last: Vec<u8>,
        /// Ready when the delay is over.
        answer: oneshot::Receiver<Verdict>,
    },
}

/// The state of a client that uses enhanced authentication.
#[derive(Debug)]
pub(crate) struct Authentication {
    /// The Authentication Method.
    pub method: &'static str,
    /// The server's final message, for CONNACK; may be empty.
    pub last: String,
    /// A re-authentication in progress.
    pub renewal: Option<Renewal>,
}

/// A re-authentication in progress.
#[derive(Debug)]
pub(crate) enum Renewal {
    /// A SCRAM exchange.
    Scram(Box<Exchange>),
    /// A token is being checked; nothing is read from the client meanwhile.
    Token(oneshot::Receiver<Verdict>),
}

/// The state of a connection.
pub(crate) enum State {
    /// Waits for CONNECT.
    Connecting,
    /// CONNECT has arrived and its client is being authenticated.
    Authenticating(Box<Proof>),
    /// CONNECT waits for the client's shard.
    Opening(Box<Opening>),
    /// A session is open.
    Open(Box<Session>),
    /// The last packet is being sent. After that, further data is ignored until the client closes the connection:
    /// closing it first could destroy the last packet.
    Closing {
        /// The last packet was sent and the stream is closed for writing.
        shut: bool,
    },
    /// The client has disconnected while its CONNECT waited for the shard. Only the slot remains, to close the session
    /// when it opens; or until the last route of an ended session is removed.
    Orphan(Box<(ClientId, CloseCause)>),
}

/// A reason why nothing is read from a connection. The code that sets a reason also lifts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pause {
    /// A password, a token, a SCRAM proof or a will is being checked.
    Authentication,
    /// A source of rights is asked about a topic.
    Source,
    /// CONNECT waits for the client's shard.
    Opening,
    /// Too many publishes are unacknowledged, or the next one waits for them.
    Receipts,
    /// A PUBLISH was denied before 5.0, and the connection ends when the earlier ones are acknowledged.
    Denied,
    /// Too many SUBSCRIBE packets are unanswered, or a PUBLISH waits for one.
    Answers,
    /// A PUBLISH with RETAIN or the end of the connection waits until an earlier SUBSCRIBE has read its retained messages.
    Retained,
    /// A SUBSCRIBE or UNSUBSCRIBE waits for room in the window of requests.
    Admission,
    /// A receiver of the client's messages is too slow.
    Receiver,
    /// Another worker is too slow.
    Peer,
    /// The window of publishes to the cluster thread is full.
    Cluster,
    /// Output is withheld until the node has renewed its lease.
    Lease,
    /// The client waits for its next time slice.
    TimeSlice,
    /// The client has sent more than it may in a second.
    Rate,
    /// The session has ended, and the output is withheld until its shard has stored that, or until the client's turn to learn it.
    Close,
}

/// A set of [`Pause`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pauses(u16);

impl Pauses {
    /// Whether there is no reason.
    pub(crate) fn none(self) -> bool {
        self.0 == 0
    }

    /// Whether this is a reason.
    pub(crate) fn has(self, reason: Pause) -> bool {
        self.0 & (1 << reason as u16) != 0
    }

    /// Adds a reason.
    pub(crate) fn set(&mut self, reason: Pause) {
        self.0 |= 1 << reason as u16;
    }

    /// Removes a reason. True if it was the last.
    pub(crate) fn lift(&mut self, reason: Pause) -> bool {
        let before = self.0;
        self.0 &= !(1 << reason as u16);
        before != 0 && self.0 == 0
    }
}

/// A client that does not keep up. QoS 0 publishers wait for it for a moment; after that, its oldest messages are
/// dropped. For messages above QoS 0, the acknowledgements wait as long as the client makes progress, unless it lags behind others.
#[derive(Debug, Default)]
pub(crate) struct Congestion {
    /// QoS 0 publishers that are paused for it.
    pub publishers: Vec<ConnectionKey>,
    /// Number and bytes of the messages that each other publisher has added for it.
    pub added: Map<ConnectionKey, (usize, usize)>,
    /// The moment is over: messages that do not fit are dropped, and publishers no longer wait.
    pub slow: bool,
    /// Its socket has not taken all of the last write.
    pub socket_was_full: bool,
    /// The tick at which its full socket last accepted data, or it made room for a waiting message.
    pub progress: u32,
    /// The ticks at which it has lagged while acknowledgements waited for it.
    pub delaying_ticks: u32,
}

impl Connection {
    /// A newly accepted connection.
    pub(crate) fn new(generation: u32, stream: Stream, origin: ConnectionInfo, tick: u32) -> Connection {
        let ConnectionInfo { listener_state, peer, user } = origin;
        Connection {
            generation,
            state: State::Connecting,
            stream,
            input: Input::default(),
            output: Output::default(),
            waker: None,
            heard: tick,
            keep_alive_seconds: 0,
            due: 0,
            dirty: false,
            blocked: false,
            write_step: WriteStep::UNMEASURED,
            pauses: Pauses::default(),
            qos_levels: 0,
            listener_state,
            peer,
            access: Access::new(user),
            traffic: Traffic::NONE,
            extras: Sparse::NONE,
        }
    }

    /// The client id of its session; empty without one.
    #[inline]
    pub(crate) fn client_id(&self) -> &str {
        self.session().map_or("", |session| &session.params.client_id)
    }

    /// See [`Access::may_read`].
    #[inline]
    pub(crate) fn may_read(&self, topic: &str, as_member: bool) -> bool {
        self.access.reads_all() || self.session().is_some() && self.access.may_read(self.client_id(), topic, as_member)
    }

    /// See [`Access::may_receive`].
    #[inline]
    pub(crate) fn may_receive(&self, policy: &Policy, asked: &str, as_member: bool) -> bool {
        self.access.may_receive(policy, self.client_id(), asked, as_member)
    }

    /// The session, if it has one.
    pub(crate) fn session(&self) -> Option<&Session> {
        if let State::Open(session) = &self.state { Some(session) } else { None }
    }

    /// The session, if it has one.
    pub(crate) fn session_mut(&mut self) -> Option<&mut Session> {
        if let State::Open(session) = &mut self.state { Some(session) } else { None }
    }

    /// The congestion state, if the client does not keep up.
    pub(crate) fn congestion(&mut self) -> Option<&mut Congestion> {
        self.extras.if_any()?.congestion.as_mut()
    }

    /// Whether the socket has not taken all output.
    #[inline]
    pub(crate) fn has_unsent(&self) -> bool {
        !self.output.is_empty() || self.stream.unflushed()
    }

    /// Closes the stream and ends the task, but keeps the slot: see [`State::Orphan`].
    pub(crate) fn orphan(&mut self, client_id: ClientId, cause: CloseCause, buffer_pool: &mut BufferPool) {
        self.state = State::Orphan(Box::new((client_id, cause)));
        self.output.clear(buffer_pool);
        self.stream = Stream::Closed;
        self.wake();
    }

    /// Wakes its task.
    pub(crate) fn wake(&self) {
        if let Some(waker) = &self.waker {
            waker.wake_by_ref();
        }
    }
}
