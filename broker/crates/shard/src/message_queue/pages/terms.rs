//! The terms on which a reader opens its group. The exported command has room only for a [`Resume`], so from cluster version 6 on they
//! are an entry of its histories, beyond the most that a client can send.

use mqtt_pages::{HISTORIES_MAX, Resume};

const STRICT: u64 = 1;
const TRANSIENT: u64 = 2;
const HAS_TARGET: u64 = 4;
const HAS_POSITION: u64 = 8;
const CHECK: u64 = 16;

/// What a reader asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// How far its target is; `None` if that stores no position.
    pub resume: Option<Resume>,
    /// See [`mqtt_pages::STRICT_PROPERTY`].
    pub is_strict: bool,
    /// It is no bridge, so it does not reserve the group: the first member takes that over.
    pub is_transient: bool,
    /// It only asks what the answer would be. See [`mqtt_pages::CHECK_PROPERTY`].
    pub is_check: bool,
}

impl Terms {
    /// The argument of [`ReaderCommand::Open`](super::ReaderCommand::Open).
    pub fn encode(self) -> Option<Resume> {
        let flag = |is_set: bool, flag: u64| if is_set { flag } else { 0 };
        let flags = flag(self.is_strict, STRICT) | flag(self.is_transient, TRANSIENT) | flag(self.is_check, CHECK);
        let (flags, sought_at_ms, mut histories) = match self.resume {
            resume if flags == 0 => return resume,
            None => (flags, 0, Vec::new()),
            Some(Resume::Empty) => (flags | HAS_TARGET, 0, Vec::new()),
            Some(Resume::After { sought_at_ms, histories }) => {
                (flags | HAS_TARGET | HAS_POSITION, sought_at_ms, histories)
            }
        };
        let count = histories.len() as u64;
        histories.resize(HISTORIES_MAX, (0, 0));
        histories.push((flags, count));
        Some(Resume::After { sought_at_ms, histories })
    }

    pub(super) fn decode(encoded: Option<&Resume>) -> Terms {
        let Some(Resume::After { sought_at_ms, histories }) = encoded else {
            return Terms { resume: encoded.cloned(), ..Terms::default() };
        };
        let (flags, count) = histories.get(HISTORIES_MAX).copied().unwrap_or((HAS_TARGET | HAS_POSITION, u64::MAX));
        let histories = histories.iter().copied().take(count as usize).collect();
        let resume = if flags & HAS_POSITION == 0 {
            Resume::Empty
        } else {
            Resume::After { sought_at_ms: *sought_at_ms, histories }
        };
        Terms {
            resume: (flags & HAS_TARGET != 0).then_some(resume),
            is_strict: flags & STRICT != 0,
            is_transient: flags & TRANSIENT != 0,
            is_check: flags & CHECK != 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_terms_survive_their_encoding_and_those_of_version_5_keep_their_form() {
        let after = |count| Some(Resume::After { sought_at_ms: 5, histories: vec![(7, 9); count] });
        for resume in [None, Some(Resume::Empty), after(0), after(1), after(HISTORIES_MAX)] {
            assert_eq!(Terms { resume: resume.clone(), ..Terms::default() }.encode(), resume);
            for bits in 0..8 {
                let [is_strict, is_transient, is_check] = [1, 2, 4].map(|bit| bits & bit != 0);
                let terms = Terms { resume: resume.clone(), is_strict, is_transient, is_check };
                assert_eq!(Terms::decode(terms.clone().encode().as_ref()), terms);
            }
        }
    }
}
