//! `mqtt-broker ctl follow`: the receivers of a topic, and what has become of its newest messages.

use anyhow::Result;
use mqtt_admin_api::auth::{AuthDecision, AuthDecisions};
use mqtt_admin_api::clients::{RefusalQuery, list_refusals};
use mqtt_admin_api::flow::{Flow, FlowMessage, FlowQuery, FlowQueue, Searched, StateInGroup, get_flow};
use mqtt_runtime::terminal::printable;
use serde_json::json;

use crate::admin_client::AdminClient;
use crate::auth;
use crate::flags::CtlArguments;
use crate::output::{answer, counted, tell_missing};
use crate::replay::payload;
use crate::status::findings;
use crate::table::{Cell as _, ago, beginning};

pub(crate) fn ask(asked: &CtlArguments, broker: &AdminClient, query: &FlowQuery) -> Result<String> {
    let mut flow = broker.for_messages().verbatim(get_flow(query))?;
    tell_missing(&flow.missing);
    let decisions = decisions(broker, query);
    if let Some(fields) = flow.json.as_object_mut() {
        fields.insert("decisions".to_owned(), json!(decisions));
    }
    Ok(answer(asked, &flow.json, || describe(&flow) + &auth::describe(decisions.as_ref())))
}

/// The decisions for the subscribers of the topic and for the named publisher, and the denials that the nodes remember.
fn decisions(broker: &AdminClient, FlowQuery { topic, publisher, .. }: &FlowQuery) -> Option<AuthDecisions> {
    let mut found = auth::decisions(broker, None, Some(topic))?;
    let mut others = match publisher {
        Some(publisher) => auth::decisions(broker, Some(publisher), Some(topic))?.decisions,
        None => Vec::new(),
    };
    let refusals =
        broker.ask(list_refusals(&RefusalQuery { search: topic.clone(), ..RefusalQuery::default() })).ok()?.refusals;
    others.extend(refusals.into_iter().filter(|refusal| refusal.topic == *topic).filter_map(|refusal| {
        let action = refusal.event.strip_suffix("_denied")?.to_owned();
        Some(AuthDecision {
            client_id: refusal.client_id,
            action,
            topic: refusal.topic,
            allowed: false,
            why: refusal.why,
        })
    }));
    for decision in others {
        if !found.decisions.contains(&decision) {
            found.decisions.push(decision);
        }
    }
    Some(found)
}

/// How far a search has gone, as the end of a sentence.
pub(crate) fn extent(Searched { messages, complete, back_to_ms }: &Searched) -> String {
    let messages = counted(*messages, "message");
    match back_to_ms {
        _ if *complete => format!("{messages}, which are all that are kept"),
        Some(at_ms) => format!("{messages}, back to {} ago; older ones are kept too", ago(*at_ms)),
        None => format!("{messages}; older ones are kept too"),
    }
}

fn describe(Flow { topic, subscribers, more_subscribers, queues, missing }: &Flow) -> String {
    let at_least = if *more_subscribers || !missing.is_empty() { "at least " } else { "" };
    let mut text = format!(
        "{} reaches {at_least}{} and {}.\n",
        printable(topic),
        counted(subscribers.len() as u64, "subscriber"),
        counted(queues.len() as u64, "queue")
    );
    if !subscribers.is_empty() {
        text += "\n";
        text += &table!(subscribers, |one| [
            ("SUBSCRIBER", one.subscription.client_id),
            ("FILTER", one.subscription.filter),
            ("QOS", one.subscription.qos),
            ("CONNECTED", one.subscription.connected),
            ("BACKLOG", one.backlog),
        ]);
    }
    queues.iter().fold(text, |text, queue| text + &describe_queue(queue))
}

fn describe_queue(FlowQueue { name, backlog, groups, messages, searched }: &FlowQueue) -> String {
    let mut text = format!(
        "\nQueue {name} has a backlog of {}.\n",
        backlog.map_or("unknown size".to_owned(), |count| counted(count, "message"))
    );
    if !groups.is_empty() {
        text += &table!(groups, |group| [
            ("GROUP", group.figures.name),
            (
                "READ BY",
                match &group.figures.bridge {
                    Some(bridge) => format!("bridge {bridge}"),
                    None => group.figures.members.map(|members| counted(members, "member")).text(),
                }
            ),
            ("WAITING", group.figures.waiting),
            ("IN FLIGHT", group.figures.in_flight),
            ("DEAD-LETTER QUEUE", group.dead_letter_queue),
            ("ITS BACKLOG", group.dead_letter_backlog),
        ]);
        text += &findings(groups.iter().filter_map(|group| group.figures.finding.as_ref()));
    }
    if !messages.is_empty() {
        text += "\n";
        text += &table!(messages.iter().rev(), |FlowMessage { message, states }| [
            ("ID", message.id),
            ("AGO", ago(message.stored_at_ms)),
            ("PUBLISHER", message.publisher),
            ("STATE", Vec::from_iter(states.iter().map(state)).join(", ")),
            ("PAYLOAD", beginning(&payload(message), false)),
        ]);
    }
    for FlowMessage { message, states } in messages.iter().rev() {
        for StateInGroup { group, reason, .. } in states {
            text.extend(
                reason.as_ref().map(|reason| printable(&format!("{} in {group}: {reason}", message.id)) + "\n"),
            );
        }
    }
    text + &format!("In the topic's partition, the search has looked at {}.\n", extent(searched))
}

fn state(StateInGroup { group, state, .. }: &StateInGroup) -> String {
    format!("{group}: {}", state.name().replace('_', " "))
}
