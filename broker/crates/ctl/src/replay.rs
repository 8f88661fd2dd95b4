//! `mqtt-broker ctl sub --queue`: the history of a message queue and then its new messages, by polling the admin API. The cursor is
//! valid on every broker, so a failover causes neither a gap nor a repetition.

use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_admin_api::message_queues::{QueuedMessage, QueuedMessages, ReadQuery, read_message_queue};
use mqtt_admin_api::{Request, Verbatim};
use mqtt_runtime::note;
use mqtt_runtime::terminal::printable;
use serde_json::Value;
use tokio::time::Instant;

use crate::admin_client::{AdminClient, Refusal, is_final, page_limit};
use crate::flags::Output;
use crate::output::say;
use crate::queue;

/// For how long a command goes on without progress.
pub(super) const OUTAGE_MAX: Duration = Duration::from_secs(120);
/// Pause after an error, and at the end of the queue.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Which messages to print.
pub(super) struct Replay {
    /// Name of the message queue.
    pub queue: String,
    /// The position of the first message; the next new one if `None`.
    pub since: Option<String>,
    /// End after so many messages.
    pub count: Option<usize>,
    /// End after so many seconds.
    pub seconds: Option<u64>,
}

pub(super) fn follow(brokers: &[AdminClient], wanted: &Replay, output: Output) -> Result<()> {
    let read = |broker: usize, request| brokers[broker].for_messages().verbatim(request);
    poll(wanted, brokers.len(), read, |message, json| say(&line(message, json, output)))
}

/// Reads pages from one of so many brokers, and from the next one after an error.
#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
fn poll(
    wanted: &Replay,
    brokers: usize,
    mut read: impl FnMut(usize, Request<QueuedMessages>) -> Result<Verbatim<QueuedMessages>>,
    mut print: impl FnMut(&QueuedMessage, &Value) -> Result<()>,
) -> Result<()> {
    let (name, begin) = (queue::checked(&wanted.queue)?, Instant::now());
    let mut query = ReadQuery { since: wanted.since.as_deref().unwrap_or("latest").to_owned(), ..ReadQuery::default() };
    let mut left = wanted.count.unwrap_or(usize::MAX);
    let (mut failures, mut failing_since, mut has_contact) = (0, None, false);
    let is_over = || wanted.seconds.is_some_and(|seconds| begin.elapsed().as_secs() >= seconds);
    while left > 0 {
        query.limit = page_limit(left);
        match read(failures % brokers, read_message_queue(name, &query)) {
            Ok(page) => {
                (failing_since, has_contact) = (None, true);
                for (message, json) in page.messages.iter().zip(page.json_items("messages")).take(left) {
                    print(message, json)?;
                    left -= 1;
                }
                query = ReadQuery { after: page.next.clone(), ..ReadQuery::default() };
                if is_over() {
                    break;
                }
                if page.more {
                    continue;
                }
            }
            Err(error) => {
                failures += 1;
                has_contact |= error.is::<Refusal>();
                let is_too_long = failing_since.is_some_and(|since: Instant| since.elapsed() >= OUTAGE_MAX);
                if is_final(&error) || is_too_long || is_over() || (!has_contact && failures >= brokers) {
                    return Err(error);
                }
                if failing_since.is_none() {
                    note!("{error:#}; going on trying for {} s", OUTAGE_MAX.as_secs());
                    failing_since = Some(Instant::now());
                }
            }
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// As for a subscription, `payload` is always text; `payload_base64` has the bytes of one that is not.
fn line(message: &QueuedMessage, json: &Value, output: Output) -> String {
    match output {
        Output::Json => {
            let mut shown = json.clone();
            if let Some(fields) = shown.as_object_mut() {
                fields.insert("payload".to_owned(), payload(message).into());
            }
            format!("{shown}\n")
        }
        Output::Table => {
            format!("{} {}\n", printable(&message.topic), printable(&payload(message)))
        }
    }
}

/// The payload of a message of the API, with replacement characters for what is not UTF-8.
pub(super) fn payload(message: &QueuedMessage) -> String {
    match &message.payload.payload_base64 {
        Some(encoded) => String::from_utf8_lossy(&BASE64_STANDARD.decode(encoded).unwrap_or_default()).into_owned(),
        None => message.payload.payload.clone().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;
    use serde_json::json;

    use super::*;

    type Answer = Result<Verbatim<QueuedMessages>>;

    fn page(payload: &str, next: &str) -> Answer {
        Ok(serde_json::from_value(
            json!({ "messages": [{ "topic": "t", "payload": payload }], "next": next, "more": true }),
        )?)
    }

    fn refusal(is_temporary: bool) -> Answer {
        Err(Refusal { is_temporary, what: "refused".to_owned() }.into())
    }

    /// Polls two brokers for three messages; returns the requests, the output, and whether it has succeeded.
    fn run(since: Option<&str>, answers: Vec<Answer>) -> (Vec<String>, String, bool) {
        let (mut answers, mut requests, mut printed) = (answers.into_iter(), Vec::new(), String::new());
        let read = |broker, request: Request<QueuedMessages>| {
            requests.push(format!("{broker} {}", request.target.split_once('?').unwrap().1));
            answers.next().expect("no further request")
        };
        let print = |message: &QueuedMessage, json: &Value| {
            printed.push_str(&line(message, json, Output::Table));
            Ok(())
        };
        let result = poll(
            &Replay { queue: "q".into(), since: since.map(String::from), count: Some(3), seconds: None },
            2,
            read,
            print,
        );
        (requests, printed, result.is_ok())
    }

    #[test]
    fn after_an_error_the_next_broker_gets_the_same_cursor() {
        let answers = vec![page("1", "a"), Err(anyhow!("reset")), refusal(true), page("2", "b"), page("3", "c")];
        let (requests, printed, is_ok) = run(Some("1h"), answers);
        let again = ["0 after=a&limit=2", "1 after=a&limit=2", "0 after=a&limit=2"];
        assert_eq!(requests, [&["0 since=1h&limit=3"][..], &again, &["0 after=b&limit=1"]].concat());
        assert_eq!((printed.as_str(), is_ok), ("t 1\nt 2\nt 3\n", true));
    }

    #[test]
    fn a_position_that_is_gone_or_a_wrong_address_ends_it() {
        assert!(!run(None, vec![page("1", "a"), refusal(false)]).2);
        let (requests, _, is_ok) = run(None, vec![Err(anyhow!("no broker")), Err(anyhow!("no broker"))]);
        assert_eq!((requests[1].as_str(), is_ok), ("1 since=latest&limit=3", false));
    }

    #[test]
    fn a_binary_payload_is_harmless_in_a_table_and_whole_in_json() {
        let json = json!({ "id": "i", "topic": "t", "payload": null, "payload_base64": "G/8=" });
        let message = serde_json::from_value(json.clone()).unwrap();
        assert_eq!(line(&message, &json, Output::Table), "t \\u{1b}\u{fffd}\n");
        let shown: Value = serde_json::from_str(&line(&message, &json, Output::Json)).unwrap();
        assert_eq!(shown, json!({ "id": "i", "topic": "t", "payload": "\u{1b}\u{fffd}", "payload_base64": "G/8=" }));
    }
}
