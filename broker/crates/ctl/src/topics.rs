//! `mqtt-broker ctl` for topics: the [`tree`], the [`value`] of one, and retained messages.

pub(crate) mod tree;
pub(crate) mod value;

use anyhow::{Context as _, Result, bail};
use mqtt_admin_api::retained::{
    CountQuery, Matching, RetainedQuery, count_retained, delete_matching_retained, list_retained,
};
use mqtt_runtime::note;
use mqtt_runtime::terminal::printable;
use serde_json::json;

use crate::admin_client::AdminClient;
use crate::confirm::confirm;
use crate::flags::CtlArguments;
use crate::output::{answer, counted};

pub(crate) fn retained(asked: &CtlArguments, broker: &AdminClient, filter: &str, limit: usize) -> Result<String> {
    let found = broker
        .list(limit, |after, limit| list_retained(&RetainedQuery { filter: Some(filter.into()), after, limit }))?;
    Ok(answer(asked, &found.json, || {
        table!(&found.retained, |one| [("TOPIC", one.topic), ("QOS", one.qos), ("BYTES", one.payload_bytes)])
    }))
}

pub(crate) fn delete_retained(asked: &CtlArguments, broker: &AdminClient, filter: &str, yes: bool) -> Result<String> {
    let count = broker.ask(count_retained(&CountQuery { filter: Some(filter.into()) }))?.count;
    let (matching, filter) = (Matching { filter: filter.into() }, printable(filter));
    if count == 0 {
        return Ok(answer(asked, &json!({ "deleted": 0 }), || format!("no retained message matches {filter}\n")));
    }
    confirm(&format!("delete {} matching {filter}", messages(count)), yes)?;
    note!("deleting {} matching {filter}", messages(count));
    let mut deleted = 0;
    loop {
        let done = broker.ask(delete_matching_retained(&matching));
        let done = match deleted {
            0 => done?,
            _ => done.with_context(|| format!("{deleted} of {count} were deleted before the last request"))?,
        };
        deleted += done.deleted as u64;
        if !done.more {
            return Ok(answer(asked, &json!({ "deleted": deleted }), || format!("deleted {}\n", messages(deleted))));
        }
        // Clients that go on publishing would keep this going for ever.
        if deleted > 2 * count {
            bail!("deleted {}, but new ones keep coming; stop their publishers, and repeat this", messages(deleted));
        }
        note!("{deleted} of {count} are deleted");
    }
}

fn messages(count: u64) -> String {
    counted(count, "retained message")
}
