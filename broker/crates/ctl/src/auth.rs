//! `mqtt-broker ctl auth`, and the decisions that `why` and `follow` show.

use anyhow::Result;
use mqtt_admin_api::auth::{
    AuthDecisions, CacheQuery, DecisionQuery, clear_auth_cache, list_auth_decisions, list_auth_sources,
};

use crate::admin_client::AdminClient;
use crate::flags::{AuthAction, CtlArguments};
use crate::output::{answer, counted, tell_missing};

pub(crate) fn run(asked: &CtlArguments, broker: &AdminClient, action: &AuthAction) -> Result<String> {
    match action {
        AuthAction::Sources => sources(asked, broker),
        AuthAction::ClearCache { user, .. } => {
            let cleared = broker.verbatim(clear_auth_cache(&CacheQuery { user: user.clone() }))?;
            let (answers, nodes) =
                (counted(cleared.answers as u64, "cached answer"), counted(cleared.nodes as u64, "node"));
            Ok(answer(asked, &cleared.json, || format!("Cleared {answers} on {nodes}.\n")))
        }
    }
}

/// `None` if they are unknown.
pub(crate) fn decisions(broker: &AdminClient, client_id: Option<&str>, topic: Option<&str>) -> Option<AuthDecisions> {
    let query = DecisionQuery { client_id: client_id.map(Into::into), topic: topic.map(Into::into) };
    broker.ask(list_auth_decisions(&query)).ok()
}

/// Empty if there are none.
pub(crate) fn describe(found: Option<&AuthDecisions>) -> String {
    let Some(AuthDecisions { decisions, more, .. }) = found else {
        return "What the auth sources have decided is unknown.\n".to_owned();
    };
    if decisions.is_empty() {
        return String::new();
    }
    let table = table!(decisions, |one| [
        ("CLIENT", one.client_id),
        ("ACTION", one.action),
        ("TOPIC", one.topic),
        ("DECISION", one.why)
    ]);
    format!("\n{table}{}", if *more { "There are further decisions.\n" } else { "" })
}

fn sources(asked: &CtlArguments, broker: &AdminClient) -> Result<String> {
    let all = broker.verbatim(list_auth_sources())?;
    tell_missing(&all.missing);
    Ok(answer(asked, &all.json, || {
        table!(&all.sources, |source| [
            ("SOURCE", source.name),
            ("KIND", source.kind),
            ("NODE", source.node),
            ("LOGINS", source.logins),
            ("TOPICS", source.topics),
            ("REQUESTS", source.requests),
            ("FAILURES", source.failures),
            ("WAITING", source.waiting),
            ("ERROR", source.error),
        ])
    }))
}
