//! `GET /api/v1/events`, and the words for the events that administrators cause.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::{Method, StatusCode};
use mqtt_admin_api::monitoring::{ClusterEvent, EventKind, EventPage, EventQuery, Severity};
use mqtt_admin_api::settings::Report;
use serde_json::{Value, json};

use super::actions::Action;
use super::journal::{self, Event, Happening};
use super::limits::SAME_EVENT_MS;
use super::{MemberQuestion, ask_all};
use crate::limits::ADMIN_PAGE_MAX;
use crate::{Answer, Parameters, Shared, SharedState, bad_request};

/// Requests that change nothing, or that programs send all the time.
const ROUTINE: [&str; 4] = ["/api/v1/config/check", "/api/v1/publish", "/api/v1/cancel", "/api/v1/auth/probe"];

pub(super) async fn list(State(shared): SharedState, asked: Parameters<EventQuery>) -> Answer<EventPage> {
    let wrong = |why: String| {
        let usage = "write ?seconds=N&kind=KIND&after=NEXT&limit=N, all optional";
        bad_request(&format!("{why}; {usage}, with a limit from 1 to {ADMIN_PAGE_MAX}"))
    };
    let Query(EventQuery { seconds, kind, after, limit }) = asked.map_err(|rejection| wrong(rejection.body_text()))?;
    let kind = kind.map(|kind| serde_json::from_value::<EventKind>(kind.into())).transpose();
    let kind = kind.map_err(|error| wrong(format!("kind: {error}")))?;
    if seconds == Some(0) {
        return Err(wrong("seconds: 0 is out of range".to_owned()));
    }
    let limit = limit.unwrap_or(ADMIN_PAGE_MAX);
    if !(1..=ADMIN_PAGE_MAX).contains(&limit) {
        return Err(wrong(format!("limit: {limit} is out of range")));
    }
    let now_ms = shared.node.clock.wall_ms();
    let since_ms = seconds.map_or(0, |seconds| now_ms.saturating_sub(u64::from(seconds) * 1_000));
    // The first sight of an event may be a little older than the others.
    let (mut events, missing) = of_all_nodes(&shared, since_ms.saturating_sub(SAME_EVENT_MS), kind).await;
    events = journal::merge(events);
    events.retain(|event| event.at_ms >= since_ms && journal::cursor(event) > after);
    let next = (events.len() > limit).then(|| journal::cursor(&events[limit - 1]));
    Ok(Json(EventPage { events: events.into_iter().take(limit).map(shown).collect(), next, missing }))
}

fn shown(
    Event { id, at_ms, first_at_ms, node, seen_by, kind, severity, what, times, about_users }: Event,
) -> ClusterEvent {
    let kind = json!(kind).as_str().unwrap_or_default().to_owned();
    ClusterEvent { id, at_ms, first_at_ms, node, seen_by, kind, severity, what, times, about_users }
}

/// The events of the nodes that answer, with all their copies, and the names of the other nodes.
pub(super) async fn of_all_nodes(
    shared: &Arc<Shared>,
    since_ms: u64,
    kind: Option<EventKind>,
) -> (Vec<Event>, Vec<String>) {
    let answers = ask_all::<Vec<Value>>(shared, MemberQuestion::Events { since_ms, kind }).await;
    (answers.given.into_iter().flat_map(|(_, events)| journal::readable(events)).collect(), answers.missing)
}

/// A request as the audit sees it.
pub(crate) struct AdminRequest<'r> {
    pub address: Option<IpAddr>,
    pub method: &'r Method,
    pub path: &'r str,
    pub query: Option<&'r str>,
    /// What its handler says that it was to do.
    pub action: Option<&'r str>,
    pub status: StatusCode,
}

impl AdminRequest<'_> {
    pub(super) fn happening(&self) -> Option<Happening> {
        let AdminRequest { method, path, status, .. } = *self;
        let from = self.address.map_or_else(|| "an unknown address".to_owned(), |address| address.to_string());
        if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            // Without the path: anybody can send these, and would make each one a new event.
            let why = match status {
                StatusCode::UNAUTHORIZED => "its token or password is missing or wrong",
                _ => "its sender may not do that",
            };
            let what = format!("An admin request from {from} was denied: {why}");
            return Some(Happening::new(EventKind::AdminDenied, Severity::Warning, what));
        }
        if status.is_client_error() || !is_told(path) {
            return None;
        }
        let words = Action { method, path, query: self.query.unwrap_or_default() }.words(self.action);
        let what = match words {
            Some((verb, object)) if status.is_success() => format!("{from} {} {object}", verb.past),
            Some((verb, object)) => format!("{from} got no confirmation when it tried to {} {object}", verb.infinitive),
            None => format!("{from} sent {method} {path}"),
        };
        Some(Happening::new(
            EventKind::AdminAction,
            if status.is_success() { Severity::Info } else { Severity::Warning },
            what,
        ))
    }
}

/// Whether a request is an event. For stored users and roles, the editor records each change instead.
fn is_told(path: &str) -> bool {
    !(ROUTINE.contains(&path) || path.starts_with("/api/v1/stored-user") || path.starts_with("/api/v1/roles"))
}

pub(super) fn of_reload(report: &Report) -> Happening {
    if !report.failed.is_empty() {
        let what = format!("A reload has failed, the previous setting stays in force: {}", report.failed.join("; "));
        return Happening::new(EventKind::ReloadFailed, Severity::Warning, what);
    }
    let list = |words: &str, keys: &[String]| match keys {
        [] => String::new(),
        keys => format!("{words}{}", keys.join(", ")),
    };
    let (reloaded, waiting) =
        (list(": ", &report.reloaded), list("; a restart is needed for ", &report.restart_needed));
    Happening::new(EventKind::Reload, Severity::Info, format!("The settings were reloaded{reloaded}{waiting}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_request_that_becomes_an_event_has_words() {
        for (path, method, _) in crate::tests::document::operations() {
            let reads = method == "GET" || path == crate::backup::PARTS;
            let path = format!("/api/v1{path}");
            let words = Action { method: &method.parse().unwrap(), path: &path, query: "" }.words(None);
            assert!(reads || !is_told(&path) || words.is_some(), "{method} {path}");
        }
    }

    #[test]
    fn an_action_is_told_with_its_address_and_target_and_routine_is_not() {
        let told = |path: &str, status: u16| {
            let request = AdminRequest {
                address: Some([10, 0, 0, 7].into()),
                method: &Method::DELETE,
                path,
                query: Some("filter=a+%2B%2F%23%zz%"),
                action: Some("3 deleted"),
                status: StatusCode::from_u16(status).unwrap(),
            };
            request.happening().map(|happening| happening.what)
        };
        let path = "/api/v1/retained";
        assert_eq!(told(path, 200).unwrap(), "10.0.0.7 cleared the retained messages of \"a +/#%zz%\": 3 deleted");
        assert!(told(path, 503).unwrap().contains("no confirmation when it tried to clear the"));
        let denied = "An admin request from 10.0.0.7 was denied: its token or password is missing or wrong";
        assert_eq!(told(path, 401).unwrap(), denied);
        assert_eq!([told(path, 404), told(ROUTINE[0], 204), told(ROUTINE[1], 200)], [None, None, None]);
    }
}
