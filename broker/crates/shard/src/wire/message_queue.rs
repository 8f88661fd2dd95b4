//! The wire forms of a rejection, of the question about one message, and of a reader's terms.

use mqtt_pages::Resume;

use super::WireForm;
use crate::message_queue::pages::Terms;
use crate::message_queue::{Change, Query, Start};

/// Follows the name of a group that rejects a message. No name of a group has a slash.
pub(super) const REJECTED: &str = "/rejected";
const DEFERRED: &str = "/deferred";

/// The index of the history that holds the flags of a reader's terms, and the number of its real histories.
const FLAGS_INDEX: usize = 8;
const _: () = assert!(mqtt_pages::HISTORIES_MAX <= FLAGS_INDEX);

const STRICT: u64 = 1;
const TRANSIENT: u64 = 2;
const HAS_TARGET: u64 = 4;
const HAS_POSITION: u64 = 8;
const CHECK: u64 = 16;

/// A rejection is written as a seek of `GROUP/rejected` or `GROUP/deferred/rejected`.
impl WireForm for Change {
    fn wire_form(&self) -> Option<Change> {
        let Change::Reject { group, offset, is_deferred } = self else { return None };
        let deferred = if *is_deferred { DEFERRED } else { "" };
        Some(Change::Seek(format!("{group}{deferred}{REJECTED}").into(), Start::Offset(*offset)))
    }

    fn meaning(&self) -> Option<Change> {
        let Change::Seek(name, Start::Offset(offset)) = self else { return None };
        let name = name.strip_suffix(REJECTED)?;
        let (group, is_deferred) = name.strip_suffix(DEFERRED).map_or((name, false), |group| (group, true));
        Some(Change::Reject { group: group.into(), offset: *offset, is_deferred })
    }
}

/// The question about one message is written as a read for the group with the empty name, which no queue has.
impl WireForm for Query {
    fn wire_form(&self) -> Option<Query> {
        let Query::MessageStatus { offset } = self else { return None };
        Some(Query::Read { from: Start::Offset(*offset), group: Some("".into()), count: 0 })
    }

    fn meaning(&self) -> Option<Query> {
        let Query::Read { from: Start::Offset(offset), group: Some(group), .. } = self else { return None };
        group.is_empty().then_some(Query::MessageStatus { offset: *offset })
    }
}

/// Terms are written as their position. If they have a flag, its histories are padded, and one more holds the flags.
impl From<Terms> for Option<Resume> {
    fn from(Terms { resume, is_strict, is_transient, is_check }: Terms) -> Option<Resume> {
        let flag = |is_set: bool, flag: u64| if is_set { flag } else { 0 };
        let flags = flag(is_strict, STRICT) | flag(is_transient, TRANSIENT) | flag(is_check, CHECK);
        let (flags, sought_at_ms, mut histories) = match resume {
            resume if flags == 0 => return resume,
            None => (flags, 0, Vec::new()),
            Some(Resume::Empty) => (flags | HAS_TARGET, 0, Vec::new()),
            Some(Resume::After { sought_at_ms, histories }) => {
                (flags | HAS_TARGET | HAS_POSITION, sought_at_ms, histories)
            }
        };
        let count = histories.len() as u64;
        histories.resize(FLAGS_INDEX, (0, 0));
        histories.push((flags, count));
        Some(Resume::After { sought_at_ms, histories })
    }
}

impl From<Option<Resume>> for Terms {
    fn from(written: Option<Resume>) -> Terms {
        let Some(Resume::After { sought_at_ms, mut histories }) = written else {
            return Terms { resume: written, ..Terms::default() };
        };
        let (flags, count) = histories.get(FLAGS_INDEX).copied().unwrap_or((HAS_TARGET | HAS_POSITION, u64::MAX));
        histories.truncate(count as usize);
        let resume = if flags & HAS_POSITION == 0 { Resume::Empty } else { Resume::After { sought_at_ms, histories } };
        Terms {
            resume: (flags & HAS_TARGET != 0).then_some(resume),
            is_strict: flags & STRICT != 0,
            is_transient: flags & TRANSIENT != 0,
            is_check: flags & CHECK != 0,
        }
    }
}
