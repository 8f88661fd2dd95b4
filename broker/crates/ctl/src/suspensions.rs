//! `mqtt-broker ctl suspensions`, and the words of other commands for a suspended subscription.

use anyhow::{Context as _, Result, bail};
use mqtt_admin_api::sessions::Session;
use mqtt_admin_api::suspensions::{Suspension, SuspensionQuery, SuspensionsOf, end_suspensions, list_suspensions};
use mqtt_runtime::terminal::printable;
use serde_json::json;

use crate::admin_client::AdminClient;
use crate::confirm::confirm;
use crate::flags::{CtlArguments, SuspensionAction, SuspensionArguments};
use crate::output::{answer, counted};
use crate::table::{ago, duration, now_ms};

const ENDING_RULES: &str =
    "other members get those of a shared subscription, and absent clients are judged by their last known rights";

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, wanted: &SuspensionArguments) -> Result<String> {
    let SuspensionArguments { action, client_id, user, limit } = wanted.clone();
    if let Some(SuspensionAction::End { yes }) = action {
        let (sessions, messages, may_move) = end(broker, &SuspensionsOf { client_id, user }, yes)?;
        let (of, removed) = (counted(sessions, "session"), counted(messages, "message"));
        let fate = if may_move { format!("took {removed} out of their queues") } else { format!("removed {removed}") };
        let text = || format!("ended the suspended subscriptions of {of}, and {fate}; {ENDING_RULES}\n");
        return Ok(answer(asked, &json!({ "sessions": sessions, "messages": messages }), text));
    }
    let query = SuspensionQuery { client_id, user, ..SuspensionQuery::default() };
    let found =
        broker.list(limit, |after, limit| list_suspensions(&SuspensionQuery { after, limit, ..query.clone() }))?;
    Ok(answer(asked, &found.json, || {
        table!(&found.suspensions, |one| [
            ("CLIENT", one.client_id),
            ("USER", one.user),
            ("CONNECTED", one.connected),
            ("FILTER", one.filter),
            ("PARTIAL", one.partial),
            ("QUEUED", one.queued_messages),
            ("WITHHELD", one.withheld_messages),
            ("SINCE", ago(one.since_ms)),
            ("COLLECTING", end_in_words(one)),
            ("WHY", one.why),
        ])
    }))
}

/// A sentence about the oldest suspended subscription of a session, if it has any.
pub(super) fn describe(session: &Session) -> Option<String> {
    let (oldest, others) = (session.suspension.as_ref()?, session.suspended_subscriptions.saturating_sub(1));
    let Suspension { client_id, filter, why, .. } = oldest;
    let user =
        oldest.user.as_ref().map_or("an anonymous client".to_owned(), |user| format!("a client of the user {user}"));
    let others = if others == 0 { String::new() } else { format!(" It has {others} more; see `ctl suspensions`.") };
    let (end, withheld) = (end_in_words(oldest), counted(oldest.withheld_messages, "message"));
    Some(format!(
        "The subscription {filter} of {client_id}, {user}, is suspended ({why}), with {withheld} set aside. Collecting {end}.{others}"
    ))
}

fn end_in_words(one: &Suspension) -> String {
    match one.ends_at_ms.saturating_sub(now_ms()) / 1000 {
        _ if one.stopped => "has stopped".to_owned(),
        0 if !one.connected => "stops at the next CONNECT, if still denied".to_owned(),
        seconds => format!("stops in {}", duration(seconds)),
    }
}

/// Returns the numbers of sessions and of messages, and whether some of these may have gone to other members.
fn end(broker: &AdminClient, of: &SuspensionsOf, yes: bool) -> Result<(u64, u64, bool)> {
    let whose = match (&of.client_id, &of.user) {
        (Some(client_id), _) => format!("the session {client_id}"),
        (None, Some(user)) => format!("the user {user}"),
        (None, None) => bail!("name a session with --client-id, or a user with --user; `ctl suspensions` lists them"),
    };
    let query =
        SuspensionQuery { client_id: of.client_id.clone(), user: of.user.clone(), ..SuspensionQuery::default() };
    let found =
        broker.list(usize::MAX, |after, limit| list_suspensions(&SuspensionQuery { after, limit, ..query.clone() }))?;
    let may_move = found.suspensions.iter().any(|one| one.filter.starts_with("$share/"));
    let messages = unreadable_in_words(found.answer.suspensions);
    let fate = if may_move { format!("take {messages} out of their queues") } else { format!("remove {messages}") };
    confirm(&printable(&format!("end the suspended subscriptions of {whose}, and {fate} ({ENDING_RULES})")), yes)?;
    let (mut sessions, mut messages) = (0, 0);
    loop {
        let ended = broker.ask(end_suspensions(of));
        let ended =
            ended.with_context(|| format!("stopped after {}; run the command again", counted(sessions, "session")))?;
        (sessions, messages) = (sessions + ended.sessions as u64, messages + ended.messages);
        if !ended.more {
            return Ok((sessions, messages, may_move));
        }
    }
}

/// How many messages would be removed. Those that are not set aside may be unreadable too, since a queue is sorted only while it is read.
fn unreadable_in_words(mut sessions: Vec<Suspension>) -> String {
    sessions.dedup_by(|one, other| one.client_id == other.client_id);
    let sum = |of: fn(&Suspension) -> u64| sessions.iter().map(of).sum::<u64>();
    match (sum(|one| one.withheld_messages), sum(|one| one.queued_messages)) {
        _ if sessions.is_empty() => "the messages that are set aside, if any".to_owned(),
        (least, most) if least == most => counted(most, "message"),
        (least, most) => format!("between {least} and {most} messages"),
    }
}
