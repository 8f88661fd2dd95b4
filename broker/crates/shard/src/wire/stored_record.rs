//! A [`StoredRecord`] is written with its rejections among `finished_by`, and with its offset, reason and origin as the recipient of its
//! message.

use std::sync::Arc;

use mqtt_model::message::Message;

use super::WireForm;
use super::message_queue::REJECTED;
use crate::backup::StoredRecord;
use crate::message_queue::{Origin, append_reason, reason_in};

/// The offset, the origin and the reason of a record.
type Identity<'r> = (Option<u64>, Option<Origin>, Option<&'r str>);

impl WireForm for StoredRecord {
    fn wire_form(&self) -> Option<StoredRecord> {
        if self.rejected_by.is_empty() && self.identity() == (None, None, None) {
            return None;
        }
        let (message, record) = (self.wire_message(), self.clone());
        let finished_by = join_rejections(record.finished_by, &record.rejected_by);
        Some(StoredRecord {
            message,
            finished_by,
            rejected_by: Vec::new(),
            offset: None,
            origin: None,
            reason: None,
            ..record
        })
    }

    fn meaning(&self) -> Option<StoredRecord> {
        if self.message.recipient.is_none() && !self.finished_by.iter().any(|name| name.ends_with(REJECTED)) {
            return None;
        }
        let (mut record, identity) = (self.clone(), decode_identity(&self.message));
        // Any other text stays, since it counts for the size of the record.
        if encode_identity(identity) == self.message.recipient {
            record.message.fields_mut().recipient = None;
        }
        let ((finished_by, rejected_by), (offset, origin, reason)) = (split_rejections(record.finished_by), identity);
        Some(StoredRecord { finished_by, rejected_by, offset, origin, reason: reason.map(str::to_owned), ..record })
    }
}

impl StoredRecord {
    /// Its message as it is written. A restore needs room for the size of that.
    pub(crate) fn wire_message(&self) -> Message {
        match encode_identity(self.identity()).filter(|_| self.message.recipient.is_none()) {
            Some(recipient) => self.message.clone().with_recipient(recipient),
            None => self.message.clone(),
        }
    }

    fn identity(&self) -> Identity<'_> {
        (self.offset, self.origin, self.reason.as_deref())
    }
}

/// The recipient that is written for an offset, an origin and a reason; `None` without any of them.
pub fn encode_identity(identity @ (offset, origin, reason): Identity<'_>) -> Option<Arc<str>> {
    let offset = offset.map(|offset| offset.to_string()).unwrap_or_default();
    (identity != (None, None, None)).then(|| Origin::append(origin, append_reason(reason, offset.into())))
}

/// The offset, the origin and the reason in the recipient of a written message.
pub fn decode_identity(message: &Message) -> Identity<'_> {
    let recipient = message.recipient.as_deref().unwrap_or_default();
    let offset = recipient.split('\0').next().and_then(|offset| offset.parse().ok());
    (offset, Origin::parse(recipient), reason_in(recipient))
}

/// The list that is written as `finished_by`, also in the lines of a backup.
pub fn join_rejections(mut finished_by: Vec<Arc<str>>, rejected_by: &[Arc<str>]) -> Vec<Arc<str>> {
    finished_by.extend(rejected_by.iter().map(|group| Arc::from(format!("{group}{REJECTED}"))));
    finished_by
}

/// The reverse of [`join_rejections`].
pub fn split_rejections(mut names: Vec<Arc<str>>) -> (Vec<Arc<str>>, Vec<Arc<str>>) {
    let rejected_by = names.iter().filter_map(|name| name.strip_suffix(REJECTED)).map(Arc::from).collect();
    names.retain(|name| !name.ends_with(REJECTED));
    (names, rejected_by)
}
