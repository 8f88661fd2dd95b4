//! Keeps a CONNECT while it waits: for a verdict about its credentials, for the next packet of a SCRAM exchange, or for a decision about
//! its will. The packet is kept encoded, and [`Core::resume_connect`] is the one way on.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use mqtt_auth::{SCRAM_METHOD, Verdict};
use mqtt_model::protocol::{Connect, Explained, Packet, ReasonCode, Version, decode};

use crate::connection::{Connection, ConnectionKey, Pause, Proof, ProofStep, State};
use crate::limits::HELD_BYTES_MIN;
use crate::worker::Core;

impl Core {
    /// Keeps a CONNECT until this step is done.
    pub(crate) fn keep_connect(&mut self, key: ConnectionKey, connect: Connect<'_>, step: ProofStep) {
        let mut packet = Vec::new();
        Packet::Connect(connect).encode(connect.version, &mut packet);
        let bytes = packet.len();
        let Some(connection) = self.connections.get(key) else { return };
        let challenge = match &step {
            ProofStep::Scram(exchange) => Some(exchange.as_ref().map(|exchange| exchange.challenge().to_owned())),
            // The answer wakes the connection's task; until then no other packet of the client is processed.
            ProofStep::Password { .. } | ProofStep::ScramDelay { .. } | ProofStep::Will(_) => {
                connection.pauses.set(Pause::Authentication);
                connection.wake();
                None
            }
        };
        connection.state = State::Authenticating(Box::new(Proof { connect: packet, step }));
        if let Some(data) = challenge {
            self.send_auth(key.slot, SCRAM_METHOD, ReasonCode::CONTINUE_AUTHENTICATION, data.as_deref());
            // The CONNECT is kept until the client answers, and does not count for the queue of passwords.
            if bytes >= HELD_BYTES_MIN {
                self.large_packet_grew(key, bytes);
            }
        }
    }

    /// Ready when the answer that a CONNECT waits for has come, and the CONNECT has gone on.
    pub(crate) fn poll_connect(&mut self, key: ConnectionKey, context: &mut Context<'_>) -> Poll<()> {
        let Some(Connection { state: State::Authenticating(proof), .. }) = self.connections.get(key) else {
            return Poll::Ready(());
        };
        match &mut proof.step {
            ProofStep::Password { user, answer } => {
                let (verdict, user) = (ready!(Pin::new(answer).poll(context)).unwrap_or(Verdict::Busy), user.clone());
                self.resume_connect(key, |core, connect| {
                    core.log_in(key, connect, |policy| policy.conclude(&user, verdict))
                });
            }
            ProofStep::ScramDelay { answer, .. } => {
                let _ = ready!(Pin::new(answer).poll(context));
                if let ProofStep::ScramDelay { exchange, last, .. } =
                    std::mem::replace(&mut proof.step, ProofStep::Scram(None))
                {
                    self.resume_connect(key, |core, connect| core.judge(key, connect, *exchange, &last));
                }
            }
            ProofStep::Will(answer) => {
                let decisions = ready!(Pin::new(answer).poll(context)).unwrap_or_else(|_| Err("auth.sources".into()));
                self.resume_connect(key, |core, connect| core.will_checked(key, connect, decisions));
            }
            ProofStep::Scram(_) => return Poll::Pending,
        }
        Poll::Ready(())
    }

    /// Ends the wait of a CONNECT, and goes on with it.
    pub(super) fn resume_connect(&mut self, key: ConnectionKey, go_on: impl FnOnce(&mut Core, Connect<'_>)) {
        let Some(connection) = self.connections.get(key) else { return };
        let State::Authenticating(proof) = &mut connection.state else { return };
        let packet = std::mem::take(&mut proof.connect);
        connection.state = State::Connecting;
        connection.pauses.lift(Pause::Authentication);
        match decode(&packet, Version::V5, usize::MAX) {
            Ok(Some((Packet::Connect(connect), _))) => go_on(self, connect),
            // The worker itself has encoded the packet, so this does not happen.
            _ => self.lost(key.slot),
        }
    }

    /// Refuses a CONNECT that waits.
    pub(crate) fn refuse_unproven(&mut self, key: ConnectionKey, why: Explained) {
        self.resume_connect(key, |core, connect| core.refuse_connect(key, &connect, why));
    }

    /// The time until CONNACK is over while a CONNECT waits: either the client was slow, or too many others were checked before it.
    pub(crate) fn authentication_timed_out(&mut self, key: ConnectionKey) {
        let Some(Connection { state: State::Authenticating(proof), .. }) = self.connections.get(key) else { return };
        let why = match &proof.step {
            ProofStep::Password { .. } | ProofStep::ScramDelay { .. } => {
                ReasonCode::SERVER_BUSY.with_reason("many passwords are waiting to be checked; try again in a moment")
            }
            ProofStep::Will(_) => {
                ReasonCode::SERVER_BUSY.with_reason("many topics are waiting to be checked; try again in a moment")
            }
            ProofStep::Scram(_) => {
                ReasonCode::SERVER_UNAVAILABLE.with_reason("the exchange of AUTH packets took too long")
            }
        };
        self.refuse_unproven(key, why);
    }
}
