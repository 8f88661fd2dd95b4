//! The control state as a replicated state machine: encoded commands in, answers out.

use std::io;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::encoding::encoded;
use mqtt_model::identity::NodeIncarnation;
use mqtt_replication::{Image, StateMachine};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::control::capabilities::Capabilities;
use crate::control::state::{Control, ControlAnswer, ControlCommand};

/// From cluster version 3 on, a snapshot begins with these bytes and the number of the version. One of version 2 has no header: it
/// begins with the cluster's id, and no number is encoded as these bytes.
const SNAPSHOT_MAGIC: [u8; 10] = [0xff; 10];

/// In the log, these bytes stand for the variant of the command that sets cluster version 6.
const SET_VERSION_6: [u8; 2] = [127, 0];

/// A command in the log, marked by its proposer so that the proposer can find the answer.
#[derive(Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The proposer.
    pub origin: NodeIncarnation,
    /// The proposer's number for it.
    pub number: u64,
    /// The command.
    pub command: ControlCommand,
}

/// The answer to a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answered {
    /// The proposer.
    pub origin: NodeIncarnation,
    /// The proposer's number for it.
    pub number: u64,
    /// The answer.
    pub answer: ControlAnswer,
}

impl Proposal {
    /// Its entry in the log.
    pub(crate) fn encode(&self) -> Bytes {
        let ControlCommand::SetVersion { version, checked } = self.command else { return encoded(self) };
        match version {
            ClusterVersion::V6 => encoded(&(self.origin, self.number, SET_VERSION_6, version, checked)),
            _ => encoded(self),
        }
    }

    pub(crate) fn decode(entry: &[u8]) -> postcard::Result<Proposal> {
        let ((origin, number), rest) = postcard::take_from_bytes(entry)?;
        let command = match rest.strip_prefix(&SET_VERSION_6) {
            Some(fields) => {
                postcard::from_bytes(fields).map(|(version, checked)| ControlCommand::SetVersion { version, checked })
            }
            None => postcard::from_bytes(rest),
        };
        Ok(Proposal { origin, number, command: command? })
    }
}

impl StateMachine for Control {
    type Effect = Answered;
    type Draft = ();

    fn apply(&mut self, index: u64, entry: &[u8], effects: &mut Vec<Answered>) -> io::Result<()> {
        let proposal = Proposal::decode(entry).map_err(|error| {
            io::Error::new(io::ErrorKind::InvalidData, format!("entry {index} of the control log: {error}"))
        })?;
        let answer = Control::apply(self, &proposal.command);
        effects.push(Answered { origin: proposal.origin, number: proposal.number, answer });
        Ok(())
    }

    fn snapshot(&self) -> Image {
        let header = match self.cluster_version {
            ClusterVersion::V2 => Vec::new(),
            version => [&SNAPSHOT_MAGIC[..], &[version.number()]].concat(),
        };
        let mut parts = vec![header.into(), encoded(self)];
        if self.cluster_version.has_message_queues() {
            parts.push(encoded(&(&self.catalog, &self.restore)));
            let optional = [
                encoded(&self.bans),
                encoded(&self.suspensions),
                encoded(&self.route_locks),
                encoded(&self.queue_files),
                encoded(&self.is_forming),
                encoded(&self.denied),
            ];
            // An empty collection and `false` are one byte 0.
            let count = optional.iter().rposition(|part| part[..] != [0]).map_or(0, |last| last + 1);
            parts.extend(optional.into_iter().take(count));
        }
        parts.concat().into()
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        let invalid =
            |why: String| io::Error::new(io::ErrorKind::InvalidData, format!("control snapshot cannot be read: {why}"));
        let (cluster_version, rest) = match bytes.strip_prefix(&SNAPSHOT_MAGIC) {
            Some([number, rest @ ..]) => {
                let newer = || invalid(format!("it has cluster version {number}; run the release that wrote it"));
                (ClusterVersion::from_number(*number).ok_or_else(newer)?, rest)
            }
            _ => (ClusterVersion::default(), &bytes[..]),
        };
        *self = decode_state(cluster_version, rest).map_err(|error| invalid(error.to_string()))?;
        Ok(())
    }
}

fn decode_state(cluster_version: ClusterVersion, bytes: &[u8]) -> postcard::Result<Control> {
    let (mut state, mut rest) = postcard::take_from_bytes::<Control>(bytes)?;
    state.cluster_version = cluster_version;
    if cluster_version.has_message_queues() {
        ((state.catalog, state.restore), rest) = postcard::take_from_bytes(rest)?;
        (state.bans, rest) = take_optional(rest)?;
        (state.suspensions, rest) = take_optional(rest)?;
        (state.route_locks, rest) = take_optional(rest)?;
        (state.queue_files, rest) = take_optional(rest)?;
        (state.is_forming, rest) = take_optional(rest)?;
        (state.denied, _) = take_optional(rest)?;
    }
    Ok(state)
}

/// A part at the end of a snapshot, which is left out if it and all later ones are empty.
fn take_optional<T: Default + DeserializeOwned>(bytes: &[u8]) -> postcard::Result<(T, &[u8])> {
    if bytes.is_empty() { Ok((T::default(), bytes)) } else { postcard::take_from_bytes(bytes) }
}

#[cfg(test)]
mod tests {
    use mqtt_model::cluster_version::ClusterVersion::{V3, V5, V6};

    use super::*;

    #[test]
    fn version_6_is_set_once_for_the_checked_members_and_never_lowered() {
        let mut machine = Control::default();
        for (version, checked, answer, after) in [
            (V3, 0, ControlAnswer::Done(1), V3),
            (V6, 0, ControlAnswer::Outdated, V3),
            (V6, 1, ControlAnswer::Done(2), V6),
            (V6, 1, ControlAnswer::Done(2), V6),
            (V5, 2, ControlAnswer::Done(2), V6),
        ] {
            assert_eq!(machine.apply(&ControlCommand::SetVersion { version, checked }), answer);
            assert_eq!(machine.cluster_version, after);
        }
    }

    #[test]
    fn a_snapshot_keeps_every_version() {
        for cluster_version in ClusterVersion::ALL {
            let (control, mut restored) = (Control { cluster_version, ..Control::default() }, Control::default());
            restored.restore(&control.snapshot().to_bytes()).unwrap();
            assert_eq!(restored, control);
        }
    }

    #[test]
    fn version_6_is_set_with_the_bytes_of_release_0_5() {
        let bytes = [1, 2, 3, 127, 0, 4, 0x81, 1];
        let proposal = Proposal::decode(&bytes).unwrap();
        assert_eq!(proposal.command, ControlCommand::SetVersion { version: V6, checked: 129 });
        assert_eq!(proposal.encode(), &bytes[..]);
    }
}
