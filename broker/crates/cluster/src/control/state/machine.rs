//! The control state as a replicated state machine: encoded commands in, answers out.

use std::io;
use std::ops::Deref;

use bytes::Bytes;
use mqtt_model::cluster_version::{ClusterVersion, ExactVersion};
use mqtt_model::extended::Extended;
use mqtt_model::identity::NodeIncarnation;
use mqtt_replication::{Image, StateMachine};
use mqtt_shard::ban::Bans;
use serde::{Deserialize, Serialize};

use crate::control::state::{Control, ControlAnswer, ControlCommand};

/// From cluster version 3 on, a snapshot begins with these bytes and the number of the version. One of version 2 has no header: it
/// begins with the cluster's id, and no number is encoded as these bytes.
const SNAPSHOT_MAGIC: [u8; 10] = [0xff; 10];

/// The state machine of the control group: [`Control`], which is exported, and what was added after cluster version 5.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ControlMachine {
    control: Control,
    exact_version: ExactVersion,
}

/// The commands that continue [`ControlCommand`]. New ones go to the end.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum AddedCommand {
    /// [`ControlCommand::SetVersion`] for the versions after 5.
    SetVersion { version: ExactVersion, checked: u64 },
}

pub(crate) type AnyCommand = Extended<ControlCommand, AddedCommand>;

/// A [`Proposal`] of any command.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub origin: NodeIncarnation,
    pub number: u64,
    pub command: AnyCommand,
}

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

/// The command that raises the cluster version, in the form that every release with this version reads.
pub(crate) fn set_version(version: ExactVersion, checked: u64) -> AnyCommand {
    match ClusterVersion::from_number(version.number()) {
        Some(version) => Extended::Released(ControlCommand::SetVersion { version, checked }),
        None => Extended::Added(AddedCommand::SetVersion { version, checked }),
    }
}

impl ControlMachine {
    pub(crate) fn exact_version(&self) -> ExactVersion {
        self.exact_version
    }

    fn apply_command(&mut self, command: AnyCommand) -> ControlAnswer {
        match command {
            Extended::Released(command) => {
                let answer = self.control.apply(&command);
                self.exact_version = self.exact_version.max(ExactVersion::of(self.control.cluster_version));
                answer
            }
            Extended::Added(AddedCommand::SetVersion { version, checked }) => self.raise_version(version, checked),
        }
    }

    fn raise_version(&mut self, version: ExactVersion, checked: u64) -> ControlAnswer {
        if version > self.exact_version {
            if checked != self.control.version {
                return ControlAnswer::Outdated;
            }
            (self.exact_version, self.control.cluster_version) = (version, version.exported());
            self.control.version += 1;
        }
        ControlAnswer::Done(self.control.version)
    }
}

impl Deref for ControlMachine {
    type Target = Control;

    fn deref(&self) -> &Control {
        &self.control
    }
}

impl StateMachine for ControlMachine {
    type Effect = Answered;
    type Draft = ();

    fn apply(&mut self, index: u64, entry: &[u8], effects: &mut Vec<Answered>) -> io::Result<()> {
        let Entry { origin, number, command } = decode_entry(index, entry)?;
        effects.push(Answered { origin, number, answer: self.apply_command(command) });
        Ok(())
    }

    fn snapshot(&self) -> Image {
        self.control.encode(self.exact_version)
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        *self = Control::decode(bytes, ExactVersion::NEWEST)?;
        Ok(())
    }
}

/// It refuses the logs and snapshots of cluster versions after 5, since its own snapshot would lose their version.
impl StateMachine for Control {
    type Effect = Answered;
    type Draft = ();

    fn apply(&mut self, index: u64, entry: &[u8], effects: &mut Vec<Answered>) -> io::Result<()> {
        let proposal: Proposal = decode_entry(index, entry)?;
        let answer = Control::apply(self, &proposal.command);
        effects.push(Answered { origin: proposal.origin, number: proposal.number, answer });
        Ok(())
    }

    fn snapshot(&self) -> Image {
        self.encode(ExactVersion::of(self.cluster_version))
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        *self = Control::decode(bytes, ExactVersion::of(ClusterVersion::NEWEST))?.control;
        Ok(())
    }
}

