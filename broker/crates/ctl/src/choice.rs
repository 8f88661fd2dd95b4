//! Which of several brokers is asked. A name may also lead to brokers that are starting, cut off or gone.

use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Result, bail};
use mqtt_admin_api::Request;
use mqtt_admin_api::node::get_node;
use tokio::time::Instant;

use crate::admin_client::{AdminClient, Refusal};

/// A broker that has not told within this time whether it is ready is asked last.
const READINESS_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Readiness {
    Ready,
    Unready,
    Silent,
}

/// A broker that answers; a ready one, if there is any.
pub(super) fn one_that_answers(brokers: Vec<AdminClient>) -> Result<AdminClient> {
    first_that_answers(ready_first(brokers))
}

/// The first broker that answers, ready or not.
pub(super) fn first_that_answers(mut brokers: Vec<AdminClient>) -> Result<AdminClient> {
    if brokers.len() == 1 {
        return Ok(brokers.remove(0));
    }
    let mut errors = Vec::new();
    for broker in brokers {
        match broker.ask(get_node()) {
            Ok(_) => return Ok(broker),
            Err(error) => errors.push(format!("{}: {error:#}", broker.address)),
        }
    }
    bail!("{}", errors.join("; "))
}

/// Asks all at the same time. The first that is ready goes to the front, and the silent ones go to the end.
pub(super) fn ready_first(brokers: Vec<AdminClient>) -> Vec<AdminClient> {
    if brokers.len() == 1 {
        return brokers;
    }
    let answers: Vec<_> = brokers.iter().cloned().map(ask_readiness).collect();
    let (mut deadline, mut ranked) = (Instant::now() + READINESS_TIMEOUT, Vec::new());
    for (broker, answer) in brokers.into_iter().zip(answers) {
        let left = deadline.saturating_duration_since(Instant::now());
        let readiness = answer.recv_timeout(left).unwrap_or(Readiness::Silent);
        if readiness == Readiness::Ready {
            deadline = Instant::now();
        }
        ranked.push((readiness, broker));
    }
    ranked.sort_by_key(|(readiness, _)| *readiness);
    ranked.into_iter().map(|(_, broker)| broker).collect()
}

fn ask_readiness(broker: AdminClient) -> mpsc::Receiver<Readiness> {
    let (tell, answer) = mpsc::channel();
    // Without a thread, the broker counts as silent.
    let _ = std::thread::Builder::new().spawn(move || {
        tell.send(match broker.send(Request::get("/readyz")) {
            Ok(_) => Readiness::Ready,
            Err(error) if error.is::<Refusal>() => Readiness::Unready,
            Err(_) => Readiness::Silent,
        })
    });
    answer
}