impl Control {
    fn encode(&self, version: ExactVersion) -> Image {
        let header = match version {
            ExactVersion::V2 => Vec::new(),
            version => [&SNAPSHOT_MAGIC[..], &[version.number()]].concat(),
        };
        // The state consists of maps of known length and plain values, which postcard can always encode.
        let encoded = match self.cluster_version.has_message_queues() {
            true if !self.suspensions.is_empty() => {
                postcard::to_extend(&(self, &self.catalog, &self.restore, &self.bans, &self.suspensions), header)
            }
            true if self.bans.is_empty() => postcard::to_extend(&(self, &self.catalog, &self.restore), header),
            true => postcard::to_extend(&(self, &self.catalog, &self.restore, &self.bans), header),
            false => postcard::to_extend(self, header),
        };
        encoded.unwrap_or_default().into()
    }

    fn decode(bytes: &Bytes, version_max: ExactVersion) -> io::Result<ControlMachine> {
        let invalid =
            |why: String| io::Error::new(io::ErrorKind::InvalidData, format!("control snapshot cannot be read: {why}"));
        let (exact_version, rest) = match bytes.strip_prefix(&SNAPSHOT_MAGIC) {
            Some([number, rest @ ..]) => {
                let newer = || invalid(format!("it has cluster version {number}; run the release that wrote it"));
                (ExactVersion::from_number(*number).filter(|version| *version <= version_max).ok_or_else(newer)?, rest)
            }
            _ => (ExactVersion::default(), &bytes[..]),
        };
        let cluster_version = exact_version.exported();
        let (state, rest) = postcard::take_from_bytes(rest).map_err(|error| invalid(error.to_string()))?;
        let ((catalog, restore), rest) = match cluster_version.has_message_queues() {
            true => postcard::take_from_bytes(rest).map_err(|error| invalid(error.to_string()))?,
            false => Default::default(),
        };
        let (bans, rest) = match rest {
            [] => (Bans::default(), rest),
            rest => postcard::take_from_bytes(rest).map_err(|error| invalid(error.to_string()))?,
        };
        let suspensions = match rest {
            [] => Default::default(),
            rest => postcard::from_bytes(rest).map_err(|error| invalid(error.to_string()))?,
        };
        let control = Control { cluster_version, catalog, restore, bans, suspensions, ..state };
        Ok(ControlMachine { control, exact_version })
    }
}

fn decode_entry<'a, T: Deserialize<'a>>(index: u64, entry: &'a [u8]) -> io::Result<T> {
    postcard::from_bytes(entry).map_err(|error| {
        io::Error::new(io::ErrorKind::InvalidData, format!("entry {index} of the control log: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use mqtt_model::cluster_version::ExactVersion::{V3, V5, V6};
    use mqtt_model::encoding::encoded;
    use mqtt_test_support::golden;

    use super::*;

    #[test]
    fn version_6_is_set_once_for_the_checked_members_and_never_lowered() {
        let mut machine = ControlMachine::default();
        for (version, checked, answer, after) in [
            (V3, 0, ControlAnswer::Done(1), V3),
            (V6, 0, ControlAnswer::Outdated, V3),
            (V6, 1, ControlAnswer::Done(2), V6),
            (V6, 1, ControlAnswer::Done(2), V6),
            (V5, 2, ControlAnswer::Done(2), V6),
        ] {
            assert_eq!(machine.apply_command(set_version(version, checked)), answer);
            assert_eq!((machine.exact_version, machine.cluster_version), (after, after.exported()));
        }
    }

    #[test]
    fn the_exported_types_read_every_version_up_to_5_and_refuse_later_ones() {
        for version in ExactVersion::ALL {
            let (command, mut machine) = (set_version(version, 0), ControlMachine::default());
            assert_eq!(postcard::from_bytes::<ControlCommand>(&encoded(&command)).is_ok(), version <= V5);
            machine.apply_command(command);
            let (snapshot, mut restored) = (machine.snapshot().to_bytes(), ControlMachine::default());
            restored.restore(&snapshot).unwrap();
            assert_eq!(restored, machine);
            assert_eq!(Control::default().restore(&snapshot).is_ok(), version <= V5);
        }
    }

    #[test]
    fn an_entry_has_the_bytes_of_a_proposal() {
        for (name, proposal) in golden::samples::<Proposal>() {
            let bytes = encoded(&proposal);
            assert_eq!(encoded(&decode_entry::<Entry>(1, &bytes).unwrap()), bytes, "{name}");
        }
    }

    #[test]
    fn golden_bytes_of_version_6() {
        golden::check_golden_bytes::<AddedCommand>("control-added-command");
        let encode = |control: &Control| {
            Control { cluster_version: V6.exported(), ..control.clone() }.encode(V6).to_bytes().to_vec()
        };
        golden::check("control-snapshot-6", encode, |bytes| Ok(Control::decode(&bytes.to_vec().into(), V6)?.control));
    }
}
